/* heartbeat.h - a leader's heartbeats, and its check that a majority still answers (thesis 6.2). */
#ifndef RAFT_HEARTBEAT_H
#define RAFT_HEARTBEAT_H

#include <raft/raft.h>

/* Sends a heartbeat to every other server.  Witnesses are skipped unless `to_witnesses` is true. */
void heartbeat_all(struct raft *r, bool to_witnesses);

/* Returns the time at which the leader will consider a member to have been silent for too long.
 * `contact` is when the member last answered, or 0 if it never has. */
raft_msec contact_deadline(const struct raft *r, raft_msec contact);

/* Handles the event RAFT_TICK on a leader.  Steps down if no majority answers, aborts an overdue
 * leadership transfer, and sends heartbeats if they are due. */
void leader_tick(struct raft *r);

/* Returns the next time at which leader_tick has something to do. */
raft_msec leader_deadline(const struct raft *r);

/* Handles a follower's reply to a heartbeat.  Extends the leader's lease, lets reads proceed that
 * were waiting for a majority to confirm the leadership, and resends messages that the follower
 * seems to have missed. */
void on_heartbeat_reply(struct raft *r, const struct raft_msg *msg);

#endif
