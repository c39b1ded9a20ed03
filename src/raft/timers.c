/* timers.c - computes the timeouts from the configured values and the measured latencies.
 *
 * Raft needs "broadcastTime << electionTimeout" (paper §5.6), and a broadcast includes a write to
 * disk.  So each timeout is a multiple of the measured latency of the message that it waits for,
 * but never less than the configured timeout.
 *
 * A wrong measurement at worst delays an election.  It cannot harm safety, because the lease under
 * which a leader serves reads uses only the configured timeout (docs/internals/RAFT.md,
 * "Timeouts"). */
#include <raft/timers.h>

/* On a slow network or disk, the election timeout is chosen at random between LATENCY_FACTOR_MIN
 * and LATENCY_FACTOR_MAX times the measured latency.  The other timeouts use LATENCY_FACTOR_MAX. */
enum { LATENCY_FACTOR_MIN = 2, LATENCY_FACTOR_MAX = 4 };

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
    return at_least(r->config.election_max_ms,
                    LATENCY_FACTOR_MAX * (raft_msec)r->latency.round_trip_ms);
}

raft_msec raft_commit_timeout(const struct raft *r)
{
    return at_least(r->config.election_max_ms, LATENCY_FACTOR_MAX * commit_latency(r));
}

/* Returns the next pseudo-random number.  The generator is splitmix64 (Steele, Lea, Flood 2014),
 * which gives a good sequence for any seed. */
static uint64_t random_next(struct raft *r)
{
    r->random += UINT64_C(0x9e3779b97f4a7c15);
    uint64_t z = r->random;
    z = (z ^ (z >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    z = (z ^ (z >> 27)) * UINT64_C(0x94d049bb133111eb);
    return z ^ (z >> 31);
}

/* "Election timeouts are chosen randomly from a fixed interval" (paper §5.2), so each wait draws a
 * new random number. */
void election_timer_reset(struct raft *r, enum election_wait wait)
{
    r->timer.wait = wait;
    r->timer.since = r->now;
    r->timer.random = random_next(r);
}

/* Returns the time at which the election timer expires.
 *
 * Each call computes the timeout from the latest measured latency, so the deadline can move while
 * the timer runs.  For a candidate that waits for votes, the latency includes the time that a
 * majority of the voters needs for a disk write, because each must save its vote.  While their
 * writes are in progress, the measured latency keeps rising, and the candidate keeps waiting.
 *
 * The random part of the timeout grows with the latency too.  Otherwise, on a slow network,
 * candidates would time out before they heard from each other, and would keep splitting the
 * vote. */
raft_msec election_deadline(const struct raft *r)
{
    enum { FRACTION_BITS = 16 };
    const struct raft_config *c = &r->config;
    raft_msec latency =
        r->timer.wait == WAIT_FOR_VOTES ? commit_latency(r) : r->latency.round_trip_ms;
    raft_msec earliest =
        r->timer.since + at_least(c->election_min_ms, LATENCY_FACTOR_MIN * latency);
    if (r->leader != 0)
        earliest += r->latency.pause_ms;
    /* This server may have promised a leader not to vote for another server before
     * `promised_until`.  Starting an election would break that promise too, so wait until then.
     * The promise can end later than `earliest` if this server was restarted with a shorter
     * election timeout. */
    if (earliest < r->promised_until)
        earliest = r->promised_until;
    raft_msec spread = c->election_max_ms - c->election_min_ms + 1;
    raft_msec latency_spread = (LATENCY_FACTOR_MAX - LATENCY_FACTOR_MIN) * latency;
    raft_msec extra_spread = at_least(spread, latency_spread) - spread;
    raft_msec random_ms = r->timer.random % spread;
    /* Pick a random delay within `extra_spread`, using the top 16 random bits as a fraction between
     * 0 and 1. */
    uint64_t fraction = r->timer.random >> (64 - FRACTION_BITS);
    raft_msec random_extra_ms = (extra_spread * fraction) >> FRACTION_BITS;
    return earliest + random_ms + random_extra_ms;
}
