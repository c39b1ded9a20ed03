/* apply_log.c - applies committed entries to the state machine and schedules its flushes.  The work
 * of one iteration is bounded, so that peers and clients are served in between. */
#include "apply_log.h"

#include "../health/space.h"
#include "../modes.h"
#include "flush_policy.h"
#include "log_writer.h"

#include <holdfast/blob.h>
#include <holdfast/err.h>
#include <holdfast/histogram.h>
#include <holdfast/log.h>
#include <holdfast/panic.h>

#include <inttypes.h>

enum {
    IDLE_FLUSH_PART = 10, /* nothing applied for a tenth of the flush interval, */
    IDLE_FLUSH_MS = 500,  /* or for this long: flush what there is */
    /* A flush rewrites some ten pages, however little has changed.  To spare the disk, small
     * flushes are limited to one per flush interval, with a burst of a few. */
    SMALL_FLUSH_BYTES = 64 * 1024,
    SMALL_FLUSH_BURST = 4,
    /* After a crash, the entries since the last flush are applied again: about a second of work. */
    REPLAY_ENTRIES_MAX = 300 * 1000,
    REPLAY_BYTES_MAX = 256 * 1024 * 1024,
    PREFETCH_ENTRIES_MAX = 1024, /* ahead of the applied one */
    PREFETCH_PAGES_MAX = 256,    /* on their way; clients' reads queue behind them */
};

struct applying {
    apply_fn *fn;
    bool is_behind;        /* the last iteration ran out of work */
    uint64_t applied_ms;   /* when something was last applied */
    uint64_t unsaved_ms;   /* since when applied state waits for the state store */
    uint64_t refilled_ms;  /* when a full burst of small flushes is allowed again */
    struct state_job *job; /* sealed, waits for the log to be durable up to job_applied */
    raft_index job_applied;
    bool submitted;
    uint64_t submitted_us;
    raft_index prefetched; /* the last entry whose keys were looked up ahead */
    uint64_t replay_bytes; /* of entries applied since the last job was sealed */
};

static void publish_auth(struct node *node)
{
    bool enabled = statemachine_auth_enabled(node->sm);
    if (node->auth_enabled == enabled)
        return;
    node->auth_enabled = enabled;
    log_info("the cluster's auth setting applies", "enabled=%s", enabled ? "yes" : "no");
}

void apply_start(struct node *node)
{
    publish_auth(node);
    node->apply_waits = false;
    if (node->applying == NULL)
        node->applying = memory_new(sizeof *node->applying);
    *node->applying =
        (struct applying){ .unsaved_ms = node_now(node), .applied_ms = node_now(node) };
}

static bool apply_one(void *arg, raft_index index, struct slice bytes)
{
    struct node *node = arg;
    struct applying *applying = node->applying;
    if (index > node->commit || node->work == 0)
        return false;
    uint64_t storable = space_limit_work(node, node->work, bytes.size);
    uint64_t granted = flush_limit_work(node, storable);
    uint64_t work = granted;
    node->apply_waits = storable == 0;
    if (granted == 0)
        return false;
    bool done;
    struct record record = record_parse(index, bytes);
    struct command_result result = { 0 };
    enum err err = statemachine_apply_part(node->sm, &record, &work, &result, &done);
    uint64_t spent = granted - work;
    node->work = log_writer_should_yield(node, index) ? 0 : node->work - spent;
    if (err == ERR_FOREIGN) /* it was checked before it was stored, and the next start checks it */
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
        applying->fn(node, &record, &result);
    } else {
        node_wake(node);
    }
    return done;
}

bool apply_run(struct node *node, apply_fn *fn)
{
    struct applying *applying = node->applying;
    raft_index applied = statemachine_applied(node->sm);
    raft_index readable = statemachine_readable(node->sm);
    if (applied >= node->commit || !modes_can_apply(node))
        return false;
    if (!applying->is_behind && !statemachine_is_applying(node->sm))
        node->committed_us = node_now_us(node);
    bool was_flushed = !statemachine_unsaved(node->sm);
    uint64_t work_before = node->work;
    applying->fn = fn;
    log_writer_read(node, applied + 1, apply_one, node);
    applying->is_behind = node->work == 0;
    if (applying->is_behind)
        node_wake(node);
    if (node->work == work_before)
        return false;
    applying->applied_ms = node_now(node);
    if (was_flushed)
        applying->unsaved_ms = applying->applied_ms;
    return statemachine_applied(node->sm) > applied || statemachine_readable(node->sm) > readable;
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

/* ---- flushing */

static bool is_flush_demanded(const struct node *node)
{
    return statemachine_swept(node->sm) >= node->demanded_sweep &&
           !node_has_flushed(node, node->demanded_index, node->demanded_sweep);
}

static bool is_flush_small(const struct node *node)
{
    struct buffer_usage open, sealed;
    statemachine_buffer_usage(node->sm, &open, &sealed);
    return open.bytes < SMALL_FLUSH_BYTES;
}

/* When the node has been idle for long enough to flush early. */
static uint64_t idle_deadline(const struct node *node)
{
    const struct applying *applying = node->applying;
    if (statemachine_is_sweeping(node->sm))
        return UINT64_MAX;
    uint64_t interval_ms = node->config.flush_ms;
    uint64_t idle_ms = applying->applied_ms + min_u64(interval_ms / IDLE_FLUSH_PART, IDLE_FLUSH_MS);
    if (!is_flush_small(node))
        return idle_ms;
    uint64_t burst_ms = (SMALL_FLUSH_BURST - 1) * interval_ms;
    uint64_t allowed_ms = excess(applying->refilled_ms, burst_ms);
    return max_u64(idle_ms, allowed_ms);
}

static bool is_replay_too_long(const struct node *node)
{
    uint64_t entries = statemachine_applied(node->sm) - statemachine_durable(node->sm);
    return entries >= REPLAY_ENTRIES_MAX || node->applying->replay_bytes >= REPLAY_BYTES_MAX;
}

uint64_t apply_deadline(const struct node *node)
{
    const struct applying *applying = node->applying;
    if (applying->job != NULL || !modes_can_flush(node) || !statemachine_unsaved(node->sm))
        return UINT64_MAX; /* nothing to flush, or it waits for the log's writer, which wakes the
                              node */
    /* Without the first flush a node that joined does not know its cluster after a restart. */
    bool is_first = statemachine_durable(node->sm) == 0;
    if (is_first || node->modes.stopping || flush_is_due(node) || statemachine_urgent(node->sm) ||
        is_flush_demanded(node) || space_wants_flush(node) || is_replay_too_long(node))
        return 0;
    return min_u64(idle_deadline(node), applying->unsaved_ms + node->config.flush_ms);
}

/* The state never gets ahead of the local log: a leader may apply what is durable on a majority
 * without it, and must not find its state newer than its log after a crash. */
void apply_flush(struct node *node)
{
    struct applying *applying = node->applying;
    if (applying->job == NULL && node_now(node) >= apply_deadline(node)) {
        if (is_flush_small(node) && node_now(node) >= idle_deadline(node))
            applying->refilled_ms =
                max_u64(applying->refilled_ms, node_now(node)) + node->config.flush_ms;
        /* Set before each batch, because a snapshot brings the value of its sender. */
        statemachine_set_protections(node->sm, node->config.protections);
        applying->job = statemachine_seal(node->sm, &applying->job_applied);
        applying->replay_bytes = 0;
    }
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
    applying->unsaved_ms = node_now(node); /* what was applied meanwhile */
    node->stats.flushes++;
    histogram_add(&node->stats.flush_us, node_now_us(node) - applying->submitted_us);
    node_wake(node); /* writes that waited for space in the write buffer */
}

bool apply_is_flushing(const struct node *node)
{
    return node->applying->submitted;
}
