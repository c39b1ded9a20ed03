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
/* A follower promises its leader not to vote for another node for some time.  Returns the longest
 * time that this node may promise.  After a restart, the node must wait this long before it
 * votes. */
uint32_t promise_longest_ms(const struct node *node);
/* Stores the configured election timeout as the value of promise_longest_ms.  A value lower than
 * the stored one is saved only once the promises made before the restart have expired. */
void promise_expire(struct node *node, uint64_t now_ms);
/* Writes the value of promise_longest_ms to disk again, unchanged, unless that write is already
 * pending.  probation.c uses this harmless write to measure the speed of an idle disk. */
void promise_save_again(struct node *node);
/* Call this for every finished log write.  Jobs that leader_promise.c did not submit are
 * ignored. */
void promise_saved(struct node *node, const struct log_job *job);

#endif
