/* lease_clock.c - keeps the two monotonic times that tie the lease clock to this node's own clock.
 */
#include "lease_clock.h"

#include <holdfast/arithmetic.h>
#include <holdfast/blob.h>
#include <holdfast/raft.h>
#include <holdfast/statemachine_leases.h>

struct lease_clock {
    uint64_t last_entry_ms; /* When this node got the last entry of its log, or was started. */
    /* When the lease clock had the value that it has in this node's state, which is the value of
     * the last applied entry.  On a follower, this is an estimate that only the reported time left
     * depends on.  On a leader, it is exact from the first entry of its term on.  That matters,
     * because the leader derives the deadlines of inherited leases from it. */
    uint64_t applied_entry_ms;
};

void lease_clock_start(struct node *node)
{
    node->lease_clock = memory_new(sizeof *node->lease_clock);
    lease_clock_on_new_state(node);
}

uint64_t lease_clock_take_elapsed(struct node *node, bool begins_term)
{
    struct lease_clock *clock = node->lease_clock;
    uint64_t elapsed_ms = excess(node_now(node), clock->last_entry_ms);
    clock->last_entry_ms += elapsed_ms;
    if (begins_term) {
        node->led_since_ms = clock->last_entry_ms;
        node->led_index = raft_last_index(node->raft);
    }
    return min_u64(elapsed_ms, RECORD_ELAPSED_MAX_MS);
}

void lease_clock_on_received(struct node *node)
{
    /* node_now is rounded down.  Round up here, so that no fraction of a millisecond is counted
     * both by the previous leader and by this node. */
    node->lease_clock->last_entry_ms = node_now(node) + 1;
}

void lease_clock_on_new_state(struct node *node)
{
    lease_clock_on_received(node);
    node->lease_clock->applied_entry_ms = node->lease_clock->last_entry_ms;
}

void lease_clock_on_applied(struct node *node, const struct record *record)
{
    struct lease_clock *clock = node->lease_clock;
    if (record->index == raft_last_index(node->raft))
        clock->applied_entry_ms = clock->last_entry_ms;
    else if (node->role == RAFT_LEADER && record->index == node->led_index)
        clock->applied_entry_ms = node->led_since_ms;
    else
        clock->applied_entry_ms =
            min_u64(clock->applied_entry_ms + record->elapsed_ms, clock->last_entry_ms);
}

uint64_t lease_clock_at(const struct node *node, uint64_t now_ms)
{
    return statemachine_lease_clock(node->sm) + excess(now_ms, node->lease_clock->applied_entry_ms);
}

uint64_t lease_clock_reaches(const struct node *node, uint64_t clock_ms)
{
    return node->lease_clock->applied_entry_ms +
           excess(clock_ms, statemachine_lease_clock(node->sm));
}

uint64_t lease_clock_last_entry_ms(const struct node *node)
{
    return node->lease_clock->last_entry_ms;
}
