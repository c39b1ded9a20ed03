/* lease_clock.h - keeps the *lease clock*.
 *
 * The leader writes into each log entry how much time has passed since it appended the previous
 * entry (record.elapsed_ms).  The lease clock is the sum of these intervals
 * (statemachine_lease_clock).
 *
 * The lease clock never runs faster than real time, but it can lose time when the leader changes.
 * For example, leader A appends an entry at 100 ms, and B receives it at 103 ms.  B is elected, and
 * appends the next entry at 500 ms.  B records 397 ms, so 3 ms are lost.  (The example ignores
 * rounding.)
 *
 * If B had restarted at 300 ms, it could measure only 200 ms.  So a term's first entry records at
 * least the time that the cluster's clock proves (cluster_clock_stamp).  Only own leases count that
 * entry's interval. */
#ifndef NODE_REPLICATION_LEASE_CLOCK_H
#define NODE_REPLICATION_LEASE_CLOCK_H

#include <node/shared/node_private.h>
#include <wire/log_record.h>

void lease_clock_start(struct node *node);
/* Call when this node, as the leader, appends entries.  Returns the value for `record.elapsed_ms`
 * of the first new entry: the time since this node appended the previous entry to its log.
 * `begins_term` is true for the first entry of the leader's term.  That flag does not affect the
 * result, but makes the function record when the term began.  The result is at least `gap_ms`. */
uint64_t lease_clock_take_elapsed(struct node *node, bool begins_term, uint64_t gap_ms);
/* Call when this node, as a follower, appends entries from the leader. */
void lease_clock_on_received(struct node *node);
/* Call when a snapshot replaces this node's state.  The lease clock then resumes from the value
 * stored in the snapshot. */
void lease_clock_on_new_state(struct node *node);
void lease_clock_on_applied(struct node *node, const struct record *record);

/* Converts the monotonic time `now_ms` to the lease clock.  On a follower, the result lags behind
 * the leader's by the network delay. */
uint64_t lease_clock_at(const struct node *node, uint64_t now_ms);
/* Returns the monotonic time at which the lease clock reaches `clock_ms`. */
uint64_t lease_clock_reaches(const struct node *node, uint64_t clock_ms);
/* Returns the monotonic time at which this node last appended to its log, or installed a snapshot.
 * If it has done neither since it started, returns the time of the start. */
uint64_t lease_clock_last_entry_ms(const struct node *node);

#endif
