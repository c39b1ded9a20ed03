/* lease_clock.c - lets leases expire even if no leader lasts as long as their time to live.
 *
 * Keepalives are not logged, so a new leader cannot know how much of a lease is left.  But it can
 * know for how long a lease has certainly had none:
 *
 * - The first keepalive of a lease in each term is answered only after the log says "renewed in
 *   this term".  A grant says the same.
 * - A leader that has inherited leases adds the time for which it has led to the *lease clock* in
 *   the replicated state.  These periods do not overlap: an entry that commits was proposed before
 *   the next leader's election.
 * - For a lease that was last renewed in an earlier term, all that time was without a keepalive.
 *
 * The intervals grow with the term, so a stable cluster writes next to nothing, and at least 4/5 of
 * a term are counted.  The term of the last renewal counts for nothing.  So an abandoned lease ends
 * within about 2.25 times its time to live, measured under working leaders. */
#include "requests.h"

enum {
    INTERVAL_MIN_MS = 100,
    INTERVAL_PART = 4, /* of the term so far */
};

struct lease_clock {
    raft_term term;        /* led by this node, with all earlier entries applied */
    uint64_t inherited_ms; /* the clock's value then */
    uint64_t counted_ms;   /* up to here its time has been proposed */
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
    bool is_known = is_running(node) && lease->renewed_term == 0;
    return is_known ? excess(node->lease_clock->inherited_ms, lease->silent_since_ms) : 0;
}

uint64_t lease_clock_deadline(const struct node *node)
{
    const struct lease_clock *clock = node->lease_clock;
    enum lease_inheritance inherited = statemachine_inherited_leases(node->sm, node->term);
    if (!is_running(node) || node->stopping || inherited == INHERITED_NONE)
        return UINT64_MAX;
    uint64_t interval_ms = (clock->counted_ms - node->led_since_ms) / INTERVAL_PART;
    if (interval_ms < INTERVAL_MIN_MS || inherited == INHERITED_UNTIMED)
        interval_ms = INTERVAL_MIN_MS;
    return clock->counted_ms + interval_ms;
}

bool lease_clock_run(struct node *node, uint64_t now_ms)
{
    struct lease_clock *clock = node->lease_clock;
    if (node->led_term != node->term)
        node->led_since_ms = now_ms;
    node->led_term = node->term;
    if (statemachine_applied_term(node->sm) != node->term)
        return false;
    if (clock->term != node->term)
        *clock = (struct lease_clock){ node->term, statemachine_lease_clock(node->sm),
                                       node->led_since_ms };
    if (now_ms >= lease_clock_deadline(node)) {
        uint64_t elapsed_ms = now_ms - clock->counted_ms;
        clock->counted_ms = now_ms;
        writes_submit_own(node, command_encode_lease_time(elapsed_ms), now_ms + node_retry_ms(node),
                          NULL, NULL);
    }
    return true;
}
