/* watches.c - delivers changes to watches.
 *
 * Watches on the same range share a *topic*.  One cursor reads the keys of all new changes.  When
 * it finds one in a topic's range, the topic leaves the index as a whole and records that revision,
 * so a change costs as much for one watch as for ten thousand.  Its watches then read from there,
 * one after the other; each is submitted again for what follows. */

#include "watches.h"

#include "../health/serving.h"
#include "../op_list.h"
#include "../timeouts.h"
#include "access.h"
#include "history_retention.h"
#include "range_index.h"

#include <holdfast/arithmetic.h>
#include <holdfast/auth.h>
#include <holdfast/blob.h>
#include <holdfast/kv.h>
#include <holdfast/limits.h>
#include <holdfast/node.h>
#include <holdfast/statemachine.h>

#include <stdlib.h>

enum {
    SCAN_MS = 200,         /* deadline resolution; a scan visits all watches */
    SCANNED_PER_MS = 1000, /* a scan that is asked for waits 1 ms for this many watches */
    CUT_OFF_RETRIES = 3,   /* without a leader: longer than an election takes */
    WORK_FIRST_TURN = WORK_SLICE / 8,
    WORK_COMPLETE = 256, /* to complete a watch, */
    SENT_PER_WORK = 8,   /* and bytes that it takes one unit to format and send */
    FIRST_CHANGE = 2,    /* revision 1 is the empty store */
};

struct topic {
    struct range_node range; /* first: the index knows only this */
    struct op_list watches;  /* by watch.link */
    bool has_changes;
    uint64_t first_change;   /* the revision of the first one since it entered the index */
    TAILQ_ENTRY(topic) link; /* in `topics`, if has_changes */
    unsigned char bytes[];   /* of the bounds */
};

struct watches {
    struct ranges idle;                   /* topics without new changes */
    TAILQ_HEAD(topic_list, topic) topics; /* with new changes */
    struct op_list submitted;             /* watches before their first turn, in no topic */
    struct op_list behind;                /* the same for those that need more turns */
    struct op_list ops;                   /* of all watches */
    uint32_t n;
    struct kv_position dispatched; /* idle topics have seen every change before this */
    uint64_t scan_ms;
    uint64_t cut_off_ms;   /* when watches end, unless there is a leader by then */
    uint64_t auth_version; /* at the last permission check of all watches */
};

void watches_start(struct node *node)
{
    struct watches *all = node->watches = memory_new(sizeof *node->watches);
    TAILQ_INIT(&all->topics);
    TAILQ_INIT(&all->submitted);
    TAILQ_INIT(&all->behind);
    TAILQ_INIT(&all->ops);
    all->dispatched = kv_view_at(statemachine_applied_revision(node->sm));
}

uint32_t watches_count(const struct node *node)
{
    return node->watches->n;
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

/* Parks a watch that has caught up. */
static void park(struct node *node, struct op *op)
{
    struct watches *all = node->watches;
    if (all->idle.root == NULL)
        all->dispatched = kv_view_at(statemachine_applied_revision(node->sm));
    struct topic *topic = op->watch.topic = topic_of(all, op->watch.cursor);
    TAILQ_INSERT_TAIL(&topic->watches, op, watch.link);
}

static void leave(struct watches *all, struct op *op)
{
    struct topic *topic = op->watch.topic;
    op->watch.topic = NULL;
    if (topic == NULL) {
        TAILQ_REMOVE(op->watch.is_new ? &all->submitted : &all->behind, op, watch.link);
        op->watch.is_new = false;
        return;
    }
    TAILQ_REMOVE(&topic->watches, op, watch.link);
    if (!TAILQ_EMPTY(&topic->watches))
        return;
    if (topic->has_changes)
        TAILQ_REMOVE(&all->topics, topic, link);
    else
        ranges_remove(&all->idle, &topic->range);
    free(topic);
}

static void wake_topic(struct node *node, struct topic *topic, uint64_t first_change)
{
    struct watches *all = node->watches;
    ranges_remove(&all->idle, &topic->range);
    topic->has_changes = true;
    topic->first_change = first_change;
    TAILQ_INSERT_TAIL(&all->topics, topic, link);
    node_wake(node);
}

/* ---- the end of an operation */

static void done(struct node *node, struct op *op, enum err err)
{
    if (err == OK)
        err = access_check(node, op);
    if (err != OK)
        kv_page_clear(&op->watch.changes);
    TAILQ_REMOVE(&node->watches->ops, op, link);
    node->watches->n--;
    op->watch.oldest = statemachine_oldest_changes(node->sm);
    node_complete(node, op, err);
    node_damaged(node, err);
}

/* ---- finding the topics that have news */

static void dispatch(struct node *node, uint64_t *work)
{
    const struct changes_query query = { .keys_only = true,
                                         .bytes_max = WATCH_BYTES,
                                         .revision_bytes_max = WATCH_BYTES };
    struct watches *all = node->watches;
    struct kv_page page = { 0 };
    struct kv_change change;
    struct range_node *range;
    enum err err = statemachine_changes(node->sm, &query, &all->dispatched, &page, work);
    for (size_t at = 0; kv_page_next_change(&page, &at, &change);)
        while ((range = ranges_find_containing(&all->idle, change.item.key)) != NULL)
            wake_topic(node, (struct topic *)(void *)range, change.item.revision);
    kv_page_clear(&page);
    while (err != OK && all->idle.root != NULL) /* each of the watches will meet the error */
        wake_topic(node, (struct topic *)(void *)all->idle.root, all->dispatched.revision);
}

static bool has_undispatched(const struct node *node)
{
    return node->watches->idle.root != NULL &&
           node->watches->dispatched.revision <= statemachine_applied_revision(node->sm);
}

/* ---- catching up */

/* A watch that must not wait still reaches the revision that reads show. */
static bool is_at_end(const struct node *node, const struct watch_cursor *cursor)
{
    return cursor->no_wait && cursor->next.revision > statemachine_revision(node->sm);
}

/* Changes that a pattern rejects can keep its topic awake, where no scan expires the watch. */
static bool is_overdue(struct node *node, const struct op *op)
{
    return op->watch.cursor->match.size > 0 &&
           (node_now(node) >= op->deadline_ms ||
            atomic_load_explicit(&op->cancelled, memory_order_relaxed));
}

static void take_turn(struct node *node, struct op *op, uint64_t budget)
{
    struct watch_cursor *cursor = op->watch.cursor;
    const struct changes_query query = {
        .lower = cursor->lower,
        .upper = cursor->upper,
        .match = cursor->match,
        .keys_only = cursor->keys_only,
        .previous_from = cursor->previous ? cursor->previous_from : 0,
        .bytes_max = WATCH_BYTES,
        .revision_bytes_max = WATCH_REVISION_BYTES,
        .work_max = budget,
    };
    leave(node->watches, op);
    enum err err =
        statemachine_changes(node->sm, &query, &cursor->next, &op->watch.changes, &node->work);
    bool is_behind = cursor->next.revision <= statemachine_applied_revision(node->sm);
    uint64_t send_work = WORK_COMPLETE + op->watch.changes.size / SENT_PER_WORK;
    node->work = excess(node->work, send_work);
    if (err == OK && is_behind)
        retention_hold(node, cursor->next.revision - 1);
    if (err != OK || op->watch.changes.size > 0 || is_at_end(node, cursor) || is_overdue(node, op))
        done(node, op, err);
    else if (is_behind)
        TAILQ_INSERT_TAIL(&node->watches->behind, op, watch.link);
    else
        park(node, op);
}

static void skip_to(struct watch_cursor *cursor, uint64_t revision)
{
    if (cursor->next.revision < revision)
        cursor->next = (struct kv_position){ revision, 0 };
}

static struct op *next_ready(struct watches *all)
{
    struct topic *topic = TAILQ_FIRST(&all->topics);
    if (topic == NULL)
        return TAILQ_FIRST(&all->submitted);
    struct op *op = TAILQ_FIRST(&topic->watches);
    skip_to(op->watch.cursor, topic->first_change);
    return op;
}

void watches_run(struct node *node)
{
    struct watches *all = node->watches;
    struct op *op;
    if (statemachine_readable(node->sm) > statemachine_applied(node->sm))
        return; /* reads show a revision whose changes are not all there yet */
    uint64_t quarter = node->work / 4, work = quarter;
    statemachine_begin_batch(node->sm);
    while (work > 0 && has_undispatched(node))
        dispatch(node, &work);
    node->work -= quarter - work;
    /* Most watches need little.  They must not wait for those that search a long history. */
    while (node->work > quarter && (op = next_ready(all)) != NULL)
        take_turn(node, op, WORK_FIRST_TURN);
    node->work = max_u64(node->work, quarter); /* nor does a large event starve those */
    uint64_t unused = node->work - quarter;
    while (node->work > unused && (op = TAILQ_FIRST(&all->behind)) != NULL)
        take_turn(node, op, node->work - unused);
    statemachine_end_batch(node->sm);
    if (has_undispatched(node) || !TAILQ_EMPTY(&all->topics) || !TAILQ_EMPTY(&all->submitted) ||
        !TAILQ_EMPTY(&all->behind))
        node_wake(node);
}

/* ---- events */

void watches_submit(struct node *node, struct op *op)
{
    struct watches *all = node->watches;
    struct watch_cursor *cursor = op->watch.cursor;
    uint64_t compacted = statemachine_compacted(node->sm);
    bool is_gone =
        cursor->previous_from == 0 && cursor->next.revision < statemachine_oldest_changes(node->sm);
    if (cursor->previous_from == 0 && !is_gone) {
        cursor->previous_from = compacted + 1;
        skip_to(cursor, FIRST_CHANGE);
    }
    op->watch.topic = NULL;
    all->n++;
    TAILQ_INSERT_TAIL(&all->ops, op, link);
    enum err refusal = serving_refusal(node, GATE_DATA);
    if (refusal != OK || all->n > WATCHES_MAX) {
        done(node, op, refusal != OK ? refusal : ERR_OVERLOADED);
    } else if (is_gone || is_at_end(node, cursor)) {
        done(node, op, is_gone ? ERR_COMPACTED : OK);
    } else if (cursor->next.revision > statemachine_revision(node->sm)) {
        park(node, op);
    } else {
        op->watch.is_new = true;
        TAILQ_INSERT_TAIL(&all->submitted, op, watch.link);
        node_wake(node);
    }
}

void watches_on_snapshot(struct node *node)
{
    node->watches->auth_version = UINT64_MAX;
}

/* ---- timeouts and cancellation */

static bool has_changes(const struct op *op)
{
    const struct topic *topic = op->watch.topic;
    return topic != NULL && topic->has_changes;
}

/* Completes a watch without changes.  A parked watch advances past all that was dispatched. */
static void expire(struct node *node, struct op *op, enum err err)
{
    if (op->watch.topic != NULL && !has_changes(op))
        skip_to(op->watch.cursor, node->watches->dispatched.revision);
    leave(node->watches, op);
    done(node, op, err);
}

static void check_watch(struct node *node, struct op *op, uint64_t now_ms, bool reauthorize)
{
    bool cancelled = atomic_load_explicit(&op->cancelled, memory_order_relaxed);
    /* auth_version does not cover root tokens. */
    enum err err =
        reauthorize || op->credential.kind == CREDENTIAL_ROOT ? access_check(node, op) : OK;
    if (err != OK)
        expire(node, op, err);
    else if (node->modes.stopping || now_ms == UINT64_MAX)
        expire(node, op, ERR_SHUTTING_DOWN);
    else if (op->watch.cursor->needs_leader && op->watch.topic != NULL && !has_changes(op) &&
             now_ms >= node->watches->cut_off_ms)
        expire(node, op, ERR_NO_LEADER); /* heartbeats would keep its client here */
    else if ((now_ms >= op->deadline_ms || cancelled) && !has_changes(op))
        expire(node, op, OK);
}

void watches_scan(struct node *node, uint64_t now_ms)
{
    struct watches *all = node->watches;
    uint64_t version = statemachine_auth_version(node->sm);
    bool reauthorize = version != all->auth_version;
    struct op *op, *next;
    if (now_ms < all->scan_ms && !reauthorize && !node->modes.stopping)
        return;
    /* After a gap between scans, it is not known since when there is no leader. */
    uint64_t patience_ms = CUT_OFF_RETRIES * node_retry_ms(node);
    if (node->leader != 0 || all->cut_off_ms == 0 || now_ms > all->scan_ms + patience_ms)
        all->cut_off_ms = now_ms + patience_ms;
    all->scan_ms = now_ms == UINT64_MAX ? 0 : now_ms + SCAN_MS;
    all->auth_version = version;
    TAILQ_FOREACH_SAFE (op, &all->ops, link, next)
        check_watch(node, op, now_ms, reauthorize);
}

void watches_scan_soon(struct node *node)
{
    struct watches *all = node->watches;
    all->scan_ms = min_u64(all->scan_ms, node_now(node) + 1 + all->n / SCANNED_PER_MS);
    node_wake(node);
}

void watches_refuse_all(struct node *node, enum err err)
{
    struct op *op, *next;
    TAILQ_FOREACH_SAFE (op, &node->watches->ops, link, next)
        expire(node, op, err);
}

uint64_t watches_deadline(const struct node *node)
{
    return TAILQ_EMPTY(&node->watches->ops) ? UINT64_MAX : node->watches->scan_ms;
}

void watches_fini(struct node *node)
{
    watches_scan(node, UINT64_MAX);
}
