/* lease_clock.h - measures the time that the leader writes into each log entry, and converts
 * between the replicated lease clock and this node's monotonic clock.
 *
 * Each entry says how long its leader had had the previous entry when it proposed this one
 * (record.elapsed_ms).  The *lease clock* is the sum of those periods (statemachine_lease_clock).
 * No node can have an entry before that entry was proposed, so the periods never overlap, and the
 * lease clock never runs faster than real time.  It loses only the time that an entry took to reach
 * the next leader, and the time before that leader's last restart. */
#ifndef NODE_REPLICATION_LEASE_CLOCK_H
#define NODE_REPLICATION_LEASE_CLOCK_H

#include "../node_private.h"

#include <holdfast/log_record.h>

void lease_clock_start(struct node *node);
/* Call when this node, as the leader, appends entries.  Returns `elapsed_ms` for the first of them.
 * `begins_term` is true for the first entry of the leader's term. */
uint64_t lease_clock_take_elapsed(struct node *node, bool begins_term);
/* Call when entries of another node have become the end of this node's log. */
void lease_clock_on_received(struct node *node);
/* Call when a snapshot replaces this node's state.  The snapshot's lease clock already includes the
 * time since this node last applied an entry, so that time must not be added again. */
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
