/* wait_monitor.c - tests the condition for which a write waits, and watches for the changes that
 * can make it true.
 *
 * The monitor submits ordinary reads and watches to this node, as a client would.  So reads.c and
 * watches.c take care of limits on processor time, compactions, snapshots and replication lag. */
#include <node/requests/waiting/wait_monitor.h>

#include <auth/auth.h>
#include <base/blob.h>
#include <base/limits.h>
#include <node/requests/reads/reads.h>
#include <node/requests/watches/watches.h>
#include <statemachine/statemachine.h>
#include <wire/kv.h>

enum {
    /* The timeout for the read that tests the condition, if the node lags and must first catch up.
     * After a timeout, the write is submitted untested. */
    LAGGING_CONDITION_TIMEOUT_MS = 5000,
    /* The timeout for testing a waiting write's condition on an up-to-date node.  The test can be
     * slow if it reads many keys.  Allow it as long as a watch may wait, because a timeout is
     * costly: the write then enters the log, and every node runs the slow test when it applies the
     * write. */
    CONDITION_TIMEOUT_MS = WATCH_WAIT_MAX_MS,
};

static void change_state(struct wait_monitor *monitor, enum monitor_state state)
{
    monitor->state = state;
    monitor->on_change(monitor);
}

/* ---- watching */

/* Returns true if `change` may have made the monitor's condition true.  If the condition compares a
 * key count, also updates monitor->count, which is cheaper than counting the keys again. */
static bool note_change(struct monitor_watch *watch, const struct kv_change *change)
{
    struct wait_monitor *monitor = watch->monitor;
    if (!monitor->has_count)
        return change->deleted ? watch->range.on_delete : watch->range.on_put;
    if (change->deleted)
        monitor->count--;
    else if (change->item.version == 1)
        monitor->count++;
    /* `monitor->count` starts from the last test of the condition, and may be too low: a test of
     * "count < 3" on 100 keys stops counting once the result is certain.  After a few deletes, the
     * condition then seems true.  That is harmless, because returning true only causes a new test
     * against the real keys. */
    return wait_condition_accepts_count(&watch->range, monitor->count);
}

static bool has_relevant_change(struct monitor_watch *watch)
{
    struct kv_change change;
    for (size_t at = 0; encoded_items_next_change(&watch->op.watch.changes, &at, &change);)
        if (note_change(watch, &change))
            return true;
    return false;
}

static void submit_watch(struct monitor_watch *watch)
{
    watch->is_pending = true;
    watches_submit(watch->monitor->node, &watch->op);
}

static void on_watched(struct op *op)
{
    struct monitor_watch *watch = op->user;
    struct wait_monitor *monitor = watch->monitor;
    /* ERR_COMPACTED means that the watch has missed changes.  Any of them may have made the
     * condition true. */
    bool condition_may_hold = op->err == ERR_COMPACTED || has_relevant_change(watch);
    watch->is_pending = false;
    op_clear_result(op);
    if (monitor->state != MONITOR_WATCHING)
        return;
    monitor->err = op->err;
    if (condition_may_hold)
        change_state(monitor, MONITOR_UNKNOWN);
    else if (op->err != OK)
        change_state(monitor, MONITOR_FAILED);
    else
        submit_watch(watch);
}

static void stop_watching(struct wait_monitor *monitor)
{
    monitor->state = MONITOR_UNKNOWN;
    for (int i = 0; i < WAKE_RANGES_MAX; i++) {
        struct monitor_watch *watch = &monitor->watches[i];
        if (watch->is_pending)
            watches_cancel(monitor->node, &watch->op);
        blob_unref(watch->range.bytes);
        watch->range.bytes = NULL;
    }
}

void wait_monitor_watch(struct wait_monitor *monitor)
{
    struct wake_range ranges[WAKE_RANGES_MAX];
    uint32_t n = wait_condition_ranges(&monitor->condition, monitor->failed_op, ranges);
    monitor->state = MONITOR_WATCHING;
    for (uint32_t i = 0; i < n; i++) {
        struct monitor_watch *watch = &monitor->watches[i];
        watch->monitor = monitor;
        watch->range = ranges[i];
        /* A node that is cut off from the cluster sees no changes.  `needs_leader` fails the watch
         * after several seconds without a leader, so that the clients can try another node. */
        watch->cursor = (struct watch_cursor){ .lower = ranges[i].lower,
                                               .upper = ranges[i].upper,
                                               .next = kv_view_at(monitor->revision),
                                               .keys_only = true,
                                               .needs_leader = true };
        watch->op = (struct op){ .type = OP_WATCH,
                                 .deadline_ms = UINT64_MAX,
                                 .credential.kind = CREDENTIAL_NODE,
                                 .watch.cursor = &watch->cursor,
                                 .done = on_watched,
                                 .user = watch };
        submit_watch(watch);
    }
}

/* ---- testing */

void wait_monitor_set_not_ready(struct wait_monitor *monitor, const struct command_result *result)
{
    monitor->state = MONITOR_NOT_READY;
    monitor->revision = result->revision;
    monitor->failed_op = result->failed_op;
    monitor->has_count = result->has_failed_count;
    monitor->count = (int64_t)result->failed_count;
}

void wait_monitor_forget(struct wait_monitor *monitor)
{
    monitor->state = MONITOR_UNKNOWN;
}

static void on_tested(struct op *op)
{
    struct wait_monitor *monitor = op->user;
    if (op->err == ERR_NOT_READY)
        wait_monitor_set_not_ready(monitor, op->write.result);
    else if (atomic_load_explicit(&op->cancelled, memory_order_relaxed))
        monitor->state = MONITOR_UNKNOWN;
    else
        monitor->state = MONITOR_READY;
    op_clear(op);
    monitor->on_change(monitor);
}

void wait_monitor_test(struct wait_monitor *monitor, uint64_t min_revision, uint64_t client)
{
    struct node *node = monitor->node;
    bool lags = statemachine_revision(node->sm) < min_revision;
    uint64_t timeout_ms = lags ? LAGGING_CONDITION_TIMEOUT_MS : CONDITION_TIMEOUT_MS;
    /* If this node lags, use a linearizable read, which waits until it has caught up. */
    enum consistency consistency = lags ? CONSISTENCY_LINEARIZABLE : CONSISTENCY_STALE;
    stop_watching(monitor);
    monitor->state = MONITOR_TESTING;
    /* The test is a read-only transaction.  Every transaction is an OP_WRITE, even one that is
     * served as a read. */
    monitor->test = (struct op){ .type = OP_WRITE,
                                 .deadline_ms = node_now(node) + timeout_ms,
                                 .client = client,
                                 .credential.kind = CREDENTIAL_NODE,
                                 .read = { .consistency = consistency, .max_stale_ms = UINT64_MAX },
                                 .write.command = blob_ref(monitor->condition.query),
                                 .done = on_tested,
                                 .user = monitor };
    reads_submit(node, &monitor->test);
}

void wait_monitor_cancel_test(struct wait_monitor *monitor)
{
    atomic_store_explicit(&monitor->test.cancelled, true, memory_order_relaxed);
}

void wait_monitor_fini(struct wait_monitor *monitor)
{
    stop_watching(monitor);
    blob_unref(monitor->condition.query);
}
