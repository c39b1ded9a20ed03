/* watches.c - delivers changes to watches.
 *
 * A watch request is answered once.  To get later changes, the API handler submits a new request.
 *
 * All waiting watches on the same range of keys form a *topic*.  An index finds the topics whose
 * range contains a changed key.  So a change costs one lookup, however many watches there are.
 *
 * When a key in its range changes, a topic moves from the index to a queue, so that later lookups
 * skip it.  Each of its watches then reads its changes (watch_reads.h), and completes.  The topic
 * is freed when its last watch has left.
 *
 * A watch that starts in the past searches the history first.  Teams take turns at that, and it has
 * its own part of the node's time, which the busiest topics cannot take. */

#include <node/requests/watches/watches.h>

#include <auth/auth.h>
#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <node/change_page.h>
#include <node/fair_queue.h>
#include <node/op_list.h>
#include <node/requests/access.h>
#include <node/requests/parking.h>
#include <node/requests/watches/range_index.h>
#include <node/requests/watches/watch_reads.h>
#include <node/requests/writes/history_retention.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_auth.h>
#include <statemachine/statemachine_compaction.h>
#include <statemachine/statemachine_import.h>
#include <statemachine/statemachine_reads.h>
#include <wire/kv.h>

#include <stdlib.h>

enum {
    /* The processor time that a new or newly woken watch may spend on searching the history.  A
     * longer search continues later, so that it does not hold up other watches. */
    WORK_FIRST_SEARCH = WORK_SLICE / 8,
    /* The processor time that completing one watch request costs, in the units of `node->work`. */
    WORK_COMPLETE = 256,
    /* Formatting and sending this many bytes of changes costs one unit of the processor time budget
     * `node->work`. */
    SENT_BYTES_PER_WORK = 8,
    /* The first revision that can have a change. Revision 1 is the empty store. */
    FIRST_CHANGE = 2,
    /* The number of slots in `last_of_connection`, a hash table that maps a client connection to
     * its newest waiting watch.  The table is used to keep a connection's watches together, so that
     * one socket write can send all their events.  A collision at worst costs extra socket
     * writes. */
    CONNECTION_SLOTS = 4096,
};

struct topic {
    /* This field must come first, because the range index returns a `struct range_entry *`, which
     * is cast to `struct topic *`. */
    struct range_entry range;
    struct op_list watches;
    /* The revision of the first change in the key range since these watches began to wait, or 0. */
    uint64_t first_change;
    /* After a change, links this struct into the list `changed` in struct watches. */
    TAILQ_ENTRY(topic) link;
    unsigned char bytes[]; /* Holds the bytes of range.lower and range.upper. */
};

struct watches {
    /* The topics in which no key has changed since the watches began to wait. */
    struct ranges idle;
    /* The groups of watches in whose key range a key has changed.  watches_run must still deliver
     * the changes to them. */
    TAILQ_HEAD(topic_list, topic) changed;
    /* New watches that start at a past revision, and have not searched the history yet.  They do
     * not belong to any `struct topic`. */
    struct fair_queue submitted;
    /* Watches that have searched part of the history without finding a change, and must search
     * further.  Their op->watch.topic is NULL, because they are not waiting for new changes yet. */
    struct fair_queue behind;
    /* Maps a client connection to its newest waiting watch, or to NULL.  join_topic uses the table
     * to keep a connection's watches adjacent in a topic's list. */
    struct op *last_of_connection[CONNECTION_SLOTS];
    /* A position in the history of changes.  Every change before it has been compared with the key
     * ranges of the waiting watches. */
    struct kv_position dispatched;
    /* A cache that lets watches share reads of the history.  watches_run empties it when no watch
     * has anything left to read. */
    struct watch_reads recent_reads;
};

void watches_start(struct node *node)
{
    struct watches *all = node->watches = node_alloc(node, sizeof *node->watches);
    TAILQ_INIT(&all->changed);
    fair_queue_init(&all->submitted);
    fair_queue_init(&all->behind);
    all->dispatched = kv_view_at(statemachine_applied_revision(node->sm));
}

/* ---- topics */

static struct topic *topic_of(struct watches *all, const struct watch_cursor *cursor)
{
    struct slice lower = cursor->lower, upper = cursor->upper;
    struct topic *topic = (struct topic *)(void *)ranges_find(&all->idle, lower, upper);
    if (topic != NULL)
        return topic;
    topic = memory_new(sizeof *topic + lower.size + upper.size);
    TAILQ_INIT(&topic->watches);
    slice_copy(topic->bytes, lower);
    slice_copy(topic->bytes + lower.size, upper);
    topic->range.lower = slice_of(topic->bytes, lower.size);
    topic->range.upper = slice_of(topic->bytes + lower.size, upper.size);
    ranges_insert(&all->idle, &topic->range);
    return topic;
}

static struct op **connection_slot(struct watches *all, const struct op *op)
{
    return &all->last_of_connection[op->watch.connection % CONNECTION_SLOTS];
}

/* Makes an up-to-date watch wait for the next change in its key range. */
static void join_topic(struct node *node, struct op *op)
{
    struct watches *all = node->watches;
    if (all->idle.root == NULL)
        all->dispatched = kv_view_at(statemachine_applied_revision(node->sm));
    struct topic *topic = topic_of(all, op->watch.cursor);
    struct op **last = connection_slot(all, op);
    op->watch.topic = topic;
    /* A node that is cut off from the cluster must fail the watch.  Otherwise the client would keep
     * getting heartbeats from this node, and never try another. */
    op->watch.parked.needs_leader = op->watch.cursor->needs_leader;
    /* Keep the watches of one connection adjacent in the list.  They then tend to complete in the
     * same iteration of the event loop, so one socket write sends all their events. */
    if (op->watch.connection != 0 && *last != NULL && (*last)->watch.topic == topic)
        TAILQ_INSERT_AFTER(&topic->watches, *last, op, link);
    else
        TAILQ_INSERT_TAIL(&topic->watches, op, link);
    *last = op;
}

static void await_turn(struct node *node, struct fair_queue *queue, struct op *op)
{
    op->team = statemachine_team(node->sm, op->credential.id);
    fair_queue_add(queue, op, FAIR_LAST);
}

static void leave(struct watches *all, struct op *op)
{
    struct topic *topic = op->watch.topic;
    op->watch.topic = NULL;
    op->watch.parked.needs_leader = false;
    if (topic == NULL) {
        fair_queue_remove(op->watch.is_new ? &all->submitted : &all->behind, op);
        op->watch.is_new = false;
        return;
    }
    TAILQ_REMOVE(&topic->watches, op, link);
    if (*connection_slot(all, op) == op)
        *connection_slot(all, op) = NULL;
    if (!TAILQ_EMPTY(&topic->watches))
        return;
    if (topic->first_change != 0)
        TAILQ_REMOVE(&all->changed, topic, link);
    else
        ranges_remove(&all->idle, &topic->range);
    free(topic);
}

static void wake_topic(struct node *node, struct topic *topic, uint64_t first_change)
{
    struct watches *all = node->watches;
    ranges_remove(&all->idle, &topic->range);
    topic->first_change = first_change;
    TAILQ_INSERT_TAIL(&all->changed, topic, link);
    node_wake(node);
}

/* ---- completing a watch request */

static void done(struct node *node, struct op *op, enum err err)
{
    if (err == OK)
        err = access_check(node, op);
    if (err != OK) {
        change_page_unref(op->watch.page);
        op->watch.page = NULL;
    }
    op->watch.changes = *change_page_changes(op->watch.page);
    parking_remove(node, &op->watch.parked);
    op->watch.oldest = statemachine_oldest_watchable(node->sm);
    op->watch.term = node->term;
    node_complete(node, op, err);
    node_damaged(node, err);
}

/* ---- looking up each new change in the index of watched ranges */

static void dispatch(struct node *node, uint64_t *work)
{
    const struct changes_query query = { .keys_only = true,
                                         .bytes_max = WATCH_BYTES,
                                         .revision_bytes_max = WATCH_BYTES };
    struct watches *all = node->watches;
    struct encoded_items page = { 0 };
    struct kv_change change;
    struct range_entry *range;
    enum err err = statemachine_changes(node->sm, &query, &all->dispatched, &page, work);
    for (size_t at = 0; encoded_items_next_change(&page, &at, &change);)
        while ((range = ranges_find_containing(&all->idle, change.item.key)) != NULL)
            wake_topic(node, (struct topic *)(void *)range, change.item.revision);
    encoded_items_clear(&page);
    /* If the changes could not be read, wake all waiting watches. Each will read the changes
     * itself, and report the error to its client. */
    while (err != OK && all->idle.root != NULL)
        wake_topic(node, (struct topic *)(void *)all->idle.root, all->dispatched.revision);
}

static bool has_undispatched(const struct node *node)
{
    return node->watches->idle.root != NULL &&
           node->watches->dispatched.revision <= statemachine_applied_revision(node->sm);
}

/* ---- reading the changes for each watch */

/* Returns true if the watch is up to date, and its client does not want to wait for future changes
 * (`no_wait`). */
static bool is_at_end(const struct node *node, const struct watch_cursor *cursor)
{
    /* A watch must report every change that reads can already see.  Reads can see a large delete
     * before it is fully applied.  So compare with statemachine_revision, which includes such a
     * delete. */
    return cursor->no_wait && cursor->next.revision > statemachine_revision(node->sm);
}

/* Returns true if `op` has a key pattern, and has passed its deadline or was cancelled.
 *
 * A watch request ends when it finds changes to return, or else when parking.c times it out.
 * But expire() spares a watch that has unread changes.  If keys keep changing without
 * matching the pattern, neither happens, so this check must end the request. */
static bool is_overdue(struct node *node, const struct op *op)
{
    return op->watch.cursor->match.size > 0 && (node_now(node) >= op->deadline_ms || op->cancelled);
}

static void serve_watch(struct node *node, struct op *op, uint64_t budget)
{
    struct watch_cursor *cursor = op->watch.cursor;
    uint64_t work_before = node->work;
    leave(node->watches, op);
    enum err err =
        watch_reads_next(&node->watches->recent_reads, node, cursor, budget, &op->watch.page);
    size_t size = change_page_changes(op->watch.page)->size;
    bool is_behind = cursor->next.revision <= statemachine_applied_revision(node->sm);
    uint64_t send_work = WORK_COMPLETE + size / SENT_BYTES_PER_WORK;
    op->work += saturating_sub(work_before, node->work);
    node->work = saturating_sub(node->work, send_work);
    if (err == OK && is_behind)
        retention_hold(node, cursor->next.revision - 1);
    if (err != OK || size > 0 || is_at_end(node, cursor) || is_overdue(node, op))
        done(node, op, err);
    else if (is_behind)
        await_turn(node, &node->watches->behind, op);
    else
        join_topic(node, op);
}

static void skip_to(struct watch_cursor *cursor, uint64_t revision)
{
    if (cursor->next.revision < revision)
        cursor->next = (struct kv_position){ revision, 0 };
}

static struct op *next_ready(struct watches *all)
{
    struct topic *topic = TAILQ_FIRST(&all->changed);
    if (topic == NULL)
        return fair_queue_peek(&all->submitted);
    struct op *op = TAILQ_FIRST(&topic->watches);
    skip_to(op->watch.cursor, topic->first_change);
    return op;
}

void watches_run(struct node *node)
{
    struct watches *all = node->watches;
    struct op *op;
    if (statemachine_readable_index(node->sm) > statemachine_applied(node->sm))
        /* A large delete is only partly applied.  Ordinary reads already treat all of its keys as
         * deleted.  But watches read their events from the history, so they must wait until every
         * deletion is recorded there. */
        return;
    /* The first loop matches new changes against the watched key ranges, and may spend a quarter of
     * the budget `node->work`.  The loops after it serve the watches with the rest. */
    uint64_t quarter = node->work / 4;
    uint64_t work = quarter;
    statemachine_begin_batch(node->sm);
    while (work > 0 && has_undispatched(node))
        dispatch(node, &work);
    node->work -= quarter - work;
    /* Give each watch a little processor time to search the history for changes to its keys.  That
     * is enough for most watches.  A watch that needs longer moves to the list `behind`, so that it
     * does not hold up the others.  New watches get a quarter first, because a steady stream of
     * changes can keep the list `changed` from ever being empty. */
    uint64_t work_after_new = node->work - quarter;
    while (node->work > work_after_new && (op = fair_queue_peek(&all->submitted)) != NULL)
        serve_watch(node, op, WORK_FIRST_SEARCH);
    while (node->work > quarter && (op = next_ready(all)) != NULL)
        serve_watch(node, op, WORK_FIRST_SEARCH);
    /* The watches in `behind` need a long search.  They get a quarter of this function's initial
     * budget.  If less than that is left, top `node->work` up.  If more is left, the excess
     * (`work_to_keep`) stays unspent. */
    node->work = max_u64(node->work, quarter);
    uint64_t work_to_keep = node->work - quarter;
    while (node->work > work_to_keep && (op = fair_queue_peek(&all->behind)) != NULL)
        serve_watch(node, op, node->work - work_to_keep);
    statemachine_end_batch(node->sm);
    if (has_undispatched(node) || !TAILQ_EMPTY(&all->changed) ||
        !fair_queue_is_empty(&all->submitted) || !fair_queue_is_empty(&all->behind))
        node_wake(node);
    else
        watch_reads_clear(&all->recent_reads);
}

/* ---- timeouts and cancellation */

static bool has_changes(const struct op *op)
{
    return op->watch.topic != NULL && op->watch.topic->first_change != 0;
}

/* Completes a watch request without delivering any changes.  Unless `is_final` is set, spares a
 * watch that is about to deliver some. */
static void expire(struct node *node, struct op *op, enum err err, bool is_final)
{
    if (has_changes(op) && !is_final)
        return;
    bool is_waiting_for_change = op->watch.topic != NULL && !has_changes(op);
    /* All changes before `dispatched.revision` have been checked, and none has woken this watch.
     * Advance its cursor to that revision, so that the client's next request need not search that
     * history again. */
    if (is_waiting_for_change)
        skip_to(op->watch.cursor, node->watches->dispatched.revision);
    leave(node->watches, op);
    done(node, op, err);
}

/* ---- events */

void watches_submit(struct node *node, struct op *op)
{
    struct watches *all = node->watches;
    struct watch_cursor *cursor = op->watch.cursor;
    uint64_t compacted = statemachine_compacted(node->sm);
    bool is_gone = cursor->previous_from == 0 &&
                   cursor->next.revision < statemachine_oldest_watchable(node->sm);
    if (cursor->previous_from == 0 && !is_gone) {
        cursor->previous_from = compacted + 1;
        skip_to(cursor, FIRST_CHANGE);
    }
    /* The node's own watches serve waiting writes and clients of locks, which count already. */
    bool is_own = op->credential.kind == CREDENTIAL_NODE;
    op->watch.parked = (struct parked){ op, expire, .counts_as_watch = !is_own };
    enum err refusal = parking_admit(node, &op->watch.parked);
    if (refusal != OK) {
        done(node, op, refusal);
    } else if (is_gone || is_at_end(node, cursor)) {
        done(node, op, is_gone ? ERR_COMPACTED : OK);
    } else if (cursor->next.revision > statemachine_revision(node->sm)) {
        join_topic(node, op);
    } else {
        op->watch.is_new = true;
        await_turn(node, &all->submitted, op);
        node_wake(node);
    }
}

void watches_cancel(struct node *node, struct op *op)
{
    expire(node, op, OK, true);
}

void watches_fini(struct node *node)
{
    watch_reads_clear(&node->watches->recent_reads);
}
