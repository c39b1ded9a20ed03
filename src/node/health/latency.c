/* latency.c - detects that this node's disk has stalled, and adapts the timeouts to slow disks.
 *
 * A slow disk is not a fault by itself, because all disks may be equally slow or overloaded.  This
 * node's disk counts as *stalled* in two cases:
 *   - A log write has been pending for HUNG_MS.
 *   - The other members have already committed an entry, and this node's write of that entry has
 *     been pending for several times as long as a majority needs for a write.
 *
 * Slow reads are a separate problem: they can make a node look dead.  If the event loop reads a
 * page that is not in the page cache, the loop blocks until the disk answers, and the node sends no
 * heartbeats meanwhile.
 *
 * So a node warns its peers in advance if it has recently waited for such a read, or if its state
 * is larger than memory.  It announces a *pause*, the time for which it may fall silent.  The peers
 * add that pause to their timeouts. */
#include <node/health/latency.h>

#include <base/arithmetic.h>
#include <base/log.h>
#include <node/log/log_writer.h>
#include <node/replication/raft_core.h>
#include <node/shared/moving_average.h>
#include <node/shared/peers.h>
#include <raft/raft.h>
#include <wire/member_report.h>

#include <inttypes.h>
#include <string.h>

enum {
    /* The node's timeouts are derived from the measured log write time and network round-trip time.
     * The measurements are capped at these values. */
    WRITE_MAX_MS = 5000,
    ROUND_TRIP_MAX_MS = 2000,
    /* If a log write takes this long, this node's disk counts as stalled, even if the other members
     * are slow too. */
    HUNG_MS = 2 * WRITE_MAX_MS,
    /* A log write must take at least this many times as long as the majority's recent writes before
     * this node's disk counts as stalled. */
    STALL_FACTOR = 4,
    /* The disk counts as stalled only after a log write has been pending for this many election
     * timeouts.  Waiting out a shorter stall costs less than changing the leader. */
    STALL_MIN_TIMEOUTS = 3,
    /* The timeout for a client request is the duration of one commit, multiplied by this factor.
     * That leaves time for an election, for the writes queued before the request, and for the
     * request's own commit. */
    REQUEST_TIMEOUT_FACTOR = 8,
    /* The node's pause is estimated as this factor times the sum of the loop's recent waits for the
     * disk: 3 ms of waits give a pause of 300 ms.  The factor is large because a stalling disk can
     * be that much slower than usual. */
    PAUSE_ESTIMATE_FACTOR = 100,
    /* The cap on the estimated pause.  A node whose state does not fit into memory always uses the
     * cap as its estimate, because any read may block on the disk. */
    PAUSE_ESTIMATE_MAX_MS = 700,
    /* The pause that a node announces to its peers is at least this factor times the longest recent
     * wait for the disk (`peak_wait_us`), even if that exceeds PAUSE_ESTIMATE_MAX_MS. */
    PEAK_WAIT_FACTOR = 4,
    /* The longest pause that a node announces to its peers.  Also the most that a node adds to its
     * Raft timeouts to allow for a member's pause. */
    PAUSE_MAX_MS = 2000,
};

#define UNKNOWN UINT64_MAX

struct latency {
    struct raft_latency majority; /* The latencies that were last passed to the Raft core. */
    /* The longest time that a majority has recently needed for a log write. */
    uint64_t peak_write_ms;
    /* The longest time that one loop iteration has recently waited for the disk. */
    uint64_t peak_wait_us;
    /* The amount to subtract from latency_page_wait_us(), the event loop's total wait for the disk,
     * to get only the recent waits.  decay() raises this amount every second. */
    uint64_t forgotten_us;
    /* The time of the next call of decay().  That function lets old measurements fade: it reduces
     * `peak_write_ms`, `peak_wait_us` and the total of the recent disk waits. */
    uint64_t decay_ms;
    /* The event loop's total wait for disk pages (latency_page_wait_us), as of the previous loop
     * iteration. */
    uint64_t waited_us;
};

void latency_start(struct node *node)
{
    node->latency = node_alloc(node, sizeof *node->latency);
}

/* Returns the time within which a majority of the voters responds, capped at `limit_ms`.  The array
 * `ms` has one latency for each member.  If too many are UNKNOWN for a majority, the highest known
 * latency is used instead. */
static uint32_t majority_ms(const struct node *node, uint64_t *ms, uint32_t n, uint32_t limit_ms)
{
    uint64_t slowest = 0;
    for (uint32_t i = 0; i < n; i++)
        if (ms[i] != UNKNOWN)
            slowest = max_u64(slowest, ms[i]);
    return (uint32_t)min_u64(min_u64(raft_majority_bound(node->raft, ms), slowest), limit_ms);
}

uint64_t latency_page_wait_us(const struct node *node)
{
    return node->state->waited_us + node->log->waited_us;
}

static uint64_t recent_waits_us(const struct node *node)
{
    return latency_page_wait_us(node) - node->latency->forgotten_us;
}

uint32_t latency_pause_ms(const struct node *node)
{
    uint64_t ms =
        min_u64(recent_waits_us(node) * PAUSE_ESTIMATE_FACTOR / 1000, PAUSE_ESTIMATE_MAX_MS);
    /* If the state is larger than memory, any read may have to wait for the disk, even if no recent
     * read had to. */
    if (node->state->exceeds_memory)
        ms = PAUSE_ESTIMATE_MAX_MS;
    ms = max_u64(ms, PEAK_WAIT_FACTOR * node->latency->peak_wait_us / 1000);
    return (uint32_t)min_u64(ms - ms % PAUSE_UNIT_MS, PAUSE_MAX_MS);
}

/* Returns the time to add to this node's timeouts, to allow for nodes that fall silent while they
 * wait for their disks.
 *
 * A follower allows for the leader's pause.  The leader allows for the longest pause of any member.
 * That includes its own, because it processes no replies while it pauses. */
static uint32_t awaited_pause_ms(const struct node *node)
{
    bool leads = node->role == RAFT_LEADER;
    uint64_t ms = leads ? latency_pause_ms(node) : 0;
    for (uint32_t i = 0; i < node->n_peers; i++) {
        const struct peer *peer = &node->peers[i];
        bool is_awaited = leads ? peer->member : peer->id == node->leader;
        if (is_awaited)
            ms = max_u64(ms, peer->report.pause_ms);
    }
    return (uint32_t)min_u64(ms, PAUSE_MAX_MS);
}

static struct raft_latency measure(const struct node *node, uint64_t now_ms)
{
    const struct raft_members *members = raft_members(node->raft, NULL, NULL);
    uint64_t writes[RAFT_MEMBERS_MAX], trips[RAFT_MEMBERS_MAX];
    for (uint32_t i = 0; i < members->n; i++) {
        const struct peer *peer = peers_find(node, members->at[i].id);
        if (members->at[i].id == node->config.identity.id) {
            writes[i] = log_writer_latest_ms(node, now_ms);
            trips[i] = 0;
        } else if (peer != NULL && !peer->silent && now_ms < peer->probe.valid_until_ms) {
            writes[i] = peer->report.write_ms;
            trips[i] = peer->probe.round_trip_us / 1000;
        } else {
            writes[i] = trips[i] = UNKNOWN;
        }
    }
    /* Treat each witness as being as far away as the most distant voter.  The Raft timeouts are
     * based on the round-trip time within which a majority answers.  This node and a nearby witness
     * could form that majority, and the timeouts would then be too short for a distant node that
     * has the data. */
    for (uint32_t i = 0; i < members->n; i++) {
        if (!members->at[i].witness)
            continue;
        for (uint32_t j = 0; j < members->n; j++)
            if (members->at[j].voter && trips[j] != UNKNOWN)
                trips[i] = max_u64(trips[i], trips[j]);
    }
    return (struct raft_latency){
        .write_ms = majority_ms(node, writes, members->n, WRITE_MAX_MS),
        .round_trip_ms = majority_ms(node, trips, members->n, ROUND_TRIP_MAX_MS),
        .pause_ms = awaited_pause_ms(node),
    };
}

/* Once a second, lets old latency measurements fade by an eighth, so that they halve in about five
 * seconds. */
static void decay(struct node *node, uint64_t now_ms)
{
    struct latency *latency = node->latency;
    if (now_ms < latency->decay_ms)
        return;
    latency->decay_ms = now_ms + REPORT_MS;
    latency->peak_write_ms = latency->peak_write_ms * (SMOOTHING - 1) / SMOOTHING;
    latency->peak_wait_us = latency->peak_wait_us * (SMOOTHING - 1) / SMOOTHING;
    /* recent_waits_us subtracts `forgotten_us`, so this addition shrinks its result. */
    latency->forgotten_us += recent_waits_us(node) / SMOOTHING;
}

static void note_majority_write_time(struct latency *latency, uint64_t write_ms)
{
    latency->peak_write_ms = max_u64(latency->peak_write_ms, min_u64(write_ms, WRITE_MAX_MS));
}

/* Returns how long a log write may take before this node's disk counts as stalled.  `majority_ms`
 * is the time that a majority of the voters needs for a write. */
static uint64_t stall_timeout_ms(const struct node *node, uint64_t majority_ms)
{
    uint64_t ms = max_u64(STALL_MIN_TIMEOUTS * (uint64_t)node->config.election_max_ms,
                          STALL_FACTOR * majority_ms);
    /* A state that is larger than memory can push the log's pages out of the page cache.  A log
     * write must then read those pages back first, so allow it more time. */
    return node->state->exceeds_memory ? ms + PAUSE_MAX_MS : ms;
}

uint32_t latency_majority_write_ms(const struct node *node)
{
    return node->latency->majority.write_ms;
}

bool latency_is_near_stall(const struct node *node, uint64_t write_ms)
{
    return 2 * write_ms >= stall_timeout_ms(node, latency_majority_write_ms(node));
}

static void check_disk(struct node *node, uint64_t now_ms)
{
    struct pending_write oldest = log_writer_oldest(node, now_ms);
    bool committed = oldest.last != 0 && oldest.last <= node->commit;
    /* While the entries of the oldest pending write are uncommitted, a majority may be just as slow
     * to write them as this node.  So count the write's age as the majority's write time.
     * `limit_ms` below grows with that time, so this disk is not blamed when all disks are slow. */
    if (!committed)
        note_majority_write_time(node->latency, oldest.age_ms);
    uint64_t limit_ms = stall_timeout_ms(node, node->latency->peak_write_ms);
    bool stalled = oldest.age_ms >= HUNG_MS || (committed && oldest.age_ms >= limit_ms);
    if (stalled && !node->modes.disk_stalled)
        log_warn("the disk is not responding", "oldest_write_ms=%" PRIu64, oldest.age_ms);
    else if (!stalled && node->modes.disk_stalled)
        log_info("the disk is responding again", "");
    node->modes.disk_stalled = stalled;
    node->modes.disk_stall_warning = stalled || oldest.age_ms >= WRITE_MAX_MS;
}

void latency_run(struct node *node)
{
    uint64_t now_ms = node->now_ms;
    struct latency *latency = node->latency;
    struct raft_latency majority = measure(node, now_ms);
    if (memcmp(&majority, &latency->majority, sizeof majority) != 0) {
        latency->majority = majority;
        core_handle(node, &(struct raft_event){ .type = RAFT_LATENCY, .latency = majority }, NULL);
    }
    uint64_t wait_us = latency_page_wait_us(node) - latency->waited_us;
    latency->waited_us += wait_us;
    latency->peak_wait_us = max_u64(latency->peak_wait_us, wait_us);
    decay(node, now_ms);
    note_majority_write_time(latency, majority.write_ms);
    check_disk(node, now_ms);
    uint64_t commit_ms = latency->peak_write_ms + majority.round_trip_ms;
    atomic_store_explicit(&node->request_timeout_ms, (uint32_t)(REQUEST_TIMEOUT_FACTOR * commit_ms),
                          memory_order_relaxed);
}
