/* lookup.c - what clients read: one key, or a page of keys in order. */
#include "../statemachine_private.h"

enum err statemachine_read_begin(struct statemachine *sm)
{
    ASSERT(!sm->reading && !sm->store_reading);
    enum err err = view_open_store(sm);
    sm->reading = err == OK;
    return err;
}

enum err statemachine_estimate_begin(struct statemachine *sm)
{
    enum err err = statemachine_read_begin(sm);
    sm->store->estimating = err == OK;
    return err;
}

void statemachine_read_end(struct statemachine *sm)
{
    sm->store->estimating = false;
    ASSERT(sm->reading);
    sm->reading = false;
    sm->past = NULL;
    view_close_store(sm);
}

static struct kv_item item_of(struct slice key, const struct row *row)
{
    return (struct kv_item) { key,          row->value, row->revision, row->create_revision,
                              row->version, row->lease };
}

enum err statemachine_get(struct statemachine *sm, struct slice key, struct kv_item *out)
{
    struct row row;
    ASSERT(sm->reading && key.size > 0 && key.size <= KEY_SIZE_MAX);
    enum err err = view_get(sm, key, &row);
    if (err == OK)
        *out = item_of(key, &row);
    return err;
}

/* Delivers items until the page is full, by number or by size. */
static enum err deliver(struct walk *walk, const struct list_query *query, list_item_fn *item,
                        void *arg, struct list_result *out)
{
    size_t bytes = 0;
    enum err err = OK;
    struct slice last = { NULL, 0 };
    while (err == OK && !walk->ended && out->count < query->limit) {
        struct kv_item next = item_of(walk->key, &walk->row);
        if (query->keys_only)
            next.value = slice_of(NULL, 0);
        bytes += next.key.size + next.value.size;
        if (out->count > 0 && bytes > PAGE_BYTES_MAX)
            break;
        item(arg, &next);
        out->count++;
        last = next.key;
        err = walk_next(walk);
    }
    out->more = err == OK && (!walk->ended || walk->paused);
    if (walk->paused)
        last = slice_of(walk->passed, walk->passed_size);
    if (out->more) {
        out->last_size = last.size;
        memcpy(out->last, last.data, last.size);
    }
    return err;
}

static enum err count_in_one_pass(struct statemachine *sm, const struct list_query *query,
                              struct list_result *out)
{
    struct kv_count count;
    kv_count_begin(&count, query);
    enum err err = statemachine_count(sm, &count, UINT64_MAX);
    if (err == OK) {
        out->count = count.keys;
        out->more = count.more;
    }
    return err;
}

enum err statemachine_list(struct statemachine *sm, const struct list_query *query,
                           list_item_fn *item, void *arg, struct list_result *out)
{
    unsigned char buf[KEY_SIZE_MAX];
    struct walk walk;
    ASSERT(sm->reading);
    ASSERT(query->count_only || (query->limit >= 1 && query->limit <= PAGE_KEYS_MAX));
    out->count = out->last_size = 0;
    out->more = false;
    if (query->count_only)
        return count_in_one_pass(sm, query, out);
    struct range range = range_of(query, buf);
    struct slice last;
    bool cut = sm->past != NULL && past_limit(sm->past, &range, &last);
    range.work = PAGE_WORK_MAX;
    enum err err = walk_open(&walk, sm, &range);
    if (err == OK)
        err = deliver(&walk, query, item, arg, out);
    if (err == OK && cut && !out->more) {
        out->more = true;
        out->last_size = last.size;
        memcpy(out->last, last.data, last.size);
    }
    walk_close(&walk);
    return err;
}
