/* witness.h - the protocol for a witness, which is a voter that stores no log.  In its place the
 * witness keeps a mark: the index and term of the last entry that it vouches for. */
#ifndef RAFT_WITNESS_H
#define RAFT_WITNESS_H

#include <holdfast/raft.h>

/* Handles RAFT_MARK on a witness: stores the position that the leader names, and acknowledges
 * the log up to there. */
void on_mark(struct raft *r, const struct raft_msg *msg);

/* Call on a witness for each heartbeat.  From then on, the witness votes only for candidates
 * whose log reaches the heartbeat's commit index. */
void witness_on_heartbeat(struct raft *r, const struct raft_msg *msg);

/* Saves the latest commit index that the witness has learned from heartbeats, if
 * RAFT_MARK_SAVE_MS have passed since it last saved a position. */
void witness_save_if_due(struct raft *r);

/* Call on a witness before it answers a vote request.  If the witness will refuse because of a
 * log position that it has not saved yet, this saves the position. */
void witness_on_vote(struct raft *r, const struct raft_msg *msg);

/* Call on a leader after each event.  Decides whether commits need a witness, and sends each
 * witness the index that it should acknowledge. */
void witness_advance(struct raft *r);

/* Sends a witness the index that it should acknowledge, `progress[slot].marked`.  Also used to
 * repeat a lost message. */
void witness_send_mark(struct raft *r, uint32_t slot);

/* Returns true if entries are being committed by a witness and other voters, without the voter
 * in `slot`. */
bool witness_bypasses(const struct raft *r, uint32_t slot);

#endif
