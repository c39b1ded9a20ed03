/* merged_walk.c - the merge of all layers into one ordered walk, in either direction.
 *
 * Each layer is positioned at its next key.  The least of them (the greatest, backward) is the
 * current one; among equals the newest layer's counts, and all of them advance together. */
#include "../statemachine_private.h"

#include <stddef.h>

static struct slice greater(struct slice a, struct slice b)
{
    return slice_compare(a, b) >= 0 ? a : b;
}

/* The lesser of two upper bounds, of which size 0 is no bound. */
static struct slice lesser_bound(struct slice a, struct slice b)
{
    if (a.size == 0 || b.size == 0)
        return a.size == 0 ? b : a;
    return slice_compare(a, b) <= 0 ? a : b;
}

/* Takes what a seek or a step of the store's cursor returned. */
static enum err take_store(struct walk *walk, enum err err)
{
    walk->store_has = err == OK;
    walk->store_bytes += walk->store_has ? walk->store_row.size : 0;
    return err == ERR_NOT_FOUND ? OK : err;
}

/* True if `key` comes before `best` in the walk's direction. */
static bool comes_first(const struct walk *walk, struct slice key, struct slice best)
{
    int order = slice_compare(key, best);
    return walk->range.backward ? order > 0 : order < 0;
}

static bool beyond(const struct walk *walk, struct slice key)
{
    if (walk->range.backward)
        return slice_compare(key, walk->range.lower) < 0;
    return walk->range.upper.size > 0 && slice_compare(key, walk->range.upper) >= 0;
}

/* Advances every layer that is positioned at `key`. */
static enum err leave(struct walk *walk, struct slice key)
{
    const struct state_store_ops *ops = walk->sm->store->ops;
    bool in_store = walk->store_has && slice_equal(walk->store_key, key);
    for (int i = 0; i < LAYERS; i++)
        if (walk->at[i] != NULL && slice_equal(pending_key(walk->at[i]), key))
            walk->at[i] = pending_step(walk->at[i], walk->range.backward);
    if (!in_store)
        return OK;
    return take_store(walk, ops->step(walk->cursor, walk->range.backward, &walk->store_key,
                                      walk->range.only_keys ? NULL : &walk->store_row));
}

/* The same for a visited key: charges the work budget, and pauses the walk if it is used up. */
static enum err pass(struct walk *walk, struct slice key, size_t row_size)
{
    uint64_t work = 1 + row_size / WORK_BYTES;
    enum err err = leave(walk, key);
    walk->range.work -= work < walk->range.work ? work : walk->range.work;
    if (err != OK || walk->range.work > 0)
        return err;
    walk->ended = walk->paused = true;
    walk->passed_size = key.size;
    memcpy(walk->passed, key.data, key.size);
    return OK;
}

/* Makes the next live key the current one, or ends the walk. */
static enum err settle(struct walk *walk)
{
    enum err err = OK;
    while (err == OK && !walk->ended) {
        const struct pending_node *newest = NULL;
        bool found = walk->store_has;
        struct slice key = walk->store_key, bytes = walk->store_row;
        for (int i = LAYERS - 1; i >= 0; i--) { /* later ones win ties: the newest comes last */
            struct pending_node *node = walk->at[i];
            if (node == NULL || (found && comes_first(walk, key, pending_key(node))))
                continue;
            found = true;
            newest = node;
            key = pending_key(node);
            bytes = pending_row(node);
        }
        walk->ended = !found || beyond(walk, key);
        if (walk->ended)
            return OK;
        if (newest == NULL || !newest->tombstone) {
            walk->key = key;
            return walk->range.only_keys ? OK : row_decode(bytes, &walk->row);
        }
        err = pass(walk, key, 0);
    }
    return err;
}

enum err walk_next(struct walk *walk)
{
    ASSERT(!walk->ended);
    enum err err = pass(walk, walk->key, walk->row.value.size);
    return err == OK ? settle(walk) : err;
}

enum err walk_open(struct walk *walk, struct statemachine *sm, const struct range *range)
{
    const struct state_store_ops *ops = sm->store->ops;
    bool backward = range->backward;
    memset(walk, 0, offsetof(struct walk, passed));
    walk->sm = sm;
    walk->range = *range;

    struct slice from = backward ? lesser_bound(range->upper, range->after)
                                 : greater(range->lower, range->after);
    for (int i = first_layer(sm); i < LAYERS; i++)
        walk->at[i] = pending_seek(layer(sm, i), TABLE_KV, from, backward);
    enum err err = view_open_store(sm);
    if (err != OK)
        return err;
    walk->cursor = ops->cursor_open(sm->store, TABLE_KV);
    err = take_store(walk, ops->seek(walk->cursor, from, backward, &walk->store_key,
                                     range->only_keys ? NULL : &walk->store_row));

    /* Where the walk begins may itself be left out: a cursor always, an upper bound too. */
    bool excluded = from.size > 0 && (backward || slice_equal(from, range->after));
    if (err == OK && excluded)
        err = leave(walk, from);
    return err == OK ? settle(walk) : err;
}

void walk_close(struct walk *walk)
{
    if (walk->cursor != NULL)
        walk->sm->store->ops->cursor_close(walk->cursor);
    walk->cursor = NULL;
}

void walk_close_part(struct walk *walk)
{
    struct statemachine *sm = walk->sm;
    sm->batch.work = walk->range.work;
    sm->batch.passed_size = walk->passed_size;
    memcpy(sm->passed, walk->passed, walk->passed_size);
    walk_close(walk);
}

void list_query_range(const struct list_query *query, unsigned char *buf, struct slice *lower,
                      struct slice *upper)
{
    struct range range = range_of(query, buf);
    *lower = range.lower;
    *upper = range.upper;
}

struct range range_of(const struct list_query *query, unsigned char *buf)
{
    ASSERT(query->start.size <= KEY_SIZE_MAX && query->end.size <= KEY_SIZE_MAX &&
           query->prefix.size <= KEY_SIZE_MAX && query->after.size <= KEY_SIZE_MAX);
    struct range range = { .lower = query->start,
                           .upper = slice_prefix_end(query->prefix, buf),
                           .after = query->after,
                           .backward = query->descending,
                           .work = UINT64_MAX };
    if (slice_compare(query->prefix, range.lower) > 0)
        range.lower = query->prefix;
    if (query->end.size > 0 &&
        (range.upper.size == 0 || slice_compare(query->end, range.upper) < 0))
        range.upper = query->end;
    return range;
}
