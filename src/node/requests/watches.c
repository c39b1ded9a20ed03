/* watches.c - delivers changes to watches.
 *
 * Watches on the same range share a *topic*.  When a key in the range changes, the topic leaves the
 * index as a whole and records the position of that change, so a change costs as much for one watch
 * as for ten thousand.  Its watches are answered one after the other, WORK_PER_ITERATION at a time;
 * each is submitted again for what follows. */
#include "watches.h"

#include "authorization.h"
#include "range_index.h"

#include <stdlib.h>

enum {
    SWEEP_MS = 200,            /* deadline resolution; a sweep scans all watches */
    SWEPT_PER_MS = 1000,       /* a sweep that is asked for waits 1 ms for this many watches */
    CUT_OFF_MS = 3000,         /* without a leader: longer than an election takes */
    WORK_PER_ITERATION = 32 * 1024, /* changes examined */
    SENT_PER_WORK = 32,        /* bytes that take as long to send as a change takes to look at */
    FIRST_CHANGE = 2,          /* revision 1 is the empty store */
    WORK_COMPLETE = 64,        /* cost of completing a watch, in changes examined */
};

struct topic {
    struct range_node range; /* first: the index knows only this */
    struct op_list watches;  /* by watch.link */
    bool has_changes;
    struct change_position first_change; /* the first change since it entered the index */
    TAILQ_ENTRY(topic) link;             /* in `topics`, if has_changes */
    unsigned char bytes[];               /* of the bounds */
};

struct watches {
    struct ranges idle;                   /* topics without new changes */
    TAILQ_HEAD(topic_list, topic) topics; /* with new changes */
    struct op_list behind;                /* watches catching up, in no topic */
    struct op_list ops;                   /* of all watches */
    uint32_t n;
    uint64_t sweep_ms;
    uint64_t cut_off_ms; /* when watches end, unless there is a leader by then */
    uint64_t auth_version; /* at the last permission check of all watches */
};

void watches_start(struct node *node)
{
    struct watches *all = node->watches = memory_new(sizeof *node->watches);
    TAILQ_INIT(&all->topics);
    TAILQ_INIT(&all->behind);
    TAILQ_INIT(&all->ops);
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
static void park(struct watches *all, struct op *op)
{
    struct topic *topic = op->watch.topic = topic_of(all, op->watch.cursor);
    TAILQ_INSERT_TAIL(&topic->watches, op, watch.link);
}

static void leave(struct watches *all, struct op *op)
{
    struct topic *topic = op->watch.topic;
    op->watch.topic = NULL;
    if (topic == NULL) {
        TAILQ_REMOVE(&all->behind, op, watch.link);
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

static void wake_topic(struct node *node, struct topic *topic, struct change_position first_change)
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
        watch_parts_clear(&op->watch.parts);
    TAILQ_REMOVE(&node->watches->ops, op, link);
    node->watches->n--;
    op->err = err;
    node->complete(node, op);
}

/* ---- catching up */

static bool affects(const struct watch_cursor *cursor, struct slice part, uint64_t *work)
{
    struct kv_change change;
    for (size_t at = 0; changes_next(part, &at, &change); *work -= *work > 0)
        if (watch_contains(cursor, change.key))
            return true;
    return false;
}

struct reading {
    struct statemachine *sm;
    struct op *op;
    size_t bytes;
    uint64_t work; /* left for this iteration */
};

static bool find_replaced(void *arg, const struct kv_change *change, struct slice *value)
{
    struct reading *reading = arg;
    return watch_contains(reading->op->watch.cursor, change->key) &&
           statemachine_replaced_value(reading->sm, change, value, &reading->work);
}

/* Takes a part if it concerns the watch.  False: it has enough, or the iteration's work is done. */
static bool take_part(void *arg, const struct changes_head *head, struct slice part,
                      struct blob *shared)
{
    struct reading *reading = arg;
    struct watch_cursor *cursor = reading->op->watch.cursor;
    struct watch_parts *parts = &reading->op->watch.parts;
    bool is_begun = head->at.part > 0 && parts->n > 0; /* a revision comes whole if it fits */
    if ((reading->work == 0 && !is_begun) ||
        reading->bytes >= (head->at.part == 0 ? WATCH_BYTES : WATCH_REVISION_BYTES))
        return false;
    cursor->revision = head->last ? head->at.revision + 1 : head->at.revision;
    cursor->part = head->last ? 0 : head->at.part + 1;
    if (affects(cursor, part, &reading->work)) {
        struct blob *bytes = shared != NULL ? blob_ref(shared) : blob_copy(part);
        if (cursor->previous) {
            struct blob *whole = changes_complete(bytes, find_replaced, reading);
            blob_unref(bytes);
            bytes = whole;
        }
        watch_parts_add(parts, bytes);
        reading->bytes += bytes->size;
        reading->work -= min_u64(reading->work, bytes->size / SENT_PER_WORK);
        blob_unref(bytes);
    }
    return true;
}

/* It is in no list. */
static void catch_up(struct node *node, struct op *op, uint64_t *work)
{
    struct watches *all = node->watches;
    struct watch_cursor *cursor = op->watch.cursor;
    struct reading reading = { .sm = node->sm,
                               .op = op,
                               .work = *work > WORK_COMPLETE ? *work - WORK_COMPLETE : 1 };
    struct change_position from = { cursor->revision, cursor->part };
    enum err err = statemachine_read_changes(node->sm, from, take_part, &reading);
    *work = *work > WORK_COMPLETE ? reading.work : 0;
    bool ended = cursor->revision > statemachine_revision(node->sm);
    if (err != OK || op->watch.parts.n > 0 || (ended && cursor->no_wait)) {
        op->watch.oldest = statemachine_first_change(node->sm);
        done(node, op, err);
    } else if (ended) {
        park(all, op);
    } else {
        TAILQ_INSERT_TAIL(&all->behind, op, watch.link);
    }
}

static struct op *next_ready(struct watches *all)
{
    struct topic *topic = TAILQ_FIRST(&all->topics);
    if (topic == NULL)
        return NULL;
    struct op *op = TAILQ_FIRST(&topic->watches);
    struct watch_cursor *cursor = op->watch.cursor;
    if (cursor->revision <= topic->first_change.revision) {
        cursor->revision = topic->first_change.revision;
        cursor->part = topic->first_change.part;
    }
    return op;
}

void watches_run(struct node *node)
{
    struct watches *all = node->watches;
    uint64_t work = WORK_PER_ITERATION;
    struct op *op;
    while (work > 0 &&
           ((op = next_ready(all)) != NULL || (op = TAILQ_FIRST(&all->behind)) != NULL)) {
        leave(all, op);
        catch_up(node, op, &work);
    }
    if (!TAILQ_EMPTY(&all->topics) || !TAILQ_EMPTY(&all->behind))
        node_wake(node);
}

/* ---- events */

void watches_submit(struct node *node, struct op *op)
{
    struct watches *all = node->watches;
    struct watch_cursor *cursor = op->watch.cursor;
    if (cursor->revision < FIRST_CHANGE)
        cursor->revision = FIRST_CHANGE;
    op->watch.topic = NULL;
    all->n++;
    TAILQ_INSERT_TAIL(&all->ops, op, link);
    if (node->stopping || node_is_diverged(node) || all->n > WATCHES_MAX) {
        enum err refusal = node_is_diverged(node) ? ERR_STATE_DIFFERS : ERR_OVERLOADED;
        done(node, op, node->stopping ? ERR_SHUTTING_DOWN : refusal);
    } else if (cursor->revision > statemachine_revision(node->sm) && cursor->no_wait) {
        done(node, op, OK);
    } else if (cursor->revision > statemachine_revision(node->sm)) {
        park(all, op);
    } else {
        TAILQ_INSERT_TAIL(&all->behind, op, watch.link);
        node_wake(node);
    }
}

void watches_applied(struct node *node)
{
    struct watches *all = node->watches;
    const struct change_list *list = statemachine_changes(node->sm);
    if (list->n == 0)
        return;
    for (uint32_t i = 0; i < list->n && all->idle.root != NULL; i++) {
        struct kv_change change;
        struct range_node *range;
        for (size_t at = 0; changes_next(blob_slice(list->parts[i]), &at, &change);)
            while ((range = ranges_find_containing(&all->idle, change.key)) != NULL)
                wake_topic(node, (struct topic *)(void *)range,
                           (struct change_position) { list->revision, i });
    }
}

void watches_on_snapshot(struct node *node, uint64_t revision)
{
    struct watches *all = node->watches;
    all->auth_version = UINT64_MAX;
    while (all->idle.root != NULL)
        wake_topic(node, (struct topic *)(void *)all->idle.root,
                   (struct change_position) { revision + 1, 0 });
}

/* ---- timeouts and cancellation */

static bool has_changes(const struct op *op)
{
    const struct topic *topic = op->watch.topic;
    return topic != NULL && topic->has_changes;
}

/* Completes a watch without changes.  A parked watch advances past the current revision. */
static void expire(struct node *node, struct op *op, enum err err)
{
    struct watch_cursor *cursor = op->watch.cursor;
    uint64_t revision = statemachine_revision(node->sm);
    if (op->watch.topic != NULL && cursor->revision <= revision) {
        cursor->revision = revision + 1;
        cursor->part = 0;
    }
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
    else if (node->stopping || now_ms == UINT64_MAX)
        expire(node, op, ERR_SHUTTING_DOWN);
    else if (op->watch.cursor->needs_leader && op->watch.topic != NULL && !has_changes(op) &&
             now_ms >= node->watches->cut_off_ms)
        expire(node, op, ERR_NO_LEADER); /* heartbeats would keep its client here */
    else if ((now_ms >= op->deadline_ms || cancelled) && !has_changes(op))
        expire(node, op, OK);
}

void watches_sweep(struct node *node, uint64_t now_ms)
{
    struct watches *all = node->watches;
    uint64_t version = statemachine_auth_version(node->sm);
    bool reauthorize = version != all->auth_version;
    struct op *op, *next;
    if (now_ms < all->sweep_ms && !reauthorize && !node->stopping)
        return;
    /* After a gap between sweeps, it is not known since when there is no leader. */
    if (node->leader != 0 || all->cut_off_ms == 0 || now_ms > all->sweep_ms + CUT_OFF_MS)
        all->cut_off_ms = now_ms + CUT_OFF_MS;
    all->sweep_ms = now_ms == UINT64_MAX ? 0 : now_ms + SWEEP_MS;
    all->auth_version = version;
    TAILQ_FOREACH_SAFE (op, &all->ops, link, next)
        check_watch(node, op, now_ms, reauthorize);
}

void watches_sweep_soon(struct node *node)
{
    struct watches *all = node->watches;
    all->sweep_ms = min_u64(all->sweep_ms, node_now(node) + 1 + all->n / SWEPT_PER_MS);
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
    return TAILQ_EMPTY(&node->watches->ops) ? UINT64_MAX : node->watches->sweep_ms;
}

void watches_fini(struct node *node)
{
    watches_sweep(node, UINT64_MAX);
    free(node->watches);
}
