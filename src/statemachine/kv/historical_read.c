/* historical_read.c - the state as of an earlier revision.
 *
 * The first change of a key after that revision says what the key was then.  Those of a range of
 * keys are gathered from the history into a table that overlays all layers: a replaced value
 * becomes a row, and a key created since becomes a tombstone.  So a historical read is a read like
 * any other.
 *
 * Gathering may take several iterations.  The table is kept for the next page of the same list,
 * which then needs only what has changed meanwhile.  One that becomes too large gives up the far
 * end of its range: the page ends there, and the next one gathers again. */
#include "../statemachine_private.h"

#include <holdfast/limits.h>

#include <stdlib.h>

enum {
    PASTS_MAX = 16, /* concurrent historical reads */
    PAST_BYTES_MAX = 4 * 1024 * 1024,
};

struct edge {
    size_t size;
    unsigned char key[KEY_SIZE_MAX + 1];
};

struct past {
    uint64_t revision;           /* 0: the slot is free */
    uint64_t used;               /* sequence number of its last use, for LRU */
    bool in_use;
    bool backward;               /* the far end is the lower one */
    bool cut;                    /* truncated: the range ends at the farthest row, inclusive */
    struct edge lower, upper, end; /* the end of a page */
    struct change_position next; /* of the history */
    struct pending rows;
};

/* ---- the range */

static void copy(struct edge *edge, struct slice key)
{
    ASSERT(key.size <= sizeof edge->key);
    edge->size = key.size;
    if (key.size > 0)
        memcpy(edge->key, key.data, key.size);
}

static struct slice slice_of_edge(const struct edge *edge)
{
    return slice_of(edge->key, edge->size);
}

static bool is_below(struct slice key, struct slice upper)
{
    return upper.size == 0 || slice_compare(key, upper) < 0;
}

static struct pending_node *end_row(struct past *past, bool highest)
{
    return highest ? past->rows.last
                   : pending_seek(&past->rows, TABLE_KV, slice_of(NULL, 0), false);
}

/* The far end; `cut` is set. */
static struct pending_node *last_row(struct past *past)
{
    return end_row(past, !past->backward);
}

static bool holds(struct past *past, struct slice key)
{
    if (slice_compare(key, slice_of_edge(&past->lower)) < 0 ||
        !is_below(key, slice_of_edge(&past->upper)))
        return false;
    if (!past->cut)
        return true;
    int order = slice_compare(key, pending_key(last_row(past)));
    return past->backward ? order >= 0 : order <= 0;
}

bool past_limit(struct past *past, struct range *range, struct slice *last)
{
    if (!past->cut)
        return false;
    *last = pending_key(last_row(past));
    if (past->backward ? slice_compare(*last, range->lower) <= 0 : !is_below(*last, range->upper))
        return false;
    if (past->backward) {
        range->lower = *last;
    } else { /* up to that key, included */
        copy(&past->end, *last);
        past->end.key[past->end.size++] = 0;
        range->upper = slice_of_edge(&past->end);
    }
    return true;
}

/* ---- slots */

/* Whether the table is, or will be, good for this range, and more than its last key. */
static bool covers_range(struct past *past, uint64_t revision, struct slice lower,
                         struct slice upper, bool backward)
{
    struct slice own_upper = slice_of_edge(&past->upper);
    if (past->revision != revision || past->in_use || past->backward != backward ||
        slice_compare(lower, slice_of_edge(&past->lower)) < 0 ||
        (own_upper.size > 0 && (upper.size == 0 || slice_compare(upper, own_upper) > 0)))
        return false;
    if (!past->cut)
        return true;
    struct slice last = pending_key(last_row(past));
    return backward ? is_below(last, upper) : slice_compare(lower, last) < 0;
}

static void clear(struct past *past)
{
    pending_clear(&past->rows);
    past->revision = 0;
    past->cut = false;
}

/* Drops what lies before the start of a read.  Otherwise those rows could fill the table, and
 * truncating it would drop the keys that the read is about. */
static void start_at(struct past *past, struct slice lower, struct slice upper)
{
    copy(past->backward ? &past->upper : &past->lower, past->backward ? upper : lower);
    while (past->rows.n > 0) {
        struct pending_node *first = end_row(past, past->backward);
        if (holds(past, pending_key(first)))
            break;
        pending_remove(&past->rows, first);
    }
}

struct past *statemachine_past_take(struct statemachine *sm, uint64_t revision, struct slice lower,
                                    struct slice upper, bool backward)
{
    struct past *oldest = NULL;
    if (sm->pasts == NULL)
        sm->pasts = memory_new_array(PASTS_MAX, sizeof *sm->pasts);
    for (int i = 0; i < PASTS_MAX; i++) {
        struct past *past = &sm->pasts[i];
        if (covers_range(past, revision, lower, upper, backward)) {
            oldest = past;
            break;
        }
        if (!past->in_use && (oldest == NULL || past->used < oldest->used))
            oldest = past;
    }
    if (oldest == NULL)
        return NULL;
    if (!covers_range(oldest, revision, lower, upper, backward)) {
        clear(oldest);
        oldest->revision = revision;
        oldest->backward = backward;
        copy(&oldest->lower, lower);
        copy(&oldest->upper, upper);
        oldest->next = (struct change_position){ revision + 1, 0 };
    }
    start_at(oldest, lower, upper);
    oldest->in_use = true;
    oldest->used = ++sm->pasts_taken;
    return oldest;
}

void statemachine_past_release(struct past *past)
{
    if (past != NULL)
        past->in_use = false;
}

/* Frees the tables that were not used since the last batch. */
void past_forget(struct statemachine *sm)
{
    for (int i = 0; i < PASTS_MAX && sm->pasts != NULL; i++)
        if (!sm->pasts[i].in_use && sm->pasts[i].used <= sm->pasts_sealed)
            clear(&sm->pasts[i]);
    sm->pasts_sealed = sm->pasts_taken;
}

void past_fini(struct statemachine *sm)
{
    for (int i = 0; i < PASTS_MAX && sm->pasts != NULL; i++)
        clear(&sm->pasts[i]);
    free(sm->pasts);
}

/* ---- gathering */

struct gathering {
    struct statemachine *sm;
    struct past *past;
    uint64_t work;
    uint64_t omitted; /* this revision has replaced a value that was not kept; 0: none */
};

static void truncate_range(struct past *past)
{
    while (past->rows.bytes > PAST_BYTES_MAX && past->rows.n > 1) {
        pending_remove(&past->rows, last_row(past));
        past->cut = true;
    }
}

static void add(struct gathering *gathering, uint64_t revision, const struct kv_change *change)
{
    struct past *past = gathering->past;
    struct slice old = change->before.value;
    if (!holds(past, change->key) || (change->existed && change->before.revision > past->revision))
        return;
    struct pending_node probe = pending_probe(TABLE_KV, change->key);
    if (pending_find(&past->rows, &probe) != NULL)
        return; /* it was deleted and is created again */
    if (!change->existed) {
        pending_delete(&past->rows, TABLE_KV, change->key);
    } else if (change->old_omitted ||
               (change->old_elsewhere &&
                !statemachine_replaced_value(gathering->sm, change, &old, &gathering->work))) {
        gathering->omitted = revision;
    } else {
        const struct row row = { .create_revision = change->before.create_revision,
                                 .revision = change->before.revision,
                                 .version = change->before.version,
                                 .value = old,
                                 .lease = change->before.lease };
        row_encode(&row,
                   pending_put_found(&past->rows, &probe, NULL, row_header_size(&row) + old.size));
    }
    truncate_range(past);
}

static bool gather(void *arg, const struct changes_head *head, struct slice part,
                   struct blob *shared)
{
    struct gathering *gathering = arg;
    struct kv_change change;
    (void)shared;
    if (gathering->work == 0)
        return false;
    for (size_t at = 0; changes_next(part, &at, &change); gathering->work -= gathering->work > 0)
        add(gathering, head->at.revision, &change);
    gathering->past->next = (struct change_position) { head->at.revision + head->last,
                                                       head->last ? 0 : head->at.part + 1 };
    return gathering->omitted == 0;
}

enum err statemachine_past_gather(struct statemachine *sm, struct past *past, uint64_t work,
                                  bool *ready, uint64_t *oldest)
{
    struct gathering gathering = { sm, past, work, 0 };
    enum err err = statemachine_read_changes(sm, past->next, gather, &gathering);
    *ready = err == OK && past->next.revision > sm->revision;
    *oldest = statemachine_first_change(sm) - 1;
    if (gathering.omitted > 0) {
        *oldest = gathering.omitted;
        err = ERR_COMPACTED;
    }
    if (err != OK)
        clear(past);
    return err;
}

void statemachine_past_show(struct statemachine *sm, struct past *past)
{
    ASSERT(sm->reading && past->in_use && past->next.revision > sm->revision);
    sm->past = past;
    sm->past_rows = &past->rows;
}
