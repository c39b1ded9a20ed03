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
/* Brings promise_longest_ms in line with the configured minimum election timeout, by saving that
 * timeout to disk.  A higher value is saved at once.  A lower value is saved only after the
 * promises from before this node's restart have expired.  Otherwise a second restart could make the
 * node vote while one of those promises still holds. */
void promise_update_longest(struct node *node, uint64_t now_ms);
/* Rewrites the stored value of promise_longest_ms without changing it, unless such a write is
 * already pending.  probation.c needs this harmless write to measure the speed of an otherwise idle
 * disk. */
void promise_save_again(struct node *node);
/* Call for every finished write to the Raft log.  If `job` has stored a value for
 * promise_longest_ms, that value now takes effect.  Other jobs are ignored. */
void promise_saved(struct node *node, const struct log_job *job);

#endif
