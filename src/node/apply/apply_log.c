/* apply_log.c - applies committed entries to the state machine, and decides when to flush the
 * changes from memory to the state's file.
 *
 * Each iteration of the event loop does only a limited amount of applying, possibly part of one
 * entry, so that peers and clients are served in between.  A flush is never needed for durability,
 * because the log has the entries.  To save disk writes, a flush is therefore delayed until one of
 * these holds:
 *   - --flush-interval has passed,
 *   - the node is idle,
 *   - memory or disk space runs short, or
 *   - a restart would have too many entries to replay. */
#include <node/apply/apply_log.h>

#include <base/arithmetic.h>
#include <base/err.h>
#include <base/histogram.h>
#include <base/log.h>
#include <base/panic.h>
#include <base/slice.h>
#include <node/apply/flush_policy.h>
#include <node/log/log_writer.h>
#include <node/replication/lease_clock.h>
#include <node/shared/modes.h>
#include <node/space/space.h>
#include <statemachine/statemachine_auth.h>
#include <statemachine/statemachine_reads.h>

#include <inttypes.h>

enum {
    /* An idle node flushes its applied changes to disk early, without waiting for the flush
     * interval to end.  The node counts as idle once it has applied nothing for the flush interval
     * divided by IDLE_FLUSH_DIVISOR, or for IDLE_FLUSH_MS if that is shorter. */
    IDLE_FLUSH_DIVISOR = 10,
    IDLE_FLUSH_MS = 500,
    /* A flush with less than SMALL_FLUSH_BYTES of changes counts as small, but still rewrites about
     * ten LMDB pages.  To spare the disk, a token bucket limits the small flushes that a node makes
     * because it is idle.  The bucket holds SMALL_FLUSH_BURST tokens, and gains one per flush
     * interval. */
    SMALL_FLUSH_BYTES = 64 * 1024,
    SMALL_FLUSH_BURST = 4,
    /* After a crash, all entries since the last flush are applied again. These limits force a flush
     * before that would take more than about a second. */
    REPLAY_ENTRIES_MAX = 300 * 1000,
    REPLAY_BYTES_MAX = 256 * 1024 * 1024,
    /* The node prefetches the state's pages that upcoming log entries will need.  It looks at most
     * this many entries past the last applied entry. */
    PREFETCH_ENTRIES_MAX = 1024,
    /* At most this many page reads for prefetching may be pending.  Otherwise the page reads for
     * client requests would wait too long behind them. */
    PREFETCH_PAGES_MAX = 256,
};

struct applying {
    apply_fn *fn;
    /* The index up to which the changes must be flushed, and the revision that the sweep must
     * reach, without delay.  A snapshot, a backup or a defragmentation is waiting for them. */
    raft_index demanded_index;
    uint64_t demanded_sweep;
    /* True if the last iteration of the event loop used up its time budget for applying entries. */
    bool is_behind;
    uint64_t last_applied_ms;
    /* The time from which --flush-interval counts.  The timer restarts when a flush ends.  It also
     * restarts when a change is applied while no other change is waiting for a flush. */
    uint64_t flush_timer_start_ms;
    /* The token bucket for small flushes (SMALL_FLUSH_BURST).  Instead of a token count, this field
     * stores the time at which the bucket will be full again. */
    uint64_t small_flush_bucket_full_ms;
    /* The flush in progress, or NULL.  It contains the changes of the entries up to `job_applied`.
     * The job is passed to the writer thread only once the local log has those entries on disk, and
     * `submitted` is then set. */
    struct state_job *job;
    raft_index job_applied;
    bool submitted;
    uint64_t submitted_us;
    /* The index of the last log entry for which we have prefetched the state pages that applying it
     * will need. */
    raft_index prefetched;
    /* The total size of the entries applied since the state's last flush began.  After a crash,
     * they would have to be applied again. */
    uint64_t replay_bytes;
};

/* The HTTP threads must not access the state machine.  So copy its auth setting to
 * `node->auth_enabled`, an atomic_bool that they may read. */
static void publish_auth(struct node *node)
{
    bool enabled = statemachine_auth_enabled(node->sm);
    if (node->auth_enabled == enabled)
        return;
    node->auth_enabled = enabled;
    log_info("the cluster's auth setting applies", "enabled=%s", enabled ? "yes" : "no");
}

/* Gives the host the identities' rate limits, which the HTTP threads enforce. */
static void publish_identities(struct node *node)
{
    if (node->host.identity_changed == NULL)
        return;
    node->host.forget_identities(node->host.arg);
    statemachine_observe_identities(node->sm, node->host.identity_changed, node->host.arg);
}

void apply_start(struct node *node)
{
    publish_auth(node);
    node->apply_lacks_space = false;
    if (node->applying == NULL)
        node->applying = node_alloc(node, sizeof *node->applying);
    publish_identities(node);
    /* The demands outlast the installation of a snapshot. */
    *node->applying = (struct applying){ .demanded_index = node->applying->demanded_index,
                                         .demanded_sweep = node->applying->demanded_sweep,
                                         .flush_timer_start_ms = node_now(node),
                                         .last_applied_ms = node_now(node) };
}

void apply_demand_flush(struct node *node, raft_index index, uint64_t revision)
{
    struct applying *applying = node->applying;
    applying->demanded_index = max_u64(applying->demanded_index, index);
    applying->demanded_sweep = max_u64(applying->demanded_sweep, revision);
    node_wake(node);
}

uint64_t apply_demanded_sweep(const struct node *node)
{
    return node->applying->demanded_sweep;
}

/* Applies as much of one entry as time, disk space and memory allow. Returns true if the entry is
 * finished, so that the next one may follow. */
static bool apply_one(void *arg, raft_index index, struct slice bytes)
{
    struct node *node = arg;
    struct applying *applying = node->applying;
    if (index > node->commit || node->work == 0)
        return false;
    uint64_t storable = space_limit_work(node, node->work, bytes.size);
    uint64_t granted = flush_limit_work(node, storable);
    uint64_t work = granted;
    node->apply_lacks_space = storable == 0;
    if (granted == 0)
        return false;
    bool done;
    struct record record = record_parse(index, bytes);
    struct command_result result = { 0 };
    enum err err = statemachine_apply_part(node->sm, &record, &work, &result, &done);
    uint64_t spent = granted - work;
    node->entry_work += spent;
    node->work = log_writer_should_yield(node, index) ? 0 : node->work - spent;
    /* ERR_FOREIGN means that this release of Holdfast does not understand the entry.  But entries
     * are checked before they are stored, and again at each start.  So the log must have been
     * damaged since then. */
    if (err == ERR_FOREIGN)
        panic(EXIT_STATUS_CORRUPT,
              "log entry %" PRIu64 " has %s; stopping and leaving the data untouched", index,
              record_unknown_part(&record));
    if (err != OK)
        panic(err == ERR_IO ? EXIT_STATUS_IO : EXIT_STATUS_CORRUPT,
              "the state cannot be read: %s; stopping and leaving the data untouched",
              err_text(err));
    if (done) {
        publish_auth(node);
        node->stats.applied_entries++;
        applying->replay_bytes += bytes.size;
        lease_clock_on_applied(node, &record);
        applying->fn(node, &record, &result);
        node->entry_work = 0;
    } else {
        node_wake(node);
    }
    return done;
}

bool apply_run(struct node *node, apply_fn *fn)
{
    struct applying *applying = node->applying;
    raft_index applied = statemachine_applied(node->sm);
    raft_index readable = statemachine_readable_index(node->sm);
    if (applied >= node->commit || !modes_can_apply(node))
        return false;
    if (!applying->is_behind && !statemachine_is_applying(node->sm))
        node->committed_us = node_now_us(node);
    bool was_flushed = !statemachine_has_unflushed(node->sm);
    uint64_t work_before = node->work;
    applying->fn = fn;
    log_writer_read(node, applied + 1, apply_one, node);
    applying->is_behind = node->work == 0;
    if (applying->is_behind)
        node_wake(node);
    if (node->work == work_before)
        return false;
    applying->last_applied_ms = node_now(node);
    if (was_flushed)
        applying->flush_timer_start_ms = applying->last_applied_ms;
    return statemachine_applied(node->sm) > applied ||
           statemachine_readable_index(node->sm) > readable;
}

static bool may_prefetch(const struct node *node, raft_index index)
{
    return node->work > 0 && index <= statemachine_applied(node->sm) + PREFETCH_ENTRIES_MAX &&
           node->state->pages_requested - node->state->pages_fetched < PREFETCH_PAGES_MAX;
}

static bool prefetch_one(void *arg, raft_index index, struct slice bytes)
{
    struct node *node = arg;
    struct record record = record_parse(index, bytes);
    statemachine_prefetch(node->sm, &record, &node->work);
    node->applying->prefetched = index;
    return may_prefetch(node, index + 1) && !log_writer_should_yield(node, index);
}

void apply_prefetch(struct node *node)
{
    if (!node->state->exceeds_memory || !modes_can_apply(node))
        return;
    raft_index next = max_u64(node->applying->prefetched, statemachine_applied(node->sm)) + 1;
    if (next >= raft_first_index(node->raft) && next <= raft_last_index(node->raft) &&
        may_prefetch(node, next))
        log_writer_read(node, next, prefetch_one, node);
}

/* ---- flushing the write buffer to the state's file */

static bool is_flush_demanded(const struct node *node)
{
    return statemachine_swept(node->sm) >= node->applying->demanded_sweep &&
           !apply_has_flushed(node, node->applying->demanded_index, node->applying->demanded_sweep);
}

static bool is_flush_small(const struct node *node)
{
    struct buffer_usage open, sealed;
    statemachine_buffer_usage(node->sm, &open, &sealed);
    return open.bytes < SMALL_FLUSH_BYTES;
}

/* Returns the time at which an idle node should flush its write buffer.  Small flushes are
 * rate-limited, so they may be due later.  A node that is sweeping is not idle. */
static uint64_t idle_deadline(const struct node *node)
{
    const struct applying *applying = node->applying;
    if (statemachine_is_sweeping(node->sm))
        return UINT64_MAX;
    uint64_t interval_ms = node->config.flush_ms;
    uint64_t idle_ms =
        applying->last_applied_ms + min_u64(interval_ms / IDLE_FLUSH_DIVISOR, IDLE_FLUSH_MS);
    if (!is_flush_small(node))
        return idle_ms;
    uint64_t burst_ms = (SMALL_FLUSH_BURST - 1) * interval_ms;
    uint64_t allowed_ms = saturating_sub(applying->small_flush_bucket_full_ms, burst_ms);
    return max_u64(idle_ms, allowed_ms);
}

static bool is_replay_too_long(const struct node *node)
{
    uint64_t entries = statemachine_applied(node->sm) - statemachine_durable_index(node->sm);
    return entries >= REPLAY_ENTRIES_MAX || node->applying->replay_bytes >= REPLAY_BYTES_MAX;
}

uint64_t apply_deadline(const struct node *node)
{
    const struct applying *applying = node->applying;
    /* A flush has already begun.  It needs no timer, because the writer threads wake the node. */
    if (applying->job != NULL)
        return UINT64_MAX;
    if (!modes_can_flush(node) || !statemachine_has_unflushed(node->sm))
        return UINT64_MAX;
    /* Do the state's first flush at once.  At startup, a node reads the cluster's configuration
     * from the state's file.  A newly joined node that restarted before its first flush would find
     * no configuration there. */
    bool is_first = statemachine_durable_index(node->sm) == 0;
    if (is_first || node->modes.stopping || flush_is_due(node) ||
        statemachine_needs_flush_now(node->sm) || is_flush_demanded(node) ||
        space_wants_flush(node) || is_replay_too_long(node))
        return 0;
    return min_u64(idle_deadline(node), applying->flush_timer_start_ms + node->config.flush_ms);
}

void apply_flush(struct node *node)
{
    struct applying *applying = node->applying;
    if (applying->job == NULL && node_now(node) >= apply_deadline(node)) {
        if (is_flush_small(node) && node_now(node) >= idle_deadline(node))
            applying->small_flush_bucket_full_ms =
                max_u64(applying->small_flush_bucket_full_ms, node_now(node)) +
                node->config.flush_ms;
        /* Save this node's `protections` (whether it uses auth and peer TLS) with every flush.  An
         * installed snapshot may have overwritten them with those of the snapshot's sender. */
        statemachine_set_protections(node->sm, node->config.protections);
        applying->job = statemachine_seal(node->sm, &applying->job_applied);
        applying->replay_bytes = 0;
    }
    /* The state's file must never get ahead of the local log, so a flush waits until all of its
     * entries are in the log on disk.  A leader can apply an entry that is not on its own disk yet,
     * because the followers alone can form a majority.  If the leader flushed that entry's changes
     * and then crashed, its state would be newer than its log. */
    bool ahead = applying->job_applied > node->durable;
    if (applying->job == NULL || applying->submitted || ahead || !modes_can_flush(node))
        return;
    applying->submitted = true;
    applying->submitted_us = node_now_us(node);
    node->state->ops->submit(node->state, applying->job);
}

void apply_flushed(struct node *node, struct state_job *job)
{
    struct applying *applying = node->applying;
    ASSERT(job == applying->job && applying->submitted);
    statemachine_flushed(node->sm, job);
    applying->job = NULL;
    applying->submitted = false;
    /* For changes that were applied during this flush, --flush-interval counts from now. */
    applying->flush_timer_start_ms = node_now(node);
    node->stats.flushes++;
    histogram_add(&node->stats.flush_us, node_now_us(node) - applying->submitted_us);
    /* The flush has freed space in the write buffer, so stalled writes can continue. */
    node_wake(node);
}

bool apply_is_flushing(const struct node *node)
{
    return node->applying->submitted;
}
