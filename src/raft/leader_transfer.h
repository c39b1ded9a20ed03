/* leader_transfer.h - transfers leadership to another voter (thesis 3.10). */
#ifndef RAFT_LEADER_TRANSFER_H
#define RAFT_LEADER_TRANSFER_H

#include <raft/raft.h>

/* Handles the event RAFT_TRANSFER.  Returns RAFT_BUSY if a transfer is already in progress.
 * Returns RAFT_INVALID if the target is this server, is not a voter, or is a witness. */
enum raft_status on_transfer(struct raft *r, raft_id to);

/* Among the voters other than this server, finds the one whose log matches this server's log the
 * furthest.  Returns its index in `r->members`, or `r->members.n` if no other voter can lead. */
uint32_t transfer_most_advanced(const struct raft *r);

/* If a transfer is under way and its target now has all entries, sends the target TimeoutNow. */
void transfer_advance(struct raft *r);

/* Gives up a transfer that has timed out. */
void transfer_abort(struct raft *r);

/* Clears the state of a transfer, whether or not it succeeded, so that the leader accepts
 * proposals again. */
void transfer_end(struct raft *r);

/* Starts an election immediately, because the leader wants to hand over to this server. */
void on_timeout_now(struct raft *r, const struct raft_msg *msg);

#endif
