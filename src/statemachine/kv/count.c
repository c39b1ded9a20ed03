/* count.c - the number of keys in a range, counted in parts between which entries may be applied.
 *
 * The count goes through the keys in order and remembers its position.  Creating or deleting a key
 * that it has passed corrects the number immediately; what lies ahead is counted when it is
 * reached.  So at its end the count is the number of keys at that moment, though it never held a
 * read transaction for long. */
#include "../statemachine_private.h"

static void copy(struct bound *bound, struct slice key)
{
    bound->size = key.size;
    if (key.size > 0)
        memmove(bound->key, key.data, key.size); /* they may overlap */
}

static struct slice slice_of_bound(const struct bound *bound)
{
    return slice_of(bound->key, bound->size);
}

void kv_count_begin(struct kv_count *count, const struct list_query *query)
{
    unsigned char buf[KEY_SIZE_MAX];
    struct range range = range_of(query, buf);
    count->keys = 0;
    count->more = count->complete = false;
    copy(&count->lower, range.lower);
    copy(&count->after, range.backward ? slice_of(NULL, 0) : range.after);
    bool shorter = range.backward && range.after.size > 0 &&
                   (range.upper.size == 0 || slice_compare(range.after, range.upper) < 0);
    copy(&count->upper, shorter ? range.after : range.upper);
    count->at = count->after;
}

bool kv_count_same(const struct kv_count *a, const struct kv_count *b)
{
    return slice_equal(slice_of_bound(&a->lower), slice_of_bound(&b->lower)) &&
           slice_equal(slice_of_bound(&a->after), slice_of_bound(&b->after)) &&
           slice_equal(slice_of_bound(&a->upper), slice_of_bound(&b->upper));
}

enum err statemachine_count(struct statemachine *sm, struct kv_count *count, uint64_t work)
{
    struct range range = { .lower = slice_of_bound(&count->lower),
                           .upper = slice_of_bound(&count->upper),
                           .after = slice_of_bound(&count->at),
                           .only_keys = true,
                           .work = work };
    struct slice last = range.after;
    struct walk walk;
    ASSERT(sm->reading && !count->complete);
    enum err err = walk_open(&walk, sm, &range);
    while (err == OK && !walk.ended && count->keys < LIST_COUNT_MAX) {
        count->keys++;
        last = walk.key;
        err = walk_next(&walk);
    }
    if (err == OK) {
        count->complete = !walk.paused || count->keys >= LIST_COUNT_MAX;
        count->more = count->complete && (!walk.ended || walk.paused);
        copy(&count->at, walk.paused ? slice_of(walk.passed, walk.passed_size) : last);
    }
    walk_close(&walk);
    return err;
}

void statemachine_estimate(struct statemachine *sm, const struct list_query *query, uint64_t *keys,
                           uint64_t *bytes)
{
    unsigned char buf[KEY_SIZE_MAX];
    struct range range = range_of(query, buf);
    struct walk walk;
    uint64_t values = 0;
    range.work = *keys;
    enum err err = walk_open(&walk, sm, &range);
    for (; err == OK && !walk.ended; err = walk_next(&walk))
        values += walk.row.value.size;
    uint64_t read = values > walk.store_bytes ? values : walk.store_bytes;
    *keys = walk.range.work;
    *bytes -= read < *bytes ? read : *bytes;
    walk_close(&walk);
}

/* ---- while entries are applied */

void statemachine_follow(struct statemachine *sm, struct kv_count *count)
{
    sm->followed = count;
    if (count != NULL) {
        count->keys = 0;
        count->at = count->after;
    }
}

struct kv_count *statemachine_followed(const struct statemachine *sm)
{
    return sm->followed;
}

void count_correct(struct kv_count *count, struct slice key, int by)
{
    if (by == 0 || slice_compare(key, slice_of_bound(&count->at)) > 0 ||
        slice_compare(key, slice_of_bound(&count->lower)) < 0 ||
        (count->after.size > 0 && slice_compare(key, slice_of_bound(&count->after)) <= 0) ||
        (count->upper.size > 0 && slice_compare(key, slice_of_bound(&count->upper)) >= 0))
        return;
    count->keys += (uint64_t)by;
}

void count_correct_staged(struct statemachine *sm)
{
    if (sm->followed == NULL)
        return;
    struct pending_node *node =
        pending_seek(&sm->stage, TABLE_KV, slice_of_bound(&sm->followed->lower), false);
    for (; node != NULL; node = pending_step(node, false))
        count_correct(sm->followed, pending_key(node), !node->tombstone - node->existed);
}
