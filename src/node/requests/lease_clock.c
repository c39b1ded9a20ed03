/* lease_clock.c - lets a new leader continue a lease's time, instead of starting it again.
 *
 * Keepalives are not logged, so a new leader cannot know how much of a lease is left.  But it can
 * know for how long a lease has certainly had none.  While there are leases that were not renewed
 * in its term, a leader adds the time for which it has led to the *lease clock* in the replicated
 * state, and each such lease is *timed*: it records the clock's value once.  The first keepalive in
 * a term is answered only after the log has taken that record back.
 *
 * docs/internals/REQUESTS.md, "Leases", shows why no lease ends early, and how late it may end. */
#include "requests.h"

enum {
    INTERVAL_MIN_MS = 20,
    INTERVAL_PART = 20, /* of the shortest time to live, and of the term so far */
};

struct lease_clock {
    raft_term term;        /* led by this node, with all earlier entries applied */
    uint64_t inherited_ms; /* the clock's value then */
    uint64_t counted_ms;   /* up to here its time has been proposed, or was not needed */
    bool has_inherited;    /* leases of earlier terms may still be silent */
};

void lease_clock_start(struct node *node)
{
    node->lease_clock = memory_new(sizeof *node->lease_clock);
}

static bool is_running(const struct node *node)
{
    return node->role == RAFT_LEADER && node->lease_clock->term == node->term;
}

uint64_t lease_clock_silence_ms(const struct node *node, const struct lease *lease)
{
    bool is_known = is_running(node) && lease->renewal == LEASE_TIMED;
    return is_known ? excess(node->lease_clock->inherited_ms, lease->silent_since_ms) : 0;
}

uint64_t lease_clock_deadline(const struct node *node)
{
    const struct lease_clock *clock = node->lease_clock;
    uint64_t span_ms = statemachine_silent_ttl_ms(node->sm, node->term);
    if (!is_running(node) || node->stopping || span_ms == UINT64_MAX)
        return UINT64_MAX;
    if (clock->has_inherited) /* they lose an interval at each election, however many follow */
        span_ms = min_u64(span_ms, clock->counted_ms - node->led_since_ms);
    return clock->counted_ms + max_u64(span_ms / INTERVAL_PART, INTERVAL_MIN_MS);
}

bool lease_clock_run(struct node *node)
{
    struct lease_clock *clock = node->lease_clock;
    raft_index last = raft_last_index(node->raft);
    uint64_t now_ms = node_now(node); /* after every entry up to `last` was requested */
    if (node->led_term != node->term) {
        node->led_term = node->term;
        node->led_since_ms = now_ms;
        node->led_index = last;
    }
    if (statemachine_applied_term(node->sm) != node->term)
        return false;
    if (clock->term != node->term)
        *clock = (struct lease_clock){ node->term, statemachine_lease_clock(node->sm),
                                       node->led_since_ms, true };
    uint64_t deadline_ms = lease_clock_deadline(node);
    if (deadline_ms == UINT64_MAX) {
        clock->has_inherited = false;
        clock->counted_ms = now_ms;
    } else if (now_ms >= deadline_ms) {
        struct blob *command = command_encode_lease_time(
            now_ms - clock->counted_ms, statemachine_times_grants(node->sm) ? last : 0);
        clock->counted_ms = now_ms;
        writes_submit_own(node, command, now_ms + node_retry_ms(node), NULL, NULL);
    }
    return true;
}
