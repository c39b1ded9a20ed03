/* latency.c - combines the members' measurements into those of a majority, and compares this node's
 * disk with them.
 *
 * A slow disk is not a fault by itself: all disks may be like it, or all may be saturated.  A disk
 * has stalled if a write hangs, or if a majority has finished that write without it and it has
 * taken over four times the majority's write time.
 *
 * Heartbeats need no disk as long as the files are in memory.  Otherwise any read can hold up the
 * event loop for as long as the disk hiccups, and then it is too late to say so.  So a node that
 * has recently waited for pages, or whose state exceeds its memory, announces a pause, which the
 * others add to their timeouts.  It exceeds HICCUP_MS only after a long wait has been measured. */
#include "latency.h"

#include "../moving_average.h"
#include "../peers.h"
#include "../replication/log_writer.h"
#include "../replication/raft_core.h"

#include <holdfast/arithmetic.h>
#include <holdfast/blob.h>
#include <holdfast/log.h>
#include <holdfast/raft.h>
#include <holdfast/wire.h>

#include <inttypes.h>
#include <string.h>

enum {
    WRITE_MAX_MS = 5000, /* longer measurements stretch no timeout further */
    ROUND_TRIP_MAX_MS = 2000,
    HUNG_MS = 2 * WRITE_MAX_MS, /* a write that takes this long is a stall on any machine */
    STALL_TIMES = 4,            /* what a majority needs */
    STALL_MIN_TIMEOUTS = 3,     /* election timeouts; a shorter hiccup costs less than a failover */
    REQUEST_TIMES = 8,          /* commits: an election, the queue, and the request's own */
    HICCUP_TIMES = 100,         /* the recent waits for pages: a hiccup is far longer than a read */
    HICCUP_MS = 700,            /* the longest pause without a measured hiccup */
    PEAK_WAIT_TIMES = 4,
    PAUSE_MAX_MS = 2000,
};

#define UNKNOWN UINT64_MAX

struct latency {
    struct raft_latency majority; /* as the Raft core knows it */
    uint64_t peak_write_ms;       /* of a majority, recently */
    uint64_t peak_wait_us;        /* of one iteration for pages, recently */
    uint64_t forgotten_us;        /* the part of the stores' waited_us that has decayed */
    uint64_t decay_ms;            /* when these three fall next */
    uint64_t waited_us;           /* latency_page_wait_us at the last run */
};

void latency_start(struct node *node)
{
    node->latency = memory_new(sizeof *node->latency);
}

/* What a majority stays within.  A member that does not answer counts as the slowest one. */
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
    uint64_t ms = min_u64(recent_waits_us(node) * HICCUP_TIMES / 1000, HICCUP_MS);
    if (node->state->exceeds_memory) /* the next read may wait, whatever the last ones did */
        ms = HICCUP_MS;
    ms = max_u64(ms, PEAK_WAIT_TIMES * node->latency->peak_wait_us / 1000);
    return (uint32_t)min_u64(ms - ms % PAUSE_STEP_MS, PAUSE_MAX_MS);
}

/* A follower waits for the leader.  The leader waits for the followers, and gets no replies during
 * its own pause either. */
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
    /* A near witness must not make a distant node look late. */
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

/* What is recent halves in five seconds. */
static void decay(struct node *node, uint64_t now_ms)
{
    struct latency *latency = node->latency;
    if (now_ms < latency->decay_ms)
        return;
    latency->decay_ms = now_ms + REPORT_MS;
    latency->peak_write_ms = latency->peak_write_ms * (SMOOTHING - 1) / SMOOTHING;
    latency->peak_wait_us = latency->peak_wait_us * (SMOOTHING - 1) / SMOOTHING;
    latency->forgotten_us += recent_waits_us(node) / SMOOTHING;
}

static void update_peak(struct latency *latency, uint64_t write_ms)
{
    latency->peak_write_ms = max_u64(latency->peak_write_ms, min_u64(write_ms, WRITE_MAX_MS));
}

/* How long a write may take, if a majority needs `majority_ms`. */
static uint64_t tolerated_ms(const struct node *node, uint64_t majority_ms)
{
    uint64_t ms = max_u64(STALL_MIN_TIMEOUTS * (uint64_t)node->config.election_max_ms,
                          STALL_TIMES * majority_ms);
    return node->state->exceeds_memory ? ms + PAUSE_MAX_MS : ms; /* the writer waits for pages */
}

uint32_t latency_majority_write_ms(const struct node *node)
{
    return node->latency->majority.write_ms;
}

bool latency_is_near_stall(const struct node *node, uint64_t write_ms)
{
    return 2 * write_ms >= tolerated_ms(node, latency_majority_write_ms(node));
}

static void check_disk(struct node *node, uint64_t now_ms)
{
    struct pending_write oldest = log_writer_oldest(node, now_ms);
    bool committed = oldest.last != 0 && oldest.last <= node->commit;
    if (!committed) /* a majority needs at least this long, whatever its last reports say */
        update_peak(node->latency, oldest.age_ms);
    uint64_t limit_ms = tolerated_ms(node, node->latency->peak_write_ms);
    bool stalled = oldest.age_ms >= HUNG_MS || (committed && oldest.age_ms >= limit_ms);
    if (stalled && !node->modes.disk_stalled)
        log_warn("the disk is not responding", "oldest_write_ms=%" PRIu64, oldest.age_ms);
    else if (!stalled && node->modes.disk_stalled)
        log_info("the disk is responding again", "");
    node->modes.disk_stalled = stalled;
    node->modes.disk_hangs = stalled || oldest.age_ms >= WRITE_MAX_MS;
}

void latency_run(struct node *node)
{
    uint64_t now_ms = node->now_ms;
    struct latency *latency = node->latency;
    struct raft_latency majority = measure(node, now_ms);
    if (memcmp(&majority, &latency->majority, sizeof majority) != 0) {
        latency->majority = majority;
        core_step(node, &(struct raft_event){ .type = RAFT_LATENCY, .latency = majority }, NULL);
    }
    uint64_t wait_us = latency_page_wait_us(node) - latency->waited_us;
    latency->waited_us += wait_us;
    latency->peak_wait_us = max_u64(latency->peak_wait_us, wait_us);
    decay(node, now_ms);
    update_peak(latency, majority.write_ms);
    check_disk(node, now_ms);
    uint64_t commit_ms = latency->peak_write_ms + majority.round_trip_ms;
    atomic_store_explicit(&node->request_timeout_ms, (uint32_t)(REQUEST_TIMES * commit_ms),
                          memory_order_relaxed);
}
