/* leader_promise.h - makes a follower keep its promise to the leader across a restart.
 *
 * In each reply to a heartbeat, a follower promises not to vote for another node for some time.
 * The leader relies on these promises to serve reads without asking a majority
 * (docs/internals/RAFT.md, "Leases").
 *
 * A restarted node has forgotten its promises.  So the node stores on disk how long a promise can
 * last at most, and does not vote for that long after a restart. */
#ifndef NODE_LOG_LEADER_PROMISE_H
#define NODE_LOG_LEADER_PROMISE_H

#include <node/shared/node_private.h>
#include <storage/log_store.h>

void promise_start(struct node *node);
/* Returns the longest time that this node may promise.  After a restart, the node must wait this
 * long before it votes. */
uint32_t promise_longest_ms(const struct node *node);
/* The cap on a promise's duration (promise_longest_ms) is stored on disk.  This function brings the
 * cap into line with the configured minimum election timeout.  An increase is saved at once.  A
 * decrease is saved only after the promises that this node made before its restart have expired.
 *
 * For example, the node promises not to vote for 10 s, and is restarted with a timeout of 1 s.  If
 * it saved 1 s at once and restarted again, it would vote after 1 s, and break its promise. */
void promise_update_longest(struct node *node, uint64_t now_ms);
/* Makes a harmless test write, with which probation.c measures the speed of an idle disk: saves the
 * current value of promise_longest_ms again.  Does nothing if a write of that setting is already
 * pending. */
void promise_save_again(struct node *node);
/* Call whenever the log store has finished a job.  If `job` has saved a new value of
 * promise_longest_ms, that value now takes effect.  Other jobs are ignored. */
void promise_saved(struct node *node, const struct log_job *job);

#endif
