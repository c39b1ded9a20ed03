/* lease_clock.c - converts between this node's monotonic clock and the lease clock. */
#include <node/replication/lease_clock.h>

#include <base/arithmetic.h>
#include <raft/raft.h>
#include <statemachine/statemachine_leases.h>

struct lease_clock {
    uint64_t last_entry_ms; /* When this node got the last entry of its log, or was started. */
    /* The monotonic time at which the last applied entry was appended to this node's log.  The time
     * is exact for entries that this node has created in its current term as leader.  For other
     * entries it can be an estimate.  So a new leader does not use this value to expire leases
     * until it has applied an entry of its own term. */
    uint64_t applied_entry_ms;
    raft_term applied_term;
};

void lease_clock_start(struct node *node)
{
    node->lease_clock = node_alloc(node, sizeof *node->lease_clock);
    lease_clock_on_new_state(node);
}

uint64_t lease_clock_take_elapsed(struct node *node, bool begins_term, uint64_t gap_ms)
{
    struct lease_clock *clock = node->lease_clock;
    uint64_t elapsed_ms = saturating_sub(node_now(node), clock->last_entry_ms);
    clock->last_entry_ms += elapsed_ms;
    if (begins_term) {
        node->led_since_ms = clock->last_entry_ms;
        node->term_first_index = raft_last_index(node->raft);
    }
    return min_u64(max_u64(elapsed_ms, gap_ms), RECORD_ELAPSED_MAX_MS);
}

void lease_clock_on_received(struct node *node)
{
    /* node_now rounds down to whole milliseconds, so add 1.  Otherwise this node would overestimate
     * the time since `last_entry_ms`.  On becoming leader, it adds that time to the clock by which
     * leases expire, so a lease could expire too soon. */
    node->lease_clock->last_entry_ms = node_now(node) + 1;
}

void lease_clock_on_new_state(struct node *node)
{
    lease_clock_on_received(node);
    node->lease_clock->applied_entry_ms = node->lease_clock->last_entry_ms;
}

/* Sets `applied_entry_ms` to the time at which `record` was appended to this node's log. */
void lease_clock_on_applied(struct node *node, const struct record *record)
{
    struct lease_clock *clock = node->lease_clock;
    /* The `elapsed_ms` of a term's first entry can be too short, if its leader has restarted. */
    bool begins_term = record->term != clock->applied_term;
    clock->applied_term = record->term;
    if (node->role == RAFT_LEADER && record->index == node->term_first_index)
        clock->applied_entry_ms = node->led_since_ms;
    else if (record->index == raft_last_index(node->raft) || begins_term)
        clock->applied_entry_ms = clock->last_entry_ms;
    else
        /* This node does not remember when it appended `record`.  Estimate that time: take the
         * previous entry's time, and add the gap that the leader measured between the two entries
         * (`elapsed_ms`). */
        clock->applied_entry_ms =
            min_u64(clock->applied_entry_ms + record->elapsed_ms, clock->last_entry_ms);
}

uint64_t lease_clock_at(const struct node *node, uint64_t now_ms)
{
    return statemachine_lease_clock(node->sm) +
           saturating_sub(now_ms, node->lease_clock->applied_entry_ms);
}

uint64_t lease_clock_reaches(const struct node *node, uint64_t clock_ms)
{
    return node->lease_clock->applied_entry_ms +
           saturating_sub(clock_ms, statemachine_lease_clock(node->sm));
}

uint64_t lease_clock_last_entry_ms(const struct node *node)
{
    return node->lease_clock->last_entry_ms;
}
