/* ranges.c - lists or counts the keys of a range, as of a position in the history (a *view*).
 *
 * A listing scans TABLE_KEYS, the index of the keys that exist now.  For a key that has changed
 * since the view, it looks up the older version.  Values are read only for the items that are
 * returned.
 *
 * If any key was deleted since the view, the listing also scans TABLE_DELETED, the index of deleted
 * keys.  Listing the latest revision never needs that table, so past deletes do not slow it down.
 * That matters for queues, whose first keys are deleted all the time.
 *
 * A listing seeks past the keys that the client may not read.  It also seeks past the remaining
 * keys of a *folder*: with the delimiter "/", the keys "a/1", "a/2" and "b" are listed as "a/" and
 * "b", and "a/2" is never visited. */
#include <statemachine/mvcc/ranges.h>

#include <auth/permission_checks.h>
#include <base/blob.h>
#include <base/limits.h>
#include <base/panic.h>
#include <base/pattern.h>
#include <statemachine/mvcc/count_cache.h>
#include <statemachine/mvcc/read_costs.h>
#include <statemachine/mvcc/rows.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/mvcc/tombstones.h>
#include <statemachine/mvcc/versions.h>
#include <statemachine/mvcc/work.h>
#include <storage/state_store.h>
#include <wire/command/command_program.h>

#include <sys/param.h>

struct listing {
    struct mvcc *mvcc;
    struct kv_position view;
    const struct list_query *query;
    struct list_result *result;
    uint64_t *work;
    /* The compiled query->match, or NULL if the query has no pattern. */
    const struct pattern *pattern;
    struct walk live, deleted;
    /* Set by skip_range.  The iterators `live` and `deleted` must then be reopened at the first key
     * past the skipped range. */
    bool must_seek;
};

/* ---- queries and results */

void list_query_range(const struct list_query *query, unsigned char *buf, struct slice *lower,
                      struct slice *upper)
{
    ASSERT(query->start.size <= KEY_SIZE_MAX && query->end.size <= KEY_SIZE_MAX + 1 &&
           query->prefix.size <= KEY_SIZE_MAX && query->after.size <= KEY_SIZE_MAX);
    *lower = query->start;
    *upper = query->end;
    slice_narrow(lower, upper, query->prefix, slice_prefix_end(query->prefix, buf));
}

struct list_query list_query_of(const struct kv_op *op)
{
    if (op->scope == SCOPE_PREFIX)
        return (struct list_query){ .prefix = op->key };
    return (struct list_query){ .start = op->key, .end = op->end };
}

void list_result_clear(struct list_result *result)
{
    encoded_items_clear(&result->items);
    blob_unref(result->last);
    blob_unref(result->bound);
    count_progress_free(result->count_progress);
    *result = (struct list_result){ 0 };
}

void list_result_continue(struct list_result *result)
{
    result->items.size = 0;
    result->n = 0;
    result->unchanged = 0;
    result->complete = false;
    result->more = false;
}

void list_result_set_last(struct list_result *result, struct slice key)
{
    struct blob *last = blob_copy(key);
    blob_unref(result->last);
    result->last = last;
}

void list_result_end_with_more(struct list_result *result)
{
    struct kv_item item = { 0 };
    for (size_t at = 0; encoded_items_next(&result->items, &at, &item);)
        ;
    /* Make the next page start after the last key that was returned, which is the same on every
     * node.  The last key that was scanned could be a deleted key that only some nodes still
     * store. */
    list_result_set_last(result, item.key);
    result->complete = true; /* The page is finished, but the listing is not. */
    result->more = true;
}

/* ---- skipping folders and other ranges */

/* Returns the folder that `key` is listed under: the key up to and including the first delimiter
 * after the query's prefix.  Returns an empty slice if the key has no such delimiter. */
static struct slice folder_of(const struct listing *listing, struct slice key)
{
    const struct list_query *query = listing->query;
    struct slice delimiter = query->delimiter;
    const char *bytes = key.data;
    size_t skip = query->prefix.size;
    if (delimiter.size == 0 || key.size <= skip || !slice_has_prefix(key, query->prefix))
        return slice_of(bytes, 0);
    work_spend(listing->work, delimiter_search_work(delimiter, key.size - skip));
    const char *found = memmem(bytes + skip, key.size - skip, delimiter.data, delimiter.size);
    return slice_of(bytes, found != NULL ? (size_t)(found - bytes) + delimiter.size : 0);
}

/* Makes the listing skip ahead to `upper`, or to `lower` if the listing is descending.  If that
 * bound is empty, which means no limit, the listing is complete. */
static void skip_range(struct listing *listing, struct slice lower, struct slice upper)
{
    struct blob *bound = blob_copy(listing->query->descending ? lower : upper);
    blob_unref(listing->result->bound);
    listing->result->bound = bound;
    listing->result->complete = bound->size == 0;
    listing->must_seek = true;
}

static void skip_folder(struct listing *listing, struct slice folder)
{
    unsigned char buf[KEY_SIZE_MAX];
    skip_range(listing, folder, slice_prefix_end(folder, buf));
}

/* ---- visiting one key */

static size_t bytes_max_of(const struct list_query *query)
{
    return query->bytes_max > 0 ? query->bytes_max : PAGE_BYTES_MAX;
}

/* Prepares the result's buffer (`page`) for the next item, of `item_size` bytes.  Growing the
 * buffer may copy its content, which is costly once the buffer is large.  So this function
 * estimates a large buffer's final size from the items so far, and reserves that size in one
 * step. */
static void grow_page(const struct listing *listing, size_t item_size)
{
    /* The estimate may be far too high, because the range may have few keys left.  To limit the
     * wasted memory, reserve at most GROWTH_MAX times the buffer's current size. */
    enum { LARGE_PAGE_BYTES = 16 * 1024, GROWTH_MAX = 16 };
    struct encoded_items *page = &listing->result->items;
    uint64_t needed = page->size + item_size, limit = listing->query->limit;
    if (needed <= page->capacity || page->size < LARGE_PAGE_BYTES)
        return;
    uint64_t expected = MIN(bytes_max_of(listing->query), GROWTH_MAX * page->size);
    uint64_t average_item = needed / (listing->result->n + 1) + 1;
    if (limit > 0)
        expected = MIN(expected, limit * average_item);
    /* encoded_items_add enlarges the buffer by half whenever it is full.  Reserving in advance pays
     * off only if it replaces several of those reallocations. */
    if (expected > 2 * page->capacity)
        encoded_items_reserve(page, expected);
}

static bool is_full(const struct listing *listing, size_t item_size)
{
    const struct list_query *query = listing->query;
    const struct list_result *result = listing->result;
    return result->n > 0 &&
           (result->n == query->limit || result->items.size + item_size > bytes_max_of(query));
}

/* Asks the store to load the values of the keys after `key` in the background.  The read-ahead
 * grows with the listing: after 10 keys, at most 10 more values are loaded.  So a listing that ends
 * early wastes few reads. */
static enum err prefetch_values(struct listing *listing, struct slice key)
{
    const struct list_query *query = listing->query;
    uint64_t n = listing->result->n;
    /* A list with a pattern or a delimiter may skip most keys, so prefetching their values would be
     * wasted. */
    if (listing->pattern != NULL || query->delimiter.size > 0)
        return OK;
    if (query->limit >= n)
        n = MIN(n, query->limit - n);
    return mvcc_prefetch_values(listing->mvcc, listing->live.range, key, n, listing->work);
}

static enum err add_to_page(struct listing *listing, struct slice key, struct version *version)
{
    const struct list_query *query = listing->query;
    bool with_value = !query->keys_only;
    size_t size = KV_ITEM_OVERHEAD + key.size + (with_value ? version->row.value_size : 0);
    if (is_full(listing, size)) {
        list_result_end_with_more(listing->result);
        return OK;
    }
    if (with_value && query->value_max > 0 && version->row.value_size > query->value_max)
        return ERR_TOO_LARGE;
    size_t n_copies = tables_copy_count(&listing->mvcc->tables);
    uint64_t waited_us = listing->mvcc->tables.store->waited_us;
    enum err err = with_value ? mvcc_read_value(listing->mvcc, key, version, listing->work) : OK;
    if (err != OK)
        return err;
    const struct kv_item item = version_item(key, version, with_value);
    grow_page(listing, size);
    encoded_items_add(&listing->result->items, &item);
    work_spend(listing->work, item.value.size / WORK_READ_BYTES);
    tables_free_copies_since(&listing->mvcc->tables, n_copies);
    listing->result->n++;
    bool has_waited_for_disk = listing->mvcc->tables.store->waited_us > waited_us;
    return has_waited_for_disk ? prefetch_values(listing, key) : OK;
}

/* Adds `key` to the page, or only counts it if the query has `count_only`.
 *
 * For a key in a folder, the function adds or counts the folder instead, and skips the folder's
 * other keys. */
static enum err add_entry(struct listing *listing, struct slice key, struct version *version)
{
    struct slice folder = folder_of(listing, key);
    enum err err = OK;
    if (listing->query->count_only)
        listing->result->n++;
    else if (folder.size > 0)
        err = add_to_page(listing, folder, &(struct version){ .value = slice_text("") });
    else
        err = add_to_page(listing, key, version);
    if (folder.size > 0 && !listing->result->complete)
        skip_folder(listing, folder);
    return err;
}

/* Adds `key` to the listing, unless the query's filter rejects it. */
static enum err add_item(struct listing *listing, struct slice key, struct version *version)
{
    const struct list_query *query = listing->query;
    enum list_choice choice = LIST_ADD;
    if (query->filter == NULL)
        return add_entry(listing, key, version);
    size_t n_copies = tables_copy_count(&listing->mvcc->tables);
    /* The filter gets the full key, such as "a/1", even if the result will show only its folder
     * "a/". */
    enum err err = query->filter(query->arg, key, version, &choice);
    if (err == OK && choice == LIST_ADD)
        return add_entry(listing, key, version);
    /* Free the copy of a large value that the filter may have read. */
    tables_free_copies_since(&listing->mvcc->tables, n_copies);
    listing->result->complete = choice == LIST_STOP;
    return err;
}

/* Handles one key for a `changed_only` query, which asks for the keys that were put or deleted
 * since the history position `listing->view`. */
static enum err add_if_changed(struct listing *listing, struct slice key,
                               const struct index_row *row)
{
    const struct mvcc *mvcc = listing->mvcc;
    struct kv_position latest = kv_view_at(mvcc_readable_revision(mvcc));
    bool has_row_changed = !kv_position_before(row->at, listing->view);
    /* Deleting a range or ending a lease takes effect at once, but removes the rows gradually.  So
     * a key can be deleted although its row has not changed yet. */
    bool changed = has_row_changed || mvcc_is_in_deleting_range(mvcc, latest, key) ||
                   mvcc_has_ending_lease(mvcc, latest, row);
    if (changed)
        return add_item(listing, key, &(struct version){ 0 });
    listing->result->unchanged++;
    return OK;
}

/* Returns true if the query needs to know only whether each key exists. */
static bool only_counts(const struct list_query *query)
{
    return query->count_only && query->filter == NULL;
}

/* Adds the current key of `walk` to the result, if the key exists at the listed revision and
 * matches the query.  `walk` is one of the listing's two iterators: `live` for the keys that exist
 * now, or `deleted` for the keys that have been deleted. */
static enum err visit(struct listing *listing, const struct walk *walk)
{
    struct version version = { .value = NO_ROW };
    bool is_live = walk == &listing->live;
    enum err err = OK;
    if (walk->is_tombstone || mvcc_is_in_deleting_range(listing->mvcc, listing->view, walk->key))
        return OK;
    if (!mvcc_selects(listing->pattern, walk->key, listing->work))
        return OK;
    if (walk->range.keys_only) {
        listing->result->n++;
        return OK;
    }
    bool is_row_valid = is_live ? index_row_decode(walk->row, &version.row)
                                : position_decode(walk->row, &version.row.at);
    if (walk->key.size > KEY_SIZE_MAX || !is_row_valid)
        return ERR_CORRUPT;
    work_spend(listing->work, WORK_ITEM + walk->key.size / WORK_READ_BYTES);
    if (mvcc_has_ending_lease(listing->mvcc, listing->view, &version.row))
        return OK;
    if (listing->query->changed_only)
        return add_if_changed(listing, walk->key, &version.row);
    bool is_known_to_exist_at_view =
        is_live && version.row.create_revision < listing->view.revision;
    /* To count a key, it is enough to know that it existed.  Skip the search for its old
     * version. */
    if (only_counts(listing->query) && is_known_to_exist_at_view)
        return add_entry(listing, walk->key, &version);
    if (!kv_position_before(version.row.at, listing->view))
        err = mvcc_find_before(listing->mvcc, listing->view, walk->key, version.row.at, &version,
                               listing->work);
    else if (!is_live)
        return OK;
    if (err != OK)
        return err == ERR_KEY_NOT_FOUND ? OK : err;
    return add_item(listing, walk->key, &version);
}

/* ---- scanning the range */

/* Decides which of two iterators has the next key to list: `live` over TABLE_KEYS, or `deleted`
 * over TABLE_DELETED.  Returns a negative number for `live`, and a positive number for `deleted`.
 *
 * Returns 0 if both are at the same key.  That can happen after a key has moved from one table to
 * the other, because an iterator also stops at rows that the write buffer marks as removed. */
static int merge_order(const struct listing *listing)
{
    if (listing->deleted.ended)
        return -1;
    if (listing->live.ended)
        return 1;
    if (listing->query->descending)
        return slice_compare(listing->deleted.key, listing->live.key);
    return slice_compare(listing->live.key, listing->deleted.key);
}

/* A fast path for count-only queries: counts many rows of TABLE_KEYS in one step, at one unit of
 * the budget `*listing->work` per row.  Does nothing if each row has to be examined, for example to
 * match a pattern. */
static enum err count_many(struct listing *listing)
{
    uint64_t n = *listing->work;
    bool needs_row_contents = !listing->live.range.keys_only;
    bool is_range_delete_running = listing->mvcc->deleting_lower != NULL;
    if (needs_row_contents || is_range_delete_running || n == 0 || listing->pattern != NULL)
        return OK;
    enum err err = walk_skip_keys(&listing->live, &n);
    listing->result->n += n;
    work_spend(listing->work, n);
    return err;
}

/* Speeds up a listing of a past revision, by trying an existing key before the deleted keys.
 *
 * Once visit() finds one key of a folder that existed at that revision, the listing skips the rest
 * of the folder.  So if the iterators `deleted` and `live` are in the same folder, try the live key
 * first, even if it sorts later.  If that key did not exist then, the caller continues with the
 * deleted key. */
static enum err try_live_key_first(struct listing *listing)
{
    /* A filter must see each key once and in order, which this shortcut does not guarantee. */
    if (listing->query->filter != NULL)
        return OK;
    struct slice folder = folder_of(listing, listing->deleted.key);
    bool is_in_folder =
        folder.size > 0 && !listing->live.ended && slice_has_prefix(listing->live.key, folder);
    return is_in_folder ? visit(listing, &listing->live) : OK;
}

/* Visits the keys of the iterators `live` and `deleted` in merged order.  Deleted keys matter
 * because they may still have existed at the revision being listed.
 *
 * Returns early in three cases:
 *   - The page of results is complete.
 *   - The time budget `listing->work` is spent.
 *   - The caller must move the iterators past a range of skipped keys (`listing->must_seek`). */
static enum err merge(struct listing *listing)
{
    struct walk *live = &listing->live, *deleted = &listing->deleted;
    struct list_result *result = listing->result;
    while (!live->ended || !deleted->ended) {
        enum err err = OK;
        if (deleted->ended)
            err = mvcc_skip_tombstones(listing->mvcc, live, listing->work);
        if (err == OK && live->ended && deleted->ended)
            break;
        if (err == OK)
            err = count_many(listing);
        if (err != OK)
            return err;
        int order = merge_order(listing);
        bool is_live_next = order < 0 || (order == 0 && !live->is_tombstone);
        struct walk *walk = is_live_next ? live : deleted;
        struct slice key = walk->key;
        err = walk == deleted ? try_live_key_first(listing) : OK;
        if (err == OK && !result->complete && !listing->must_seek)
            err = visit(listing, walk);
        mvcc_spend_move(listing->mvcc, walk, listing->work);
        if (err != OK || result->complete || listing->must_seek)
            return err;
        if (order <= 0)
            err = walk_next(live);
        if (err == OK && order >= 0)
            err = walk_next(deleted);
        if (err != OK)
            return err;
        if (*listing->work == 0 && (!live->ended || !deleted->ended)) {
            list_result_set_last(result, key);
            return OK;
        }
    }
    if (listing->query->reader != NULL)
        skip_range(listing, live->range.lower, live->range.upper);
    else
        result->complete = true;
    return OK;
}

/* Removes from `range` the keys that the listing has already skipped with skip_range.  Returns
 * false if no keys are left. */
static bool narrow_past_skipped(const struct listing *listing, struct walk_range *range)
{
    const struct blob *bound = listing->result->bound;
    if (bound == NULL)
        return true;
    struct slice lower = range->backward ? NO_ROW : blob_slice(bound);
    struct slice upper = range->backward ? blob_slice(bound) : NO_ROW;
    return slice_narrow(&range->lower, &range->upper, lower, upper);
}

/* Narrows `range` to its next contiguous part that the client has permission to read.  The new
 * bounds may point into `buf`.  Returns false if there is no such part. */
static bool narrow_to_readable(struct listing *listing, unsigned char *buf,
                               struct walk_range *range)
{
    const struct auth_rights *reader = listing->query->reader;
    if (reader == NULL)
        return true;
    work_spend(listing->work, WORK_PERMISSION);
    return auth_narrow_to_readable(reader, range->backward, buf, &range->lower, &range->upper);
}

/* Opens cursors on the rest of the range, and lists its keys.  Stops when the page of results is
 * complete, or when the time budget is spent.
 *
 * It also stops when the listing has to skip many keys, such as keys that the client has no
 * permission to read.  The next call then opens new cursors past those keys. */
static enum err walk_rest(struct listing *listing)
{
    unsigned char bufs[2][KEY_SIZE_MAX + 1];
    struct mvcc *mvcc = listing->mvcc;
    const struct list_query *query = listing->query;
    bool is_latest = !kv_position_before(listing->view, mvcc_end(mvcc));
    bool counts_without_rows =
        only_counts(query) && is_latest && mvcc->ending_lease == 0 && query->delimiter.size == 0;
    struct walk_range range = {
        .after = listing->result->last != NULL ? blob_slice(listing->result->last) : query->after,
        .backward = query->descending,
        .keys_only = counts_without_rows,
    };
    list_query_range(query, bufs[0], &range.lower, &range.upper);
    if (!narrow_past_skipped(listing, &range) || !narrow_to_readable(listing, bufs[1], &range)) {
        listing->result->complete = true;
        return OK;
    }
    listing->must_seek = false;
    enum err err = walk_open(&listing->live, &mvcc->tables, TABLE_KEYS, &range);
    mvcc_spend(mvcc, listing->work,
               WORK_LOOKUP + key_extra_work(range.after) + key_extra_work(range.lower));
    if (err == OK && !is_latest && !kv_position_before(mvcc->last_delete, listing->view)) {
        work_spend(listing->work, query->delimiter.size > 0 ? WORK_LOOKUP : 0);
        err = walk_open(&listing->deleted, &mvcc->tables, TABLE_DELETED, &range);
    }
    if (err == OK)
        err = merge(listing);
    walk_close(&listing->live);
    walk_close(&listing->deleted);
    return err;
}

enum err mvcc_list(struct mvcc *mvcc, struct kv_position view, const struct list_query *query,
                   struct list_result *result, uint64_t *work)
{
    struct pattern pattern;
    struct listing listing = { mvcc, view, query, result, work, .deleted.ended = true };
    struct slice folder = folder_of(&listing, query->after);
    enum err err = mvcc_check_view(mvcc, view);
    if (err != OK)
        return err;
    listing.pattern = mvcc_compile(query->match, &pattern, work);
    if (folder.size > 0 && result->bound == NULL) {
        skip_folder(&listing, folder);
        if (result->complete)
            return OK;
    }
    do
        err = walk_rest(&listing);
    while (err == OK && !result->complete && *work > 0);
    return err;
}
