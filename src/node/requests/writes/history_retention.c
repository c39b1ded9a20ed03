/* history_retention.c - limits the history of old versions of keys.  That takes two steps:
 *
 *   - A *compaction* is a log entry, proposed by the leader.  It declares that revisions before a
 *     given one can no longer be read, but deletes nothing.
 *   - A *sweep* deletes the compacted versions from one node's state.  Each node schedules its
 *     own sweeps, so that its reads in progress can finish first.
 *
 * Normally the history keeps its configured size and age.  The leader compacts earlier if a
 * majority has no disk space for a write.  If only a minority lacks space, the history is kept, and
 * those members fall behind. */

#include <node/requests/writes/history_retention.h>

#include <base/arithmetic.h>
#include <base/err.h>
#include <base/log.h>
#include <node/apply/apply_log.h>
#include <node/apply/flush_policy.h>
#include <node/op.h>
#include <node/replication/cluster_clock.h>
#include <node/requests/writes/charge_limit.h>
#include <node/requests/writes/writes.h>
#include <node/shared/modes.h>
#include <node/shared/timeouts.h>
#include <node/space/space.h>
#include <node/space/space_sample.h>
#include <raft/raft.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_compaction.h>
#include <wire/command/command.h>

#include <inttypes.h>

enum {
    /* Each of the two steps normally waits for enough work:
     *   - Compaction: the leader declares the versions obsolete, once at least 1/BATCH_DIVISOR of
     *     the history is beyond the configured size.
     *   - Deletion: each node deletes the obsolete versions, once they make up 1/BATCH_DIVISOR of
     *     the data in its state file. */
    BATCH_DIVISOR = 8,
    CHECK_MS = 20,
    /* If writes still lack disk space CUT_INTERVAL_MS after a compaction, the leader compacts
     * again.  Each new attempt drops CUT_GROWTH times as many bytes of history as the previous
     * one. */
    CUT_GROWTH = 4,
    CUT_INTERVAL_MS = 8 * CHECK_MS,
    /* When disk space runs short, the first compaction keeps all revisions that are younger than
     * this. */
    KEEP_RECENT_MS = 5000,
    /* When disk space runs short, the leader first compacts only the revisions that are older than
     * KEEP_RECENT_MS.  It then waits this long for the nodes to free that space.  If space is still
     * short, the leader may compact the younger revisions too. */
    KEEP_RECENT_WAIT_MS = KEEP_RECENT_MS / 16,
    /* A sweep that is not urgent gets only 1/RELAXED_SWEEP_DIVISOR of the available processor
     * time. */
    RELAXED_SWEEP_DIVISOR = 8,
    WARN_MS = 60 * 1000,
    /* After a lack of disk space has forced a compaction, the node's status mentions that
     * compaction for this long. */
    REPORT_EARLY_COMPACTION_MS = 10 * 60 * 1000,
    /* After a compaction, a node waits at least this long before it deletes the compacted versions.
     * During the wait, running reads can call retention_hold to keep the versions that they
     * need. */
    SWEEP_DELAY_MIN_MS = 1000,
    /* If a compaction has left only a few old versions of keys to delete, the node delays the
     * deletion, so that one pass over the state file deletes more.  The delay is SWEEP_DELAY_MS,
     * plus as much again for each whole GiB of state. */
    SWEEP_DELAY_MS = 5000,
    /* A read calls retention_hold to keep a revision's data from being deleted after compaction.
     * Each call protects the revision for at least HOLD_MS, and at most twice that long. */
    HOLD_MS = 30 * 1000,
    /* Reads cannot postpone the deletion of compacted versions for longer than this. */
    HOLD_MAX_MS = 5 * 60 * 1000,
};

struct retention {
    /* The earliest times for the next check of the history's size, the next check of its age, and
     * the next warning that a lack of disk space has forced a compaction. */
    uint64_t check_ms, age_check_ms, warn_ms;
    /* Until this time, the node's status shows that the history was compacted for lack of disk
     * space. */
    uint64_t report_shortage_until_ms;
    /* A leader that is short of disk space first tries a compaction that spares the last
     * KEEP_RECENT_MS of history.  This is the time of the latest such attempt.  keep_recent_history
     * uses it to decide when to compact the recent history too. */
    uint64_t spared_recent_at_ms;
    /* How many bytes of history the leader last decided to drop for lack of disk space, and when.
     * `cut_bytes` is 0 while space is not short. */
    uint64_t cut_bytes, cut_ms;
    uint64_t limit_bytes; /* The size that the history should have after dropping `cut_bytes`. */
    /* A temporary cap on the history's size, or 0 for none.  It applies while a disk is filling up
     * in a cluster of two data nodes and a witness. */
    uint64_t witness_cluster_cap_bytes;
    /* The oldest revision that reads in progress still need (see retention_hold).  Time is divided
     * into periods of HOLD_MS: oldest_held[0] is for the current period, and oldest_held[1] for the
     * previous one.  UINT64_MAX means that no read needed a revision. */
    uint64_t oldest_held[2];
    uint64_t period_ms; /* The time at which the current period ends. */
    /* The oldest revision that a read has used within about the last second, and the time at which
     * this value expires.  Backups and defragmentations demand that compacted versions be deleted
     * from disk without delay.  Such a deletion ignores the longer-lasting `oldest_held`, and waits
     * only if it would remove `in_use_revision`. */
    uint64_t in_use_revision, in_use_until_ms;
    /* The node plans to delete the old versions up to the revision `target`. It made that plan at
     * `target_ms`. */
    uint64_t target, target_ms;
    /* True if deleting up to `target` frees at least 1/BATCH_DIVISOR of the state. */
    bool is_worthwhile;
    /* True if disk space was short when the current deletion of old versions began. */
    bool needs_space;
};

void retention_start(struct node *node)
{
    node->retention = node_alloc(node, sizeof *node->retention);
    node->retention->oldest_held[0] = node->retention->oldest_held[1] = UINT64_MAX;
}

/* ---- the leader proposes compactions */

static void on_compacted(struct op *op)
{
    struct node *node = op->user;
    node->retention->check_ms = node_now(node) + CHECK_MS;
    internal_op_done(op);
}

static void warn_of_shortage(struct node *node, uint64_t revision, uint64_t now_ms)
{
    node->retention->report_shortage_until_ms = now_ms + REPORT_EARLY_COMPACTION_MS;
    if (now_ms < node->retention->warn_ms)
        return;
    node->retention->warn_ms = now_ms + WARN_MS;
    log_recurring(LOG_LEVEL_WARN, "the cluster is short of space, compacting the history early",
                  "revision=%" PRIu64 " history=%" PRIu64 " see=\"holdfast doctor\"", revision,
                  statemachine_history_bytes(node->sm));
}

/* Returns a cutoff on the cluster's clock: revisions made before it are too old to keep
 * (`config.history_age_ms`).  Returns 0 if there is no age limit, or if the next check of the age
 * is not due yet. */
static uint64_t age_limit(struct node *node, uint64_t now_ms)
{
    uint64_t age_ms = node->config.history_age_ms;
    if (age_ms == 0 || now_ms < node->retention->age_check_ms)
        return 0;
    node->retention->age_check_ms = now_ms + min_u64(age_ms / BATCH_DIVISOR, HOLD_MAX_MS);
    return saturating_sub(cluster_clock_applied(node), age_ms);
}

/* Call when a lack of disk space makes the leader want to compact up to `revision`.  Returns the
 * revision up to which it should really compact.  Watches and paginated list requests still need
 * the last KEEP_RECENT_MS of history, so compact that part only if dropping the older history is
 * not enough. */
static uint64_t keep_recent_history(struct node *node, uint64_t revision, uint64_t now_ms)
{
    struct retention *retention = node->retention;
    uint64_t before_ms = saturating_sub(cluster_clock_applied(node), KEEP_RECENT_MS);
    uint64_t recent_start_revision = 0;
    /* `spared_recent_at_ms` is when a compaction for lack of space last spared the recent history.
     * If that was at least KEEP_RECENT_MS ago, the spared history has become old.  So start over,
     * as if this were the first attempt to free space. */
    bool is_first_attempt = now_ms >= retention->spared_recent_at_ms + KEEP_RECENT_MS;
    bool has_waited_for_space = now_ms >= retention->spared_recent_at_ms + KEEP_RECENT_WAIT_MS;
    /* If disk space is still short although the nodes have had time to free the older history,
     * compact the recent history too. */
    if (!is_first_attempt && has_waited_for_space)
        return revision;
    enum err err =
        statemachine_find_compaction(node->sm, UINT64_MAX, before_ms, &recent_start_revision);
    node_damaged(node, err);
    /* If only recent history is left, compacting it is the only way to free space. */
    if (is_first_attempt && recent_start_revision <= statemachine_compacted(node->sm))
        return revision;
    if (is_first_attempt && recent_start_revision < revision)
        retention->spared_recent_at_ms = now_ms;
    return min_u64(recent_start_revision, revision);
}

/* Returns the size in bytes to which the history must shrink so that a waiting write finds disk
 * space.  Returns UINT64_MAX if space is not short.
 *
 * The leader cannot predict how much disk space a compaction will free.  So while space stays
 * short, it lowers the result every CUT_INTERVAL_MS: first by at least 1/8 of the history, then by
 * at least 1/2, and then to 0.  That last step comes before the waiting write times out. */
static uint64_t limit_for_writes(struct node *node, uint64_t history, uint64_t now_ms)
{
    struct retention *retention = node->retention;
    uint64_t lacking = charge_limit_lacking_bytes(node);
    if (lacking == 0) {
        retention->cut_bytes = 0;
        return UINT64_MAX;
    }
    if (retention->cut_bytes == 0 || now_ms >= retention->cut_ms + CUT_INTERVAL_MS) {
        uint64_t last_cut =
            min_u64(retention->cut_bytes, INT64_MAX / BATCH_DIVISOR); /* Avoids overflow. */
        uint64_t larger = last_cut * CUT_GROWTH;
        retention->cut_bytes = max_u64(larger, max_u64(lacking, history / BATCH_DIVISOR));
        retention->cut_ms = now_ms;
        retention->limit_bytes = saturating_sub(history, retention->cut_bytes);
    }
    return retention->limit_bytes;
}

/* Keeps the history from filling either data node's disk, in a cluster of two data nodes and a
 * witness.  If one data node's disk were full, the other data node would commit writes with just
 * the witness, and so would hold their only copy.
 *
 * `history` is the history's current size in bytes.  Returns the size to compact it to, or
 * UINT64_MAX if no compaction is needed. */
static uint64_t limit_for_witness_cluster(struct node *node, uint64_t history)
{
    uint64_t *cap = &node->retention->witness_cluster_cap_bytes;
    uint64_t least_free_bytes = charge_limit_copies_free_bytes(node);
    bool is_short_of_space = least_free_bytes < history / 2;
    /* While a data node is short of space, cap the history at the size that it had when the
     * shortage began.  Do not shrink it further, because the shortage may be brief. */
    if (!is_short_of_space)
        *cap = 0;
    else if (*cap == 0)
        *cap = history;
    bool has_grown_by_a_batch = history - history / BATCH_DIVISOR > *cap;
    return *cap > 0 && has_grown_by_a_batch ? *cap : UINT64_MAX;
}

static void compact(struct node *node, uint64_t now_ms)
{
    uint64_t history = statemachine_history_bytes(node->sm);
    uint64_t wanted = node->config.history_bytes;
    uint64_t limit =
        min_u64(limit_for_writes(node, history, now_ms), limit_for_witness_cluster(node, history));
    uint64_t before_ms = age_limit(node, now_ms);
    uint64_t compacted = statemachine_compacted(node->sm), revision;
    bool is_short = history > limit;
    node->retention->check_ms = now_ms + CHECK_MS;
    if (is_short)
        wanted = min_u64(wanted, limit);
    else if (history - history / BATCH_DIVISOR <= wanted && before_ms == 0)
        return;
    enum err err = statemachine_find_compaction(node->sm, wanted, before_ms, &revision);
    node_damaged(node, err);
    /* `revision == compacted` means that the search found nothing to drop: dropping even the oldest
     * revision would leave fewer than `wanted` bytes of history.  If disk space is short, drop the
     * oldest revision anyway. */
    if (err == OK && is_short && revision == compacted) {
        uint64_t oldest = max_u64(compacted, 1);
        revision = min_u64(oldest + 1, statemachine_applied_revision(node->sm));
    }
    if (err != OK || revision <= compacted)
        return;
    if (is_short && wanted < node->config.history_bytes) {
        revision = keep_recent_history(node, revision, now_ms);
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
    return node_now(node) < node->retention->report_shortage_until_ms;
}

/* ---- every node sweeps its own state */

void retention_hold(struct node *node, uint64_t revision)
{
    struct retention *retention = node->retention;
    retention->oldest_held[0] = min_u64(retention->oldest_held[0], revision);
    if (revision <= retention->in_use_revision || revision < apply_demanded_sweep(node) ||
        node->now_ms >= retention->in_use_until_ms) {
        retention->in_use_revision = revision;
        retention->in_use_until_ms = node->now_ms + SWEEP_DELAY_MIN_MS;
    }
}

static void expire_holds(struct retention *retention, uint64_t now_ms)
{
    if (now_ms < retention->period_ms)
        return;
    retention->period_ms = now_ms + HOLD_MS;
    retention->oldest_held[1] = retention->oldest_held[0];
    retention->oldest_held[0] = UINT64_MAX;
}

/* Decides whether to begin a sweep.  A sweep rewrites pages all over the file, so it normally waits
 * until there is enough to delete.  It also waits for reads that still use old revisions.  The less
 * disk space is free, the sooner the sweep begins. */
static void begin_sweep_if_due(struct node *node, uint64_t now_ms)
{
    struct retention *retention = node->retention;
    const struct space_sample *space = space_last_sample(node);
    uint64_t free_bytes = saturating_sub(space->report.free_bytes, space->report.wanted_bytes);
    uint64_t unswept = statemachine_unswept_bytes(node->sm);
    bool is_worthwhile = unswept >= space->state.used_bytes / BATCH_DIVISOR;
    if (retention->target <= statemachine_horizon(node->sm) ||
        (is_worthwhile && !retention->is_worthwhile)) {
        retention->target = statemachine_compacted(node->sm);
        retention->target_ms = now_ms;
        retention->is_worthwhile = is_worthwhile;
    }
    uint64_t waited_ms = now_ms - retention->target_ms;
    uint64_t oldest_held = min_u64(retention->oldest_held[0], retention->oldest_held[1]);
    bool cuts_off_a_read = now_ms < retention->in_use_until_ms &&
                           retention->in_use_revision < apply_demanded_sweep(node);
    uint64_t state_gib = 1 + (space->state.used_bytes >> 30);
    uint64_t delay_ms = is_worthwhile ? SWEEP_DELAY_MIN_MS : SWEEP_DELAY_MS * state_gib;
    retention->needs_space = free_bytes / 2 <= unswept;
    bool is_nearly_full = free_bytes <= unswept / 2;
    /* A nearly full disk will soon refuse writes.  So delete every compacted version now, even if a
     * running read still needs it. */
    if (is_nearly_full)
        statemachine_begin_sweep(node->sm, UINT64_MAX);
    else if (apply_demanded_sweep(node) > statemachine_horizon(node->sm) && !cuts_off_a_read)
        statemachine_begin_sweep(node->sm, apply_demanded_sweep(node));
    else if (retention->needs_space || space_last_sample(node)->is_tight)
        statemachine_begin_sweep(node->sm, oldest_held);
    else if (waited_ms >= HOLD_MAX_MS)
        statemachine_begin_sweep(node->sm, retention->target);
    else if (waited_ms >= delay_ms)
        statemachine_begin_sweep(node->sm, min_u64(retention->target, oldest_held));
}

static bool is_sweep_urgent(const struct node *node)
{
    return statemachine_compacted(node->sm) > statemachine_horizon(node->sm) ||
           apply_demanded_sweep(node) > statemachine_swept(node->sm) ||
           node->retention->needs_space || space_last_sample(node)->is_tight;
}

/* Continues to delete the old key versions that compaction has made obsolete.  Uses at most the
 * processor time that is left in this iteration of the event loop (node->work).
 *
 * A deletion that is not urgent gets only a small part of that time.  Such a deletion also pauses
 * while the write buffer is being flushed, to leave the remaining buffer space to client writes.
 * The end of the flush wakes the node again. */
static void sweep(struct node *node)
{
    bool is_urgent = is_sweep_urgent(node);
    uint64_t wanted = is_urgent ? node->work : node->work / RELAXED_SWEEP_DIVISOR;
    uint64_t work = flush_limit_sweep(node, space_limit_work(node, wanted, 0));
    if (work == 0 || (!is_urgent && statemachine_is_flushing(node->sm)))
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
