/* count_cache.c - caches the number of keys in recently counted ranges.
 *
 * A cached count speeds up the counting of a similar range.  If [c, z) is known to have 9,000 keys,
 * then counting [d, z) only needs to count the keys in [c, d) and subtract them.
 *
 * The cache is a short array.  Searching it linearly costs little compared with counting a large
 * range. */
#include <statemachine/mvcc/count_cache.h>

#include <stdlib.h>
#include <string.h>

static void known_count_clear(struct known_count *count)
{
    blob_unref(count->lower);
    blob_unref(count->upper);
    *count = (struct known_count){ 0 };
}

void count_progress_free(struct count_progress *progress)
{
    if (progress == NULL)
        return;
    known_count_clear(&progress->cached);
    blob_unref(progress->last_counted_key);
    free(progress);
}

/* ---- choosing an entry */

/* How a cached key range relates to the range whose keys are to be counted.  The most useful
 * relation comes first. */
enum relation {
    /* The cached range contains the requested one, at the same revision.  For example, a client
     * reads page by page: [c, z) is cached, and the next page asks for [d, z). */
    ENCLOSES_AT_SAME_REVISION,
    INSIDE_AT_SAME_REVISION,
    /* Typical of a client that repeats a request after some writes. */
    SAME_RANGE_AT_OTHER_REVISION,
    SAME_BOUND_AT_OTHER_REVISION,
    UNRELATED,
};

/* How useful a cached count is as the starting point for counting the keys of another range. */
struct rating {
    enum relation relation;
    /* Breaks ties between cached ranges with the same relation: the lowest distance wins.  If the
     * cached and the requested revision differ, the distance is the number of revisions between
     * them.  Otherwise it grows with the number of keys that are in only one of the two ranges. */
    uint64_t distance;
};

static struct rating rate(const struct known_count *entry, struct slice lower, struct slice upper,
                          struct kv_position view)
{
    struct slice entry_lower = blob_slice(entry->lower), entry_upper = blob_slice(entry->upper);
    bool has_same_lower = slice_equal(entry_lower, lower);
    bool has_same_upper = slice_equal(entry_upper, upper);
    if (!has_same_lower && !has_same_upper)
        return (struct rating){ UNRELATED, 0 };
    if (entry->view.revision != view.revision) {
        uint64_t revisions = entry->view.revision > view.revision
                                 ? entry->view.revision - view.revision
                                 : view.revision - entry->view.revision;
        bool is_same_range = has_same_lower && has_same_upper;
        return (struct rating){ is_same_range ? SAME_RANGE_AT_OTHER_REVISION
                                              : SAME_BOUND_AT_OTHER_REVISION,
                                revisions };
    }
    bool encloses = has_same_upper ? slice_compare(entry_lower, lower) <= 0
                                   : upper.size > 0 && kv_range_contains(lower, entry_upper, upper);
    uint64_t cached_keys = entry->n;
    /* Of the ranges that enclose the requested range, the smallest is the closest to it. */
    if (encloses)
        return (struct rating){ ENCLOSES_AT_SAME_REVISION, .distance = cached_keys };
    /* Of the ranges inside the requested range, the largest is the closest to it. */
    return (struct rating){ INSIDE_AT_SAME_REVISION, .distance = UINT64_MAX - cached_keys };
}

const struct known_count *count_cache_find(const struct count_cache *cache, struct slice lower,
                                           struct slice upper, struct kv_position view,
                                           uint64_t horizon)
{
    const struct known_count *found = NULL;
    struct rating best = { UNRELATED, 0 };
    for (unsigned i = 0; i < cache->n; i++) {
        const struct known_count *entry = &cache->entries[i];
        struct rating rating = rate(entry, lower, upper, view);
        bool is_better = rating.relation != best.relation ? rating.relation < best.relation
                                                          : rating.distance < best.distance;
        if (is_better && entry->view.revision > horizon) {
            found = entry;
            best = rating;
        }
    }
    return found;
}

/* ---- adding and removing entries */

static void remove_at(struct count_cache *cache, unsigned i)
{
    known_count_clear(&cache->entries[i]);
    cache->n--;
    memmove(&cache->entries[i], &cache->entries[i + 1], (cache->n - i) * sizeof *cache->entries);
}

void count_cache_add(struct count_cache *cache, struct known_count count)
{
    if (cache->n == COUNT_CACHE_ENTRIES)
        remove_at(cache, cache->n - 1);
    memmove(&cache->entries[1], &cache->entries[0], cache->n * sizeof *cache->entries);
    cache->entries[0] = count;
    cache->n++;
}

void count_cache_remove(struct count_cache *cache, const struct known_count *copy)
{
    /* `copy` has the same `lower` pointer as the entry that it was copied from.  No other entry has
     * that pointer. */
    for (unsigned i = 0; i < cache->n; i++) {
        if (cache->entries[i].lower == copy->lower) {
            remove_at(cache, i);
            return;
        }
    }
}

void count_cache_clear(struct count_cache *cache)
{
    while (cache->n > 0)
        remove_at(cache, cache->n - 1);
    cache->generation++;
}
