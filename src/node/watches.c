/* watches.c - see watches.h.
 *
 * Watches on the same range share a *topic*.  When a key in the range changes, the topic leaves the
 * index as a whole and records the position of that change, so a change costs as much for one watch
 * as for ten thousand.  Its watches are answered one after the other, WORK_PER_TURN at a time; each
 * is submitted again for what follows. */
#include "watches.h"

#include "access.h"
#include "ranges.h"

#include <stdlib.h>

enum {
    SWEEP_MS = 200,             /* deadline resolution; a sweep scans all watches */
    SWEPT_PER_MS = 1000,        /* a sweep that is asked for waits 1 ms for this many watches */
    CUT_OFF_MS = 3000,          /* without a leader: longer than an election takes */
    WORK_PER_TURN = 32 * 1024,  /* changes looked at */
    SENT_PER_WORK = 32,         /* bytes that take as long to send as a change takes to look at */
    FIRST_CHANGE = 2,           /* revision 1 is the empty store */
    WORK_ANSWER = 64,           /* cost of completing a watch, in changes examined */
};

struct topic {
    struct range_node range; /* first: the index knows only this */
    struct watch_list watches;
    bool has_news;
    struct change_position news; /* the first change since it entered the index */
    TAILQ_ENTRY(topic) link;     /* in `topics`, if has_news */
    unsigned char bytes[];       /* of the bounds */
};

struct watches {
    struct ranges quiet;                  /* topics without new changes */
    TAILQ_HEAD(topic_list, topic) topics; /* with new changes */
    struct watch_list behind;             /* watches catching up, in no topic */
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

static struct topic *topic_of(struct watches *all, const struct kv_watch *watch)
{
    struct slice lower = watch->lower, upper = watch->upper;
    struct topic *topic = (struct topic *)(void *)ranges_find(&all->quiet, lower, upper);
    if (topic != NULL)
        return topic;
    topic = memory_new(sizeof *topic + lower.size + upper.size);
    TAILQ_INIT(&topic->watches);
    slice_copy(topic->bytes, lower);
    slice_copy(topic->bytes + lower.size, upper);
    topic->range.lower = slice_of(topic->bytes, lower.size);
    topic->range.upper = slice_of(topic->bytes + lower.size, upper.size);
    ranges_insert(&all->quiet, &topic->range);
    return topic;
}

/* Parks a watch that has caught up. */
static void park(struct watches *all, struct kv_watch *watch)
{
    struct topic *topic = watch->topic = topic_of(all, watch);
    TAILQ_INSERT_TAIL(&topic->watches, watch, link);
}

static void leave(struct watches *all, struct kv_watch *watch)
{
    struct topic *topic = watch->topic;
    watch->topic = NULL;
    if (topic == NULL) {
        TAILQ_REMOVE(&all->behind, watch, link);
        return;
    }
    TAILQ_REMOVE(&topic->watches, watch, link);
    if (!TAILQ_EMPTY(&topic->watches))
        return;
    if (topic->has_news)
        TAILQ_REMOVE(&all->topics, topic, link);
    else
        ranges_remove(&all->quiet, &topic->range);
    free(topic);
}

static void wake_topic(struct node *node, struct topic *topic, struct change_position news)
{
    struct watches *all = node->watches;
    ranges_remove(&all->quiet, &topic->range);
    topic->has_news = true;
    topic->news = news;
    TAILQ_INSERT_TAIL(&all->topics, topic, link);
    node_wake(node);
}

/* ---- the end of an operation */

static void done(struct node *node, struct kv_watch *watch, enum err err)
{
    struct op *op = watch->op;
    if (err == OK)
        err = access_check(node, op);
    if (err != OK)
        watch_clear(watch);
    TAILQ_REMOVE(&node->watches->ops, op, link);
    node->watches->n--;
    op->err = err;
    node->complete(node, op);
}

/* ---- catching up */

static bool concerns(const struct kv_watch *watch, struct slice part, uint64_t *work)
{
    struct kv_change change;
    for (size_t at = 0; changes_next(part, &at, &change); *work -= *work > 0)
        if (watch_holds(watch, change.key))
            return true;
    return false;
}

struct reading {
    struct statemachine *sm;
    struct kv_watch *watch;
    size_t bytes;
    uint64_t work; /* left for this turn */
};

static bool find_replaced(void *arg, const struct kv_change *change, struct slice *value)
{
    struct reading *reading = arg;
    return watch_holds(reading->watch, change->key) &&
           statemachine_replaced_value(reading->sm, change, value, &reading->work);
}

/* Takes a part if it concerns the watch.  False: it has enough, or the turn's work is done. */
static bool take_part(void *arg, const struct changes_head *head, struct slice part,
                      struct blob *shared)
{
    struct reading *reading = arg;
    struct kv_watch *watch = reading->watch;
    bool is_begun = head->at.part > 0 && watch->n > 0; /* a revision comes whole if it fits */
    if ((reading->work == 0 && !is_begun) ||
        reading->bytes >= (head->at.part == 0 ? WATCH_BYTES : WATCH_REVISION_BYTES))
        return false;
    watch->revision = head->last ? head->at.revision + 1 : head->at.revision;
    watch->part = head->last ? 0 : head->at.part + 1;
    if (concerns(watch, part, &reading->work)) {
        struct blob *bytes = shared != NULL ? blob_ref(shared) : blob_copy(part);
        if (watch->previous) {
            struct blob *whole = changes_complete(bytes, find_replaced, reading);
            blob_unref(bytes);
            bytes = whole;
        }
        watch_add(watch, bytes);
        reading->bytes += bytes->size;
        reading->work -= least(reading->work, bytes->size / SENT_PER_WORK);
        blob_unref(bytes);
    }
    return true;
}

/* It is in no list. */
static void read_on(struct node *node, struct kv_watch *watch, uint64_t *work)
{
    struct watches *all = node->watches;
    struct reading reading = { .sm = node->sm, .watch = watch,
                               .work = *work > WORK_ANSWER ? *work - WORK_ANSWER : 1 };
    struct change_position from = { watch->revision, watch->part };
    enum err err = statemachine_read_changes(node->sm, from, take_part, &reading);
    *work = *work > WORK_ANSWER ? reading.work : 0;
    bool ended = watch->revision > statemachine_revision(node->sm);
    if (err != OK || watch->n > 0 || (ended && watch->at_once)) {
        watch->oldest = statemachine_first_change(node->sm);
        done(node, watch, err);
    } else if (ended) {
        park(all, watch);
    } else {
        TAILQ_INSERT_TAIL(&all->behind, watch, link);
    }
}

static struct kv_watch *next_with_news(struct watches *all)
{
    struct topic *topic = TAILQ_FIRST(&all->topics);
    if (topic == NULL)
        return NULL;
    struct kv_watch *watch = TAILQ_FIRST(&topic->watches);
    if (watch->revision <= topic->news.revision) {
        watch->revision = topic->news.revision;
        watch->part = topic->news.part;
    }
    return watch;
}

void watches_run(struct node *node)
{
    struct watches *all = node->watches;
    uint64_t work = WORK_PER_TURN;
    struct kv_watch *watch;
    while (work > 0 &&
           ((watch = next_with_news(all)) != NULL || (watch = TAILQ_FIRST(&all->behind)) != NULL)) {
        leave(all, watch);
        read_on(node, watch, &work);
    }
    if (!TAILQ_EMPTY(&all->topics) || !TAILQ_EMPTY(&all->behind))
        node_wake(node);
}

/* ---- events */

void watches_submit(struct node *node, struct op *op)
{
    struct watches *all = node->watches;
    struct kv_watch *watch = op->watch;
    watch->op = op;
    if (watch->revision < FIRST_CHANGE)
        watch->revision = FIRST_CHANGE;
    watch->topic = NULL;
    watch->parts = NULL;
    watch->n = 0;
    all->n++;
    TAILQ_INSERT_TAIL(&all->ops, op, link);
    if (node->stopping || node_is_doubted(node) || all->n > WATCHES_MAX) {
        enum err doubted = node_is_doubted(node) ? ERR_STATE_DIFFERS : ERR_OVERLOADED;
        done(node, watch, node->stopping ? ERR_SHUTTING_DOWN : doubted);
    } else if (watch->revision > statemachine_revision(node->sm) && watch->at_once) {
        done(node, watch, OK);
    } else if (watch->revision > statemachine_revision(node->sm)) {
        park(all, watch);
    } else {
        TAILQ_INSERT_TAIL(&all->behind, watch, link);
        node_wake(node);
    }
}

void watches_applied(struct node *node)
{
    struct watches *all = node->watches;
    const struct change_list *list = statemachine_changes(node->sm);
    if (list->n == 0)
        return;
    for (uint32_t i = 0; i < list->n && all->quiet.root != NULL; i++) {
        struct kv_change change;
        struct range_node *range;
        for (size_t at = 0; changes_next(blob_slice(list->parts[i]), &at, &change);)
            while ((range = ranges_holding(&all->quiet, change.key)) != NULL)
                wake_topic(node, (struct topic *)(void *)range,
                           (struct change_position) { list->revision, i });
    }
}

void watches_jumped(struct node *node, uint64_t revision)
{
    struct watches *all = node->watches;
    all->auth_version = UINT64_MAX;
    while (all->quiet.root != NULL)
        wake_topic(node, (struct topic *)(void *)all->quiet.root,
                   (struct change_position) { revision + 1, 0 });
}

/* ---- giving up */

static bool has_news(const struct kv_watch *watch)
{
    const struct topic *topic = watch->topic;
    return topic != NULL && topic->has_news;
}

/* Completes a watch without changes.  A parked watch advances past the current revision. */
static void expire(struct node *node, struct kv_watch *watch, enum err err)
{
    uint64_t revision = statemachine_revision(node->sm);
    if (watch->topic != NULL && watch->revision <= revision) {
        watch->revision = revision + 1;
        watch->part = 0;
    }
    leave(node->watches, watch);
    done(node, watch, err);
}

static void look_at(struct node *node, struct op *op, uint64_t now_ms, bool judge)
{
    bool hurried = atomic_load_explicit(&op->hurried, memory_order_relaxed);
    /* auth_version does not cover root tokens. */
    enum err err = judge || op->who.kind == WHO_ROOT ? access_check(node, op) : OK;
    if (err != OK)
        expire(node, op->watch, err);
    else if (node->stopping || now_ms == UINT64_MAX)
        expire(node, op->watch, ERR_SHUTTING_DOWN);
    else if (op->watch->needs_leader && op->watch->topic != NULL && !has_news(op->watch) &&
             now_ms >= node->watches->cut_off_ms)
        expire(node, op->watch, ERR_NO_LEADER); /* heartbeats would keep its client here */
    else if ((now_ms >= op->deadline_ms || hurried) && !has_news(op->watch))
        expire(node, op->watch, OK);
}

void watches_sweep(struct node *node, uint64_t now_ms)
{
    struct watches *all = node->watches;
    uint64_t version = statemachine_auth_version(node->sm);
    bool judge = version != all->auth_version;
    struct op *op, *next;
    if (now_ms < all->sweep_ms && !judge && !node->stopping)
        return;
    /* After a gap between sweeps, it is not known since when there is no leader. */
    if (node->leader != 0 || all->cut_off_ms == 0 || now_ms > all->sweep_ms + CUT_OFF_MS)
        all->cut_off_ms = now_ms + CUT_OFF_MS;
    all->sweep_ms = now_ms == UINT64_MAX ? 0 : now_ms + SWEEP_MS;
    all->auth_version = version;
    TAILQ_FOREACH_SAFE (op, &all->ops, link, next)
        look_at(node, op, now_ms, judge);
}

void watches_hurry(struct node *node)
{
    struct watches *all = node->watches;
    all->sweep_ms = least(all->sweep_ms, node_now(node) + 1 + all->n / SWEPT_PER_MS);
    node_wake(node);
}

void watches_refuse_all(struct node *node, enum err err)
{
    struct op *op, *next;
    TAILQ_FOREACH_SAFE (op, &node->watches->ops, link, next)
        expire(node, op->watch, err);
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
