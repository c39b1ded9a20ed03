/* witness.h - the protocol for a witness, which is a voter that stores no log.  Instead of a log,
 * the witness keeps a "mark": the index and term of the last entry that it has acknowledged. */
#ifndef RAFT_WITNESS_H
#define RAFT_WITNESS_H

#include <holdfast/raft.h>

/* Handles a RAFT_MARK message, which the leader sends to a witness instead of log entries.  The
 * witness stores the index and term that the message carries, and acknowledges the log up to that
 * index. */
void on_mark(struct raft *r, const struct raft_msg *msg);

/* Call this on a witness (a voter that stores no log) for each heartbeat.  From then on, the
 * witness votes only for candidates whose log reaches the heartbeat's commit index. */
void witness_on_heartbeat(struct raft *r, const struct raft_msg *msg);

/* Call on a witness.  A witness votes only for candidates whose log reaches a certain index and
 * term, and heartbeats raise that threshold.  This function saves a raised threshold to disk, but
 * only if RAFT_MARK_SAVE_MS have passed since the last save. */
void witness_save_if_due(struct raft *r);

/* Call on a witness before it answers a vote request.  A witness refuses a candidate whose log ends
 * before the witness's mark, the newest log index and term that it knows of.  If the mark in memory
 * refuses this candidate but the older mark on disk would not, this function saves the mark. */
void witness_on_vote(struct raft *r, const struct raft_msg *msg);

/* Call on a leader after each event.  Decides whether the leader needs the acknowledgement of a
 * witness (a voter that stores no log) to commit entries.  Then tells each witness which index to
 * acknowledge. */
void witness_advance(struct raft *r);

/* Tells the witness (a voter that stores no log) in `slot` to acknowledge the log up to the index
 * `progress[slot].marked`.  Also used to resend that message after it was lost. */
void witness_send_mark(struct raft *r, uint32_t slot);

/* Returns true if the leader is committing entries without the voter in `slot`.  The leader then
 * reaches a majority with the other voters and a witness, which acknowledges entries without
 * storing them. */
bool witness_bypasses(const struct raft *r, uint32_t slot);

#endif
