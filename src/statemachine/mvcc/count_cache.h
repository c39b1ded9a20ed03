/* count_cache.h - caches the results of counting keys, such as "the range [c, z) had 9,000 keys at
 * revision 70".  counts.c uses them to count similar ranges faster.
 *
 * A cached count is for a fixed revision, so later writes do not invalidate it.  The cache is local
 * to a node, and affects only speed. */
#ifndef STATEMACHINE_MVCC_COUNT_CACHE_H
#define STATEMACHINE_MVCC_COUNT_CACHE_H

#include <base/blob.h>
#include <base/slice.h>
#include <wire/kv.h>

/* The capacity of the cache.  A client that reads a range page by page occupies one entry. */
enum { COUNT_CACHE_ENTRIES = 64 };

/* The result of counting the keys in a range. */
struct known_count {
    /* The range [lower, upper).  A blob of size 0 leaves that end of the range open. */
    struct blob *lower, *upper;
    struct kv_position view; /* The position in the history at which the keys were counted. */
    uint64_t n;
};

/* A zeroed struct is an empty cache. */
struct count_cache {
    struct known_count entries[COUNT_CACHE_ENTRIES]; /* The newest entry comes first. */
    unsigned n;
    uint64_t generation; /* Incremented by count_cache_clear. */
};

/* Counting the keys of a range can take several calls of mvcc_count.  This struct keeps the
 * progress between the calls.
 *
 * Two strategies take turns until one has the result, because either may be the faster (counts.c).
 * One scans every key in the range.  The other takes the cached count of a similar range, and adds
 * or subtracts the keys that are in only one of the two ranges. */
struct count_progress {
    /* The generation of the cache when counting began.  If the cache has been invalidated since,
     * the result may be stale too, and must not be cached. */
    uint64_t cache_generation;
    /* The units of work that each method has spent so far. */
    uint64_t scan_work, correction_work;
    /* A copy of the cached count that is being corrected.  Zeroed if the cache had no usable
     * count. */
    struct known_count cached;
    /* The correction so far, which may be negative.  The final result is cached.n + correction. */
    int64_t correction;
    /* The changes between the cached and the requested revision that are still to be read:
     * [next_change, changes_end).  A key created in the range of `cached` adds 1 to `correction`,
     * and a key deleted there subtracts 1.  The signs are reversed if `cached` is the newer one. */
    struct kv_position next_change, changes_end;
    /* To get from a cached count of [c, z) to a count of [d, z), the keys in [c, d) are counted and
     * subtracted.  Counting such a difference may take several calls.  Each call resumes after
     * `last_counted_key`, which is NULL at first. */
    struct blob *last_counted_key;
};

/* Returns the best cached count from which to derive the number of keys in [lower, upper) at the
 * revision `view.revision`, or NULL if none is usable.
 *
 * A count is usable only if it has the same `lower` or the same `upper`, and was taken at a
 * revision above `horizon`, where the retained history begins.  Among usable counts, prefers one at
 * the same revision, with a range that encloses the requested one as tightly as possible. */
const struct known_count *count_cache_find(const struct count_cache *cache, struct slice lower,
                                           struct slice upper, struct kv_position view,
                                           uint64_t horizon);
/* Takes ownership of the bounds in `count`, and adds it.  A full cache drops its oldest entry. */
void count_cache_add(struct count_cache *cache, struct known_count count);
/* Removes the entry whose blobs `copy` shares, if the cache still has it. */
void count_cache_remove(struct count_cache *cache, const struct known_count *copy);
void count_cache_clear(struct count_cache *cache);

void count_progress_free(struct count_progress *progress); /* Does nothing for NULL. */

#endif
