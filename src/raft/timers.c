/* timers.c - the timeouts, stretched to the latencies that the driver has measured.
 *
 * Raft needs "broadcastTime << electionTimeout" (§5.6), and a broadcast includes a write to disk.
 * So a timeout is a multiple of what the awaited message needs, or the configured one if that is
 * longer.  No promise depends on these times (docs/internals/RAFT.md, "Timeouts"). */
#include "raft_state.h"

#include <holdfast/raft.h>

enum { LATENCIES_MIN = 2, LATENCIES_MAX = 4 }; /* the range of a stretched timeout */

static raft_msec at_least(raft_msec floor_ms, raft_msec ms)
{
    return ms > floor_ms ? ms : floor_ms;
}

static raft_msec commit_latency(const struct raft *r)
{
    return (raft_msec)r->latency.round_trip_ms + r->latency.write_ms;
}

raft_msec raft_network_timeout(const struct raft *r)
{
    return at_least(r->config.election_max_ms, LATENCIES_MAX * (raft_msec)r->latency.round_trip_ms);
}

raft_msec raft_commit_timeout(const struct raft *r)
{
    return at_least(r->config.election_max_ms, LATENCIES_MAX * commit_latency(r));
}

/* splitmix64 (Steele, Lea, Flood 2014): any seed gives a good sequence. */
static uint64_t random_next(struct raft *r)
{
    r->random += UINT64_C(0x9e3779b97f4a7c15);
    uint64_t z = r->random;
    z = (z ^ (z >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    z = (z ^ (z >> 27)) * UINT64_C(0x94d049bb133111eb);
    return z ^ (z >> 31);
}

/* "Election timeouts are chosen randomly from a fixed interval", §5.2: again for each wait. */
void election_timer_reset(struct raft *r, enum election_wait wait)
{
    r->timer.wait = wait;
    r->timer.since = r->now;
    r->timer.random = random_next(r);
}

/* The deadline follows the measurements while the timer runs, so it recedes as long as the vote is
 * being written.  The spread grows too, or distant candidates would keep splitting the votes.
 *
 * A server that promised its vote to a leader does not vote for itself either.  The promise may
 * outlast the interval if the server ran with a longer timeout before its restart. */
raft_msec election_deadline(const struct raft *r)
{
    const struct raft_config *c = &r->config;
    raft_msec latency =
        r->timer.wait == WAIT_FOR_VOTES ? commit_latency(r) : r->latency.round_trip_ms;
    raft_msec earliest = r->timer.since + at_least(c->election_min_ms, LATENCIES_MIN * latency);
    if (r->leader != 0)
        earliest += r->latency.pause_ms;
    if (earliest < r->promised_until)
        earliest = r->promised_until;
    raft_msec spread = c->election_max_ms - c->election_min_ms + 1;
    raft_msec stretch = at_least(spread, (LATENCIES_MAX - LATENCIES_MIN) * latency) - spread;
    return earliest + r->timer.random % spread + (stretch * (r->timer.random >> 48) >> 16);
}
