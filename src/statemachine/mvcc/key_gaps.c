/* key_gaps.c - keeps the gaps (ranges of keys without a row) in a red-black tree, sorted by start
 * key.  Gaps never overlap.  So the only gap that can contain a given key is the last one that
 * starts at or before that key. */
#include <statemachine/mvcc/key_gaps.h>

#include <base/rb_tree.h>

#include <stdlib.h>

struct key_gap {
    /* The key after which the empty range starts.  It points into `after_bytes`. */
    struct slice after;
    struct blob *after_bytes, *end;
    RB_ENTRY(key_gap) link;
};

static int compare_gaps(const struct key_gap *a, const struct key_gap *b)
{
    return slice_compare(a->after, b->after);
}

RB_GENERATE_PRIVATE(key_gaps, key_gap, link, compare_gaps)

/* Records that the table has no row strictly between the keys `after` and `end`.  The new gap takes
 * over the caller's references to both keys. */
static struct key_gap *insert_gap(struct key_gaps *gaps, struct blob *after, struct blob *end)
{
    struct key_gap *gap = memory_new(sizeof *gap);
    *gap = (struct key_gap){ .after = blob_slice(after), .after_bytes = after, .end = end };
    RB_INSERT(key_gaps, gaps, gap);
    return gap;
}

static void remove_gap(struct key_gaps *gaps, struct key_gap *gap)
{
    RB_REMOVE(key_gaps, gaps, gap);
    blob_unref(gap->after_bytes);
    blob_unref(gap->end);
    free(gap);
}

/* Returns the gap for which gap->after <= `key` < gap->end, or NULL if there is none. */
static struct key_gap *find_gap(struct key_gaps *gaps, struct slice key)
{
    struct key_gap *last = NULL;
    for (struct key_gap *gap = RB_ROOT(gaps); gap != NULL;) {
        if (slice_compare(gap->after, key) > 0) {
            gap = RB_LEFT(gap, link);
        } else {
            last = gap;
            gap = RB_RIGHT(gap, link);
        }
    }
    return last != NULL && slice_compare(key, blob_slice(last->end)) < 0 ? last : NULL;
}

static void extend_gap(struct key_gap *gap, struct slice end)
{
    if (slice_compare(end, blob_slice(gap->end)) <= 0)
        return;
    blob_unref(gap->end);
    gap->end = blob_copy(end);
}

void key_gaps_add(struct key_gaps *gaps, struct slice after, struct slice end)
{
    if (slice_compare(after, end) >= 0)
        return;
    struct key_gap *gap = find_gap(gaps, after);
    if (gap == NULL)
        gap = insert_gap(gaps, blob_copy(after), blob_copy(end));
    extend_gap(gap, end);
    for (;;) {
        struct key_gap *next = RB_NEXT(key_gaps, gaps, gap);
        bool overlaps = next != NULL && slice_compare(next->after, blob_slice(gap->end)) < 0;
        if (!overlaps)
            return;
        extend_gap(gap, blob_slice(next->end));
        remove_gap(gaps, next);
    }
}

void key_gaps_split(struct key_gaps *gaps, struct slice key)
{
    struct key_gap *gap = find_gap(gaps, key);
    if (gap == NULL || slice_equal(gap->after, key))
        return;
    struct blob *middle = blob_copy(key), *end = gap->end;
    gap->end = middle;
    insert_gap(gaps, blob_ref(middle), end);
}

struct blob *key_gaps_end(struct key_gaps *gaps, struct slice key)
{
    const struct key_gap *gap = find_gap(gaps, key);
    return gap != NULL ? gap->end : NULL;
}

struct blob *key_gaps_start(struct key_gaps *gaps, struct slice key)
{
    const struct key_gap *gap = find_gap(gaps, key);
    return gap != NULL && !slice_equal(gap->after, key) ? gap->after_bytes : NULL;
}

void key_gaps_clear(struct key_gaps *gaps)
{
    while (!RB_EMPTY(gaps))
        remove_gap(gaps, RB_ROOT(gaps));
}
