/* counts.c - counts the keys of a large range without visiting all of them.
 *
 * etcd's API reports with each page of a list how many keys remain.  If each page counted those
 * keys one by one, a list would take quadratic time.  So the node caches its recent counts
 * (count_cache.h), and computes a new count by correcting a cached one, in two steps:
 *
 *     cached      the range [c, z) had 9,000 keys at revision 70
 *     requested   the range [d, z) at revision 72
 *
 *     1. Read the changes of revisions 71 and 72.  They create 3 keys in [c, z), and delete 1.
 *     2. Count the keys between the two lower bounds, [c, d), at revision 72.  There are 500.
 *
 *     result      9,000 + 3 - 1 - 500
 *
 * The correction can also take much longer than a plain scan of the requested range, and neither
 * cost is known in advance.  So the two methods take turns, and the first to finish gives the
 * result.  A count therefore costs about twice as much as the cheaper method. */
#include <statemachine/mvcc/counts.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/limits.h>
#include <base/slice.h>
#include <statemachine/mvcc/count_cache.h>
#include <statemachine/mvcc/ranges.h>
#include <statemachine/mvcc/read_costs.h>
#include <statemachine/mvcc/rows.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/mvcc/versions.h>
#include <statemachine/mvcc/work.h>
#include <storage/state_store.h>

enum {
    /* The budget for each counting method's first turn, in units of work.  It is enough to scan a
     * small range. */
    FIRST_TURN_WORK = 256,
    /* Each turn must reopen its cursors, so turns grow longer to keep that overhead small.  A
     * counting method that has spent T work units so far gets FIRST_TURN_WORK + T /
     * TURN_GROWTH_DIVISOR for its next turn. */
    TURN_GROWTH_DIVISOR = 2,
    /* A new count can be computed by correcting a cached count.  If the correction takes at most
     * this many work units, the two counts are near-duplicates, and the new one replaces the old
     * one in the cache.  After a costlier correction, the cache keeps both. */
    CHEAP_CORRECTION_WORK = 8192,
};

struct counting {
    struct mvcc *mvcc;
    struct kv_position view;
    struct slice lower, upper; /* Each bound has at most KEY_SIZE_MAX + 1 bytes. */
    struct list_result *result;
};

bool list_query_is_plain_count(const struct list_query *query)
{
    return query->count_only && query->match.size == 0 && query->delimiter.size == 0 &&
           query->reader == NULL && !query->changed_only;
}

static struct list_query count_query(struct slice lower, struct slice upper)
{
    struct list_query query = { .start = lower, .end = upper, .count_only = true };
    if (lower.size <= KEY_SIZE_MAX)
        return query;
    /* `lower` is too long for a query.  No key is that long either, so "key >= lower" selects the
     * same keys as "key > truncated". */
    struct slice truncated = slice_of(lower.data, KEY_SIZE_MAX);
    query.start = truncated;
    query.after = truncated;
    return query;
}

/* Returns true if a read at the history position `view` sees only fully applied revisions, so that
 * the number of keys there can never change.  A partly applied revision may still be rolled back,
 * or may be in the middle of a large delete. */
static bool is_final(const struct mvcc *mvcc, struct kv_position view)
{
    return !kv_position_before(kv_view_at(mvcc->revision), view);
}

/* ---- correcting a cached count */

static void begin_correction(const struct counting *counting, struct count_progress *progress)
{
    const struct known_count *cached =
        count_cache_find(&counting->mvcc->counts, counting->lower, counting->upper, counting->view,
                         counting->mvcc->horizon);
    if (cached == NULL)
        return;
    bool is_cached_older = kv_position_before(cached->view, counting->view);
    progress->cached = (struct known_count){ blob_ref(cached->lower), blob_ref(cached->upper),
                                             cached->view, cached->n };
    progress->next_change = is_cached_older ? cached->view : counting->view;
    progress->changes_end = is_cached_older ? counting->view : cached->view;
}

/* Returns true if the number of keys can be derived from a cached count.  The changes between the
 * cached and the requested revision must be fully applied, and not yet compacted.  Check again
 * whenever counting resumes after a pause, because a compaction may have run meanwhile. */
static bool can_use_cached_count(const struct mvcc *mvcc, const struct count_progress *progress)
{
    bool has_cached_count = progress->cached.lower != NULL;
    bool are_changes_compacted = progress->cached.view.revision <= mvcc->horizon;
    return has_cached_count && !are_changes_compacted && is_final(mvcc, progress->changes_end);
}

static int keys_added_by(const struct change_row *change, const struct known_count *cached)
{
    int exists_afterwards = change->version != 0, existed_before = change->replaces;
    if (exists_afterwards == existed_before ||
        !kv_range_contains(blob_slice(cached->lower), blob_slice(cached->upper), change->key))
        return 0;
    return exists_afterwards - existed_before;
}

/* Brings a cached count of keys (`progress->cached`) to the requested revision,
 * `counting->view.revision`.  Reads the changes between the two revisions, and adjusts
 * `progress->correction` for each key that was created or deleted in the cached range. */
static enum err correct_for_changes(const struct counting *counting,
                                    struct count_progress *progress, uint64_t *work)
{
    unsigned char lower[POSITION_SIZE], upper[POSITION_SIZE];
    const struct walk_range range = { .lower = position_encode(progress->next_change, lower),
                                      .upper = position_encode(progress->changes_end, upper) };
    int direction = kv_position_before(progress->cached.view, counting->view) ? 1 : -1;
    struct walk walk;
    enum err err = walk_open(&walk, &counting->mvcc->tables, TABLE_REVISIONS, &range);
    mvcc_spend(counting->mvcc, work, WORK_LOOKUP);
    while (err == OK && !walk.ended) {
        struct change_row change = { 0 };
        bool is_valid = walk.is_tombstone ? position_decode(walk.key, &change.at)
                                          : change_row_decode(walk.key, walk.row, &change);
        if (!is_valid) {
            err = ERR_CORRUPT;
            break;
        }
        progress->correction += direction * keys_added_by(&change, &progress->cached);
        progress->next_change = (struct kv_position){ change.at.revision, change.at.sub + 1 };
        mvcc_spend(counting->mvcc, work, WORK_CHANGE + walk.row.size / WORK_READ_BYTES);
        if (*work == 0)
            break;
        err = walk_next(&walk);
    }
    if (err == OK && walk.ended)
        progress->next_change = progress->changes_end;
    walk_close(&walk);
    return err;
}

/* `cached` is an earlier count of a range that shares one bound with the range in `counting`.  Sets
 * *query to count the keys that lie in only one of the two ranges.  For [a,m) and [a,p), those are
 * the keys in [m,p).  Returns 1 if that count must be added to `cached->n`, -1 if it must be
 * subtracted, and 0 if the ranges are equal. */
static int find_difference(const struct counting *counting, const struct known_count *cached,
                           struct list_query *query)
{
    struct slice lower = counting->lower, cached_lower = blob_slice(cached->lower);
    struct slice upper = counting->upper, cached_upper = blob_slice(cached->upper);
    bool is_wider;
    if (!slice_equal(lower, cached_lower)) {
        is_wider = slice_compare(lower, cached_lower) < 0;
        *query = is_wider ? count_query(lower, cached_lower) : count_query(cached_lower, lower);
    } else if (!slice_equal(upper, cached_upper)) {
        is_wider = cached_upper.size > 0 && kv_range_contains(lower, upper, cached_upper);
        *query = is_wider ? count_query(cached_upper, upper) : count_query(upper, cached_upper);
    } else {
        return 0;
    }
    return is_wider ? 1 : -1;
}

/* Corrects a cached count (`progress->cached`) whose key range differs from the requested range.
 * Sets *is_done when the correction is complete. */
static enum err correct_for_bound(const struct counting *counting, struct count_progress *progress,
                                  uint64_t *work, bool *is_done)
{
    struct list_query query;
    int sign = find_difference(counting, &progress->cached, &query);
    *is_done = sign == 0;
    if (*is_done)
        return OK;
    struct list_result part = { .last = progress->last_counted_key };
    enum err err = mvcc_list(counting->mvcc, counting->view, &query, &part, work);
    progress->correction += sign * (int64_t)part.n;
    progress->last_counted_key = part.last;
    *is_done = part.complete;
    return err;
}

/* Counts the keys in the requested range by correcting `progress->cached`, an earlier count of a
 * similar range.  Corrects first for the difference in revision, and then for the difference in
 * range.  Sets `counting->result->complete` when done.  If the budget `*work` runs out first, call
 * this function again. */
static enum err count_from_cache(const struct counting *counting, uint64_t *work)
{
    struct count_progress *progress = counting->result->count_progress;
    bool is_done = false;
    enum err err = OK;
    if (kv_position_before(progress->next_change, progress->changes_end))
        err = correct_for_changes(counting, progress, work);
    if (err == OK && *work > 0)
        err = correct_for_bound(counting, progress, work, &is_done);
    if (err != OK || !is_done)
        return err;
    counting->result->n = progress->cached.n + (uint64_t)progress->correction;
    counting->result->complete = true;
    /* A client that lists a range page by page asks, with each page, how many keys remain.  Caching
     * all those counts would fill the cache with near-duplicates.  A cheap correction shows that
     * the new count is such a near-duplicate, so drop the old count.  The caller caches the new
     * one. */
    bool was_cheap = progress->correction_work <= CHEAP_CORRECTION_WORK;
    if (was_cheap)
        count_cache_remove(&counting->mvcc->counts, &progress->cached);
    return OK;
}

/* ---- taking turns */

static enum err scan(const struct counting *counting, uint64_t *work)
{
    const struct list_query query = count_query(counting->lower, counting->upper);
    return mvcc_list(counting->mvcc, counting->view, &query, counting->result, work);
}

typedef enum err method_fn(const struct counting *counting, uint64_t *work);

/* Runs `method`, which is scan or count_from_cache, for one short turn.
 *
 * The turn's cost, in units of work, is added to the method's total `*method_work`, and subtracted
 * from the caller's budget `*work`. */
static enum err take_turn(const struct counting *counting, method_fn *method, uint64_t *method_work,
                          uint64_t *work)
{
    uint64_t granted = min_u64(*work, FIRST_TURN_WORK + *method_work / TURN_GROWTH_DIVISOR);
    uint64_t left = granted, rows_work_before = counting->mvcc->rows_work;
    enum err err = method(counting, &left);
    uint64_t budget_used = granted - left;
    uint64_t read_work = counting->mvcc->rows_work - rows_work_before;
    /* A slow disk read can make the method overrun its budget.  `budget_used` is capped at
     * `granted` and hides the overrun.  `read_work`, the full cost of the rows read, includes it.
     * So charge the larger of the two. */
    uint64_t spent = max_u64(budget_used, read_work);
    *method_work += spent;
    work_spend(work, spent);
    return err;
}

/* Continues counting the keys of a large range, and caches the result. */
static enum err continue_count(const struct counting *counting, uint64_t *work)
{
    struct list_result *result = counting->result;
    struct count_progress *progress = result->count_progress;
    enum err err = OK;
    while (err == OK && !result->complete && *work > 0) {
        if (!can_use_cached_count(counting->mvcc, progress))
            err = scan(counting, work);
        else if (progress->correction_work <= progress->scan_work)
            err = take_turn(counting, count_from_cache, &progress->correction_work, work);
        else
            err = take_turn(counting, scan, &progress->scan_work, work);
    }
    if (err != OK || !result->complete)
        return err;
    if (is_final(counting->mvcc, counting->view) &&
        progress->cache_generation == counting->mvcc->counts.generation)
        count_cache_add(&counting->mvcc->counts, (struct known_count){ blob_copy(counting->lower),
                                                                       blob_copy(counting->upper),
                                                                       counting->view, result->n });
    count_progress_free(progress);
    result->count_progress = NULL;
    return OK;
}

/* Sets `counting->lower` and `counting->upper` to the bounds of the range that `query` selects,
 * whatever its direction.  They may point into `prefix_end` and `successor`.  Returns false if no
 * key can lie between them. */
static bool set_bounds(struct counting *counting, const struct list_query *query,
                       unsigned char prefix_end[KEY_SIZE_MAX],
                       unsigned char successor[KEY_SIZE_MAX + 1])
{
    struct slice from = NO_ROW, to = NO_ROW;
    list_query_range(query, prefix_end, &counting->lower, &counting->upper);
    if (query->descending) {
        to = query->after;
    } else if (query->after.size > 0) {
        /* The lowest key above `after` is that key followed by a zero byte. */
        *(unsigned char *)slice_copy(successor, query->after) = 0;
        from = slice_of(successor, query->after.size + 1);
    }
    return slice_narrow(&counting->lower, &counting->upper, from, to);
}

enum err mvcc_count(struct mvcc *mvcc, struct kv_position view, const struct list_query *query,
                    struct list_result *result, uint64_t *work)
{
    unsigned char prefix_end[KEY_SIZE_MAX], successor[KEY_SIZE_MAX + 1];
    struct counting counting = { .mvcc = mvcc, .view = view, .result = result };
    enum err err = mvcc_check_view(mvcc, view);
    if (err != OK)
        return err;
    if (!set_bounds(&counting, query, prefix_end, successor)) {
        result->complete = true;
        return OK;
    }
    if (result->count_progress == NULL) {
        uint64_t scan_work = 0;
        err = take_turn(&counting, scan, &scan_work, work);
        if (err != OK || result->complete)
            return err;
        result->count_progress = memory_new(sizeof *result->count_progress);
        result->count_progress->scan_work = scan_work;
        result->count_progress->cache_generation = mvcc->counts.generation;
        begin_correction(&counting, result->count_progress);
    }
    return continue_count(&counting, work);
}
