/* lease_clock.h - measures the time that the leader writes into each log entry, and converts
 * between the replicated lease clock and this node's monotonic clock.
 *
 * When a leader proposes an entry, it records how much time has passed since the previous entry
 * arrived in its own log (record.elapsed_ms).  The *lease clock* is the sum of these intervals over
 * all entries (statemachine_lease_clock).
 *
 * Each interval begins only after the previous entry was proposed, which is when the previous
 * interval ended.  So no time is counted twice, and the lease clock never runs faster than real
 * time.  It can fall behind when the leader changes.  The time that the last entry took to reach
 * the new leader is not counted.  If the new leader has restarted since it got that entry, the time
 * up to the restart is not counted either. */
#ifndef NODE_REPLICATION_LEASE_CLOCK_H
#define NODE_REPLICATION_LEASE_CLOCK_H

#include "../node_private.h"

#include <holdfast/log_record.h>

void lease_clock_start(struct node *node);
/* Call when this node, as the leader, appends entries.  Returns the value for `record.elapsed_ms`
 * of the first new entry: the time since this node got the previous entry of its log.
 * `begins_term` is true for the first entry of the leader's term. */
uint64_t lease_clock_take_elapsed(struct node *node, bool begins_term);
/* Call when entries of another node have become the end of this node's log. */
void lease_clock_on_received(struct node *node);
/* Call when a snapshot replaces this node's state.  This node estimates the lease clock as the
 * value in its state, plus the time since it applied the last entry.  The snapshot brings a newer
 * value, so this function restarts that time from 0.  Otherwise the same time would count twice. */
void lease_clock_on_new_state(struct node *node);
/* Call for each applied entry. */
void lease_clock_on_applied(struct node *node, const struct record *record);

/* Returns the lease clock at the monotonic time `now_ms`.  On the leader, an entry that is proposed
 * at that time has this value.  On a follower, the result lags by the delay of the network. */
uint64_t lease_clock_at(const struct node *node, uint64_t now_ms);
/* Returns the monotonic time at which the lease clock reaches `clock_ms`. */
uint64_t lease_clock_reaches(const struct node *node, uint64_t clock_ms);
/* Returns the monotonic time at which this node got the last entry of its log, or was started. */
uint64_t lease_clock_last_entry_ms(const struct node *node);

#endif
