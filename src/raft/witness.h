/* witness.h - the protocol for a witness, which is a voter that stores no log.  Instead of a log,
 * the witness keeps a "mark": the index and term of the last entry that it has acknowledged. */
#ifndef RAFT_WITNESS_H
#define RAFT_WITNESS_H

#include <raft/raft.h>

/* Handles a RAFT_MARK message, which the leader sends to a witness instead of log entries.  The
 * witness stores the index and term that the message carries, and acknowledges the log up to that
 * index. */
void on_mark(struct raft *r, const struct raft_msg *msg);

/* Call this on a witness for each heartbeat.  From then on, the witness votes only for candidates
 * whose log reaches the heartbeat's commit index. */
void witness_on_heartbeat(struct raft *r, const struct raft_msg *msg);

/* Saves a witness's `r->mark` to disk if it has risen and the last save is at least
 * RAFT_MARK_SAVE_MS old. */
void witness_save_if_due(struct raft *r);

/* Call on a witness before it answers a vote request.  A witness refuses a candidate whose log ends
 * before `r->mark`.  Saves `r->mark` to disk if the candidate fails that test, but would pass it
 * with the older mark on disk.
 *
 * For example, the mark is at the committed index 9, but only 5 is on disk.  After a restart, the
 * witness would vote for a candidate whose log ends at 7, and so lacks committed entries. */
void witness_on_vote(struct raft *r, const struct raft_msg *msg);

/* Call on a leader after each event.  Decides whether commits need the help of a witness.  If so,
 * asks the witness to acknowledge the entries that would have a majority with its help.  If not,
 * asks for an acknowledgement only occasionally, to test the witness's disk. */
void witness_advance(struct raft *r);

/* Sends the log index `progress[slot].mark_sent` to the witness in `slot`, in a RAFT_MARK message.
 * The witness saves that index, and replies as if it had stored all entries up to there. */
void witness_send_mark(struct raft *r, uint32_t slot);

/* Returns true if the leader is committing entries without the voter in `slot`.  The leader then
 * reaches a majority with the other voters and a witness. */
bool witness_bypasses(const struct raft *r, uint32_t slot);

#endif
