/* history_retention.c - proposes compactions, and schedules this node's sweeps.
 *
 * The history is as long as configured.  It is cut earlier when a majority has no space for a
 * write, but not for a minority, which falls behind instead. */

#include "history_retention.h"

#include "../modes.h"
#include "../replication/flush_policy.h"
#include "../space/charge_limit.h"
#include "../space/space.h"
#include "../space/space_sample.h"
#include "../timeouts.h"
#include "writes.h"

#include <holdfast/arithmetic.h>
#include <holdfast/blob.h>
#include <holdfast/command.h>
#include <holdfast/err.h>
#include <holdfast/log.h>
#include <holdfast/node.h>
#include <holdfast/op.h>
#include <holdfast/raft.h>
#include <holdfast/statemachine.h>

#include <inttypes.h>

enum {
    STEPS = 8, /* a compaction drops about 1/STEPS of the history, a sweep 1/STEPS of the state */
    CHECK_MS = 20,
    SPARED_MS = 5000,
    WARN_MS = 60 * 1000,
    RECENT_MS = 10 * 60 * 1000,  /* the status reports an early compaction this long */
    SWEEP_DELAY_MIN_MS = 1000,   /* reads that have just begun get to hold their revision */
    SWEEP_DELAY_MS = 5000,       /* per GiB of state, rounded up */
    HOLD_MS = 30 * 1000,         /* a hold lasts one to two of these periods, */
    HOLD_MAX_MS = 5 * 60 * 1000, /* and holds delay a sweep by no more than this */
};

struct retention {
    uint64_t check_ms, age_check_ms, warn_ms; /* not before these */
    uint64_t early_until_ms;                  /* an early compaction is recent until then */
    uint64_t spared_ms;                       /* when one last spared the newest revisions */
    uint64_t cut_bytes, cut_ms; /* the last cut of this shortage (0: none), and its time */
    uint64_t limit_bytes;       /* the size of the history after that cut */
    uint64_t frozen_bytes;      /* see limit_for_copies; 0: the history may grow */
    uint64_t held[2];   /* the oldest revision read in this period and the last; UINT64_MAX: none */
    uint64_t period_ms; /* when this one ends */
    uint64_t active, active_until_ms; /* the oldest revision that is being read right now */
    uint64_t target, target_ms;       /* the compaction revision to sweep to, and since when */
    bool is_worthwhile;               /* sweeping to `target` frees a step */
    bool needs_space;                 /* the sweep under way began because space is short */
};

void retention_start(struct node *node)
{
    node->retention = memory_new(sizeof *node->retention);
    node->retention->held[0] = node->retention->held[1] = UINT64_MAX;
}

/* ---- compacting, on the leader */

static void on_compacted(struct op *op)
{
    struct node *node = op->user;
    node->retention->check_ms = node_now(node) + CHECK_MS;
    internal_op_done(op);
}

static void warn_of_shortage(struct node *node, uint64_t revision, uint64_t now_ms)
{
    node->retention->early_until_ms = now_ms + RECENT_MS;
    if (now_ms < node->retention->warn_ms)
        return;
    node->retention->warn_ms = now_ms + WARN_MS;
    log_recurring(LOG_LEVEL_WARN, "the cluster is short of space, compacting the history early",
                  "revision=%" PRIu64 " history=%" PRIu64 " see=\"holdfast doctor\"", revision,
                  statemachine_history_bytes(node->sm));
}

/* Revisions made before this time are too old; 0: none are, or it is not time to look. */
static uint64_t age_limit(struct node *node, uint64_t now_ms)
{
    uint64_t age_ms = node->config.history_age_ms, wall_ms = node->host.wall_ms(node->host.arg);
    if (age_ms == 0 || age_ms >= wall_ms || now_ms < node->retention->age_check_ms)
        return 0;
    node->retention->age_check_ms = now_ms + min_u64(age_ms / STEPS, HOLD_MAX_MS);
    return wall_ms - age_ms;
}

/* Paged lists and watchers need the last seconds of history.  So a shortage of space first compacts
 * only older revisions, and waits briefly for their sweep. */
static uint64_t spare_last_seconds(struct node *node, uint64_t revision, uint64_t now_ms)
{
    struct retention *retention = node->retention;
    uint64_t before_ms = excess(node->host.wall_ms(node->host.arg), SPARED_MS), old = 0;
    bool is_new = now_ms >= retention->spared_ms + SPARED_MS;
    if (!is_new && now_ms >= retention->spared_ms + SPARED_MS / 16)
        return revision;
    node_damaged(node, statemachine_find_compaction(node->sm, UINT64_MAX, before_ms, &old));
    if (is_new && old <= statemachine_compacted(node->sm))
        return revision;
    if (is_new && old < revision)
        retention->spared_ms = now_ms;
    return min_u64(old, revision);
}

/* Only the sweep shows how much a cut frees.  So the first cut is one step, and while the shortage
 * lasts, larger ones follow.  The third takes all, while a write is still waiting. */
static uint64_t limit_for_writes(struct node *node, uint64_t history, uint64_t now_ms)
{
    struct retention *retention = node->retention;
    uint64_t lacking = charge_limit_lacking_bytes(node);
    if (lacking == 0) {
        retention->cut_bytes = 0;
        return UINT64_MAX;
    }
    if (retention->cut_bytes == 0 || now_ms >= retention->cut_ms + STEPS * CHECK_MS) {
        uint64_t larger = min_u64(retention->cut_bytes, INT64_MAX / STEPS) * STEPS / 2;
        retention->cut_bytes = max_u64(larger, max_u64(lacking, history / STEPS));
        retention->cut_ms = now_ms;
        retention->limit_bytes = excess(history, retention->cut_bytes);
    }
    return retention->limit_bytes;
}

/* With a witness, a node that falls behind leaves one copy.  So the history stops growing before it
 * fills either disk.  It does not shrink, because the shortage may be brief. */
static uint64_t limit_for_copies(struct node *node, uint64_t history)
{
    uint64_t *frozen = &node->retention->frozen_bytes;
    if (charge_limit_copies_free_bytes(node) >= history / 2)
        *frozen = 0;
    else if (*frozen == 0)
        *frozen = history;
    return *frozen > 0 && history - history / STEPS > *frozen ? *frozen : UINT64_MAX;
}

static void compact(struct node *node, uint64_t now_ms)
{
    uint64_t history = statemachine_history_bytes(node->sm), wanted = node->config.history_bytes;
    uint64_t limit =
        min_u64(limit_for_writes(node, history, now_ms), limit_for_copies(node, history));
    uint64_t before_ms = age_limit(node, now_ms);
    uint64_t compacted = statemachine_compacted(node->sm), revision;
    bool is_short = history > limit;
    node->retention->check_ms = now_ms + CHECK_MS;
    if (is_short)
        wanted = min_u64(wanted, limit);
    else if (history - history / STEPS <= wanted && before_ms == 0)
        return;
    enum err err = statemachine_find_compaction(node->sm, wanted, before_ms, &revision);
    node_damaged(node, err);
    if (err == OK && is_short && revision == compacted) /* the oldest revision alone is too large */
        revision =
            min_u64((compacted > 0 ? compacted : 1) + 1, statemachine_applied_revision(node->sm));
    if (err != OK || revision <= compacted)
        return;
    if (is_short && wanted < node->config.history_bytes) {
        revision = spare_last_seconds(node, revision, now_ms);
        if (revision <= compacted)
            return;
        warn_of_shortage(node, revision, now_ms);
    }
    node->retention->check_ms = UINT64_MAX;
    writes_submit_own(node, command_encode_compact(revision), now_ms + node_retry_ms(node),
                      on_compacted, node);
}

bool retention_compacted_early(const struct node *node)
{
    return node_now(node) < node->retention->early_until_ms;
}

/* ---- sweeping, on every node */

void retention_hold(struct node *node, uint64_t revision)
{
    struct retention *retention = node->retention;
    retention->held[0] = min_u64(retention->held[0], revision);
    if (revision <= retention->active || revision < node->demanded_sweep ||
        node->now_ms >= retention->active_until_ms) {
        retention->active = revision;
        retention->active_until_ms = node->now_ms + SWEEP_DELAY_MIN_MS;
    }
}

static void expire_holds(struct retention *retention, uint64_t now_ms)
{
    if (now_ms < retention->period_ms)
        return;
    retention->period_ms = now_ms + HOLD_MS;
    retention->held[1] = retention->held[0];
    retention->held[0] = UINT64_MAX;
}

/* A sweep rewrites pages all over the file, so it waits until it has enough to delete. */
static void begin_sweep_if_due(struct node *node, uint64_t now_ms)
{
    struct retention *retention = node->retention;
    const struct space_sample *space = space_last_sample(node);
    uint64_t free_bytes = excess(space->report.free_bytes, space->report.wanted_bytes);
    uint64_t unswept = statemachine_unswept_bytes(node->sm);
    bool is_worthwhile = unswept >= space->state.used_bytes / STEPS;
    if (retention->target <= statemachine_horizon(node->sm) ||
        (is_worthwhile && !retention->is_worthwhile)) {
        retention->target = statemachine_compacted(node->sm);
        retention->target_ms = now_ms;
        retention->is_worthwhile = is_worthwhile;
    }
    uint64_t waited_ms = now_ms - retention->target_ms;
    uint64_t held = min_u64(retention->held[0], retention->held[1]);
    bool cuts_off_a_read =
        now_ms < retention->active_until_ms && retention->active < node->demanded_sweep;
    retention->needs_space = free_bytes / 2 <= unswept;
    if (free_bytes <= unswept / 2) /* soon writes would be refused */
        statemachine_begin_sweep(node->sm, UINT64_MAX);
    else if (node->demanded_sweep > statemachine_horizon(node->sm) && !cuts_off_a_read)
        statemachine_begin_sweep(node->sm, node->demanded_sweep);
    else if (retention->needs_space || space_last_sample(node)->is_tight)
        statemachine_begin_sweep(node->sm, held);
    else if (waited_ms >= HOLD_MAX_MS)
        statemachine_begin_sweep(node->sm, retention->target);
    else if (waited_ms >= (is_worthwhile ? SWEEP_DELAY_MIN_MS
                                         : SWEEP_DELAY_MS * (1 + (space->state.used_bytes >> 30))))
        statemachine_begin_sweep(node->sm, min_u64(retention->target, held));
}

static bool is_sweep_urgent(const struct node *node)
{
    return statemachine_compacted(node->sm) > statemachine_horizon(node->sm) ||
           node->demanded_sweep > statemachine_swept(node->sm) || node->retention->needs_space ||
           space_last_sample(node)->is_tight;
}

/* Until it is urgent, a sweep takes short turns, and leaves the write buffer to writes during a
 * flush.  The end of the flush wakes the node. */
static void sweep(struct node *node)
{
    bool is_urgent = is_sweep_urgent(node);
    uint64_t wanted = is_urgent ? node->work : node->work / 8;
    uint64_t work = flush_limit_sweep(node, space_limit_work(node, wanted, 0));
    if (work == 0 || (!is_urgent && statemachine_sealed(node->sm)))
        return;
    node->work -= work;
    enum err err = statemachine_sweep(node->sm, &work);
    node_damaged(node, err);
    if (err == OK)
        node_wake(node);
}

void retention_run(struct node *node)
{
    uint64_t now_ms = node->now_ms;
    if (!modes_can_maintain_state(node))
        return;
    expire_holds(node->retention, now_ms);
    if (node->role == RAFT_LEADER && now_ms >= node->retention->check_ms &&
        !statemachine_is_applying(node->sm))
        compact(node, now_ms);
    if (statemachine_compacted(node->sm) > statemachine_horizon(node->sm) &&
        !statemachine_is_sweeping(node->sm))
        begin_sweep_if_due(node, now_ms);
    if (statemachine_is_sweeping(node->sm))
        sweep(node);
}
