/* witness.h - the protocol for a witness, which is a voter that stores no log.  Instead of a log,
 * the witness keeps a "mark": the index and term of the last entry that it has acknowledged. */
#ifndef RAFT_WITNESS_H
#define RAFT_WITNESS_H

#include <holdfast/raft.h>

/* Handles a RAFT_MARK message, which a witness gets instead of log entries.  Stores the log
 * position in the message, and acknowledges the log up to that position. */
void on_mark(struct raft *r, const struct raft_msg *msg);

/* Call on a witness for each heartbeat.  From then on, the witness votes only for candidates
 * whose log reaches the heartbeat's commit index. */
void witness_on_heartbeat(struct raft *r, const struct raft_msg *msg);

/* Call on a witness.  If heartbeats have raised the log position that the witness requires of
 * candidates, saves that position to disk.  Does nothing until RAFT_MARK_SAVE_MS have passed since
 * the last save. */
void witness_save_if_due(struct raft *r);

/* Call on a witness before it answers a vote request.  A witness refuses a candidate whose log ends
 * before the newest log position that the witness knows.  If the refusal depends on a position that
 * is not on disk yet, this function saves that position. */
void witness_on_vote(struct raft *r, const struct raft_msg *msg);

/* Call on a leader after each event.  Decides whether entries can be committed only with the help
 * of a witness (a voter that stores no log).  Then tells each witness which index to
 * acknowledge. */
void witness_advance(struct raft *r);

/* Sends a witness the index that it should acknowledge, `progress[slot].marked`.  Also used to
 * repeat a lost message. */
void witness_send_mark(struct raft *r, uint32_t slot);

/* Returns true if the leader is committing entries without the voter in `slot`, by relying on a
 * witness and the other voters. */
bool witness_bypasses(const struct raft *r, uint32_t slot);

#endif
