/* leader_lease.h - fills in and reads the timing fields of heartbeats and heartbeat replies.  These
 * fields maintain the leader's lease (thesis 6.4.1), and let followers measure how stale their data
 * is. */
#ifndef RAFT_LEADER_LEASE_H
#define RAFT_LEADER_LEASE_H

#include <raft/raft.h>

/* Returns the last time at which a majority confirmed this server as leader.  Returns 0 if no such
 * time is known, or if this server is not the leader.  A nonzero result guarantees that every entry
 * committed before that time has an index of at most `r->commit`. */
raft_msec lease_confirmed_at(const struct raft *r, raft_msec now);

/* Call on the leader for each heartbeat to the follower in `slot`.  Records the send time, from
 * which the leader's lease is counted.  Also fills in the heartbeat's timing fields, which show the
 * follower how stale the heartbeat's commit index may be.  `confirmed` is the result of
 * lease_confirmed_at. */
void lease_on_heartbeat_sent(struct raft *r, uint32_t slot, raft_msec confirmed,
                             struct raft_msg *heartbeat);

/* Call on the leader for each heartbeat reply.  Records when the follower's promise in that reply
 * expires. */
void lease_on_reply(struct raft *r, uint32_t slot, const struct raft_msg *reply);

/* Call on a follower for each heartbeat.  Fills in the timing fields of `reply`, which promise the
 * leader that this follower will not vote for another server for a while.  Also updates the
 * follower's measure of how stale its commit index may be (raft_freshness). */
void lease_promise(struct raft *r, const struct raft_msg *heartbeat, struct raft_msg *reply);

#endif
