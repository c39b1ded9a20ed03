/* change_search.c - walks the indexes of the keys, and follows each key's links. */
#include <statemachine/mvcc/change_search.h>

#include <base/blob.h>
#include <base/limits.h>
#include <statemachine/mvcc/read_costs.h>
#include <statemachine/mvcc/rows.h>
#include <statemachine/mvcc/versions.h>
#include <statemachine/mvcc/work.h>
#include <storage/state_store.h>

#include <stdlib.h>

static const enum state_table INDEXES[] = { TABLE_KEYS, TABLE_DELETED };
enum { N_INDEXES = sizeof INDEXES / sizeof INDEXES[0] };

static bool is_one_key(const struct change_search *search)
{
    struct slice lower = search->lower, upper = search->upper;
    return lower.size > 0 && upper.size == lower.size + 1 && slice_has_prefix(upper, lower) &&
           ((const char *)upper.data)[lower.size] == '\0';
}

bool change_search_is_possible(const struct mvcc *mvcc, const struct change_search *search,
                               struct kv_position from)
{
    /* The links are complete only after the horizon: an import adds changes to the horizon's
     * revision that no index points to. */
    return from.revision > mvcc->horizon && search->lower.size <= KEY_SIZE_MAX &&
           (search->upper.size <= KEY_SIZE_MAX || is_one_key(search));
}

static void add_position(struct change_search *search, struct kv_position at)
{
    if (search->n == search->capacity) {
        search->capacity = search->capacity > 0 ? 2 * search->capacity : 16;
        search->found = memory_grow(search->found, search->capacity, sizeof *search->found);
    }
    search->found[search->n] = at;
    search->n++;
}

static int compare_positions(const void *a, const void *b)
{
    const struct kv_position *first = a, *second = b;
    return kv_position_before(*second, *first) - kv_position_before(*first, *second);
}

/* Drops the positions that `from` has passed or that `end` has moved before, and sorts the rest. */
static void complete(struct change_search *search, struct kv_position from)
{
    size_t n_all = search->n;
    search->n = 0;
    for (size_t i = 0; i < n_all; i++) {
        struct kv_position at = search->found[i];
        if (!kv_position_before(at, from) && kv_position_before(at, search->end))
            add_position(search, at);
    }
    if (search->n > 1)
        qsort(search->found, search->n, sizeof *search->found, compare_positions);
    search->is_complete = true;
}

/* The links lead backward, but a watch needs the oldest changes first.  So for a key with a long
 * history, end the search at the key's first shortcut after `from`, and continue from there. */
static enum err shorten(struct mvcc *mvcc, struct change_search *search, struct kv_position from,
                        uint64_t *work)
{
    struct kv_position near = search->link;
    struct change_link link;
    enum err err = mvcc_take_shortcut(mvcc, from, search->key, &near, work);
    if (err != OK)
        return err;
    if (near.revision < search->end.revision)
        search->end = kv_view_at(near.revision);
    if (kv_position_before(search->link, search->end))
        return OK;
    err = mvcc_find_link(mvcc, search->end, search->key, &link, work);
    search->link = link.at;
    return err;
}

static enum err follow_link(struct mvcc *mvcc, struct change_search *search,
                            struct kv_position from, uint64_t *work)
{
    struct change_row change;
    search->n_links++;
    if (search->n_links == VERSION_STRIDE)
        return shorten(mvcc, search, from, work);
    enum err err = mvcc_read_change(mvcc, search->link, search->key, &change, work);
    if (err != OK)
        return err;
    if (!kv_position_before(change.previous, change.at))
        return ERR_CORRUPT;
    add_position(search, change.at);
    search->link = change.previous;
    return OK;
}

/* Two lookups are quicker than two walks. */
static enum err look_up_key(struct mvcc *mvcc, struct change_search *search, uint64_t *work)
{
    struct change_link latest = { 0 };
    search->key = search->lower;
    search->n_walks = N_INDEXES;
    search->walk.ended = true;
    enum err err = mvcc_selects(search->pattern, search->key, work)
                       ? mvcc_find_link(mvcc, mvcc_end(mvcc), search->key, &latest, work)
                       : OK;
    search->link = latest.at;
    return err;
}

static enum err next_key(struct mvcc *mvcc, struct change_search *search, uint64_t *work)
{
    struct walk *walk = &search->walk;
    struct index_row latest;
    enum err err;
    if (search->n_walks > 0 && !walk->ended) {
        err = walk_next(walk);
    } else {
        const struct walk_range range = { .lower = search->lower, .upper = search->upper };
        walk_close(walk);
        err = walk_open(walk, &mvcc->tables, INDEXES[search->n_walks], &range);
        search->n_walks++;
        mvcc_spend(mvcc, work, WORK_LOOKUP);
    }
    search->link = (struct kv_position){ 0 };
    search->n_links = 0;
    if (err != OK || walk->ended)
        return err;
    mvcc_spend(mvcc, work, WORK_ROW + key_extra_work(walk->key));
    search->key = walk->key;
    if (walk->is_tombstone || !mvcc_selects(search->pattern, search->key, work))
        return OK;
    bool is_valid = walk->table == TABLE_KEYS ? index_row_decode(walk->row, &latest)
                                              : position_decode(walk->row, &latest.at);
    if (!is_valid)
        return ERR_CORRUPT;
    search->link = latest.at;
    return OK;
}

enum err change_search_run(struct mvcc *mvcc, struct change_search *search, struct kv_position from,
                           uint64_t work_max)
{
    size_t n_copies = tables_copy_count(&mvcc->tables);
    enum err err = OK;
    while (err == OK && !search->is_complete && search->work_spent < work_max) {
        uint64_t work = UINT64_MAX;
        if (!kv_position_before(search->link, from))
            err = follow_link(mvcc, search, from, &work);
        else if (search->n_walks == N_INDEXES && search->walk.ended)
            complete(search, from);
        else if (is_one_key(search))
            err = look_up_key(mvcc, search, &work);
        else
            err = next_key(mvcc, search, &work);
        search->work_spent += UINT64_MAX - work;
        tables_free_copies_since(&mvcc->tables, n_copies);
    }
    return err;
}

void change_search_fini(struct change_search *search)
{
    walk_close(&search->walk);
    free(search->found);
}
