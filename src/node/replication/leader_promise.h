/* leader_promise.h - makes a follower's promise to its leader survive a restart.
 *
 * In each reply to a heartbeat, a follower promises not to vote for another node for some time. The
 * leader relies on these promises to serve reads without asking a majority (docs/internals/RAFT.md,
 * "Leases"). The longest duration that this node promises is stored with its log. */
#ifndef NODE_REPLICATION_LEADER_PROMISE_H
#define NODE_REPLICATION_LEADER_PROMISE_H

#include "../node_private.h"

#include <holdfast/log_store.h>

void promise_start(struct node *node);
/* Returns the longest time for which this node may promise its leader not to vote for another node.
 * After a restart, the node must not vote for that long. */
uint32_t promise_longest_ms(const struct node *node);
/* Stores the configured election timeout as the longest promise.  If that is shorter than the
 * stored value, waits until the promises from before the restart have expired. */
void promise_expire(struct node *node, uint64_t now_ms);
/* Stores the longest promise again, with the same value, unless that write is already pending.
 * probation.c uses this harmless write to measure the speed of an idle disk. */
void promise_save_again(struct node *node);
/* Call with every finished write of the log. Ignores writes that are not this module's. */
void promise_saved(struct node *node, const struct log_job *job);

#endif
