/* kv_check_past.c - a compaction may change the history between two steps of a read, so each step
 * is checked by itself: it must add exactly the visible changes that it has passed. */
#include "kv_check_past.h"

#include <statemachine/statemachine_compaction.h>

#include <sys/param.h>

struct checked_history history_random(struct kv_random *random, const struct model *model)
{
    static const uint64_t sizes[] = { 1, 3000, UINT64_MAX };
    struct history_query query = { .keys_only = random_one_in(random, 4) };
    query.limit = random_one_in(random, 2) ? 1 + (uint32_t)random_below(random, 40) : PAGE_KEYS_MAX;
    query.examined_max = sizes[random_below(random, 3)];
    if (random_one_in(random, 2))
        query.key = random_key(random);
    else
        query.prefix = random_bound(random);
    if (random_one_in(random, 2)) { /* clients can forge any cursor */
        query.before.revision = random_below(random, model->revision + 3);
        query.before.sub = (uint32_t)random_below(random, 3);
    }
    return (struct checked_history){ .query = query };
}

static bool is_in_history(const struct model *model, const struct history_query *query,
                          const struct model_change *change, uint64_t compacted)
{
    struct slice key = change->item.key;
    if (query->key.size > 0 ? !slice_equal(key, query->key) : !slice_has_prefix(key, query->prefix))
        return false;
    return change->at.revision > compacted ||
           model_get(model, kv_view_at(compacted), key) == &change->item;
}

bool history_step(struct checked_history *history, const struct model *model,
                  const uint64_t *times_ms, struct statemachine *sm, uint64_t work)
{
    struct history_query *query = &history->query;
    struct history_result *page = &history->page;
    struct kv_position from = page->before.revision != 0 ? page->before : query->before;
    struct kv_position end = kv_view_at(statemachine_applied_revision(sm));
    uint64_t compacted = statemachine_compacted(sm);
    size_t at = page->changes.size;
    uint32_t n = page->n;
    if (from.revision == 0 || kv_position_before(end, from))
        from = end;

    EXPECT_EQ(statemachine_history(sm, query, page, &work), OK);
    bool ended = page->complete && !page->more;
    EXPECT(page->complete || (work == 0 && kv_position_before(page->before, from)));
    EXPECT_EQ(page->oldest.revision, MAX(compacted, 1));
    EXPECT_EQ(page->oldest.time_ms, times_ms[page->oldest.revision]);
    size_t stop = ended ? 0 : model_find_change(model, page->before);
    for (size_t i = model_find_change(model, from); i-- > stop;) {
        const struct model_change *wanted = &model->changes[i];
        struct kv_item item = wanted->item;
        struct kv_change got;
        if (!is_in_history(model, query, wanted, compacted))
            continue;
        if (query->keys_only)
            item.value = slice_of(NULL, 0);
        EXPECT(encoded_items_next_change(&page->changes, &at, &got) &&
               got.deleted == wanted->deleted);
        check_item(&item, &got.item);
        EXPECT_EQ(page->times_ms[n++], times_ms[item.revision]);
    }
    EXPECT(at == page->changes.size && n == page->n && n <= query->limit);
    if (!page->complete)
        return true;
    EXPECT(ended || n == query->limit || page->changes.size > PAGE_BYTES_MAX / 2 ||
           page->examined_bytes >= query->examined_max);
    query->before = page->before;
    history_result_clear(page);
    if (ended)
        *history = (struct checked_history){ 0 };
    return !ended;
}

static void check_resolve(struct statemachine *sm, const uint64_t *times_ms, struct when when,
                          uint64_t now_ms, enum err err, uint64_t revision)
{
    struct moment got;
    EXPECT_EQ(statemachine_resolve(sm, when, now_ms, &got), err);
    EXPECT_EQ(got.revision, revision);
    EXPECT_EQ(got.time_ms, times_ms[revision]);
}

void check_times(struct kv_random *random, const uint64_t *times_ms, struct statemachine *sm)
{
    uint64_t oldest = MAX(statemachine_compacted(sm), 1), latest = statemachine_revision(sm);
    uint64_t revision = MAX(oldest - 1 + random_below(random, latest - oldest + 3), 1), time_ms;
    enum err err = revision < oldest ? ERR_COMPACTED : revision > latest ? ERR_OUT_OF_RANGE : OK;
    check_resolve(sm, times_ms, (struct when){ WHEN_NOW, 0 }, 0, OK, latest);
    check_resolve(sm, times_ms, (struct when){ WHEN_REVISION, revision }, 0, err,
                  MIN(MAX(revision, oldest), latest));

    time_ms = MAX(times_ms[MIN(revision, latest)], 1) - 1 + random_below(random, 3);
    revision = latest;
    while (revision > oldest && times_ms[revision] > time_ms)
        revision--;
    err = times_ms[revision] > time_ms ? ERR_COMPACTED : OK;
    check_resolve(sm, times_ms, (struct when){ WHEN_TIME, time_ms }, 0, err, revision);
    check_resolve(sm, times_ms, (struct when){ WHEN_AGE, 500 }, time_ms + 500, err, revision);
}
