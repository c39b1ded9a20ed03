/* claim_cache.c - speeds up the search for the first free job in a job queue.
 *
 * claim_cache.h explains the idea, with an example.  A stale range may have a free job, or a
 * different number of jobs, so the next KV_POP examines it job by job. */
#include <statemachine/mvcc/claim_cache.h>

#include <base/blob.h>

#include <stdlib.h>
#include <string.h>

enum {
    RANGE_JOBS_MAX = 16,
    /* The most memory that the cache may use for one job queue.  The cache stores one key per
     * RANGE_JOBS_MAX jobs, so this is enough for about 100,000 jobs with keys of 40 bytes. */
    QUEUE_BYTES_MAX = 512 * 1024,
};

/* A range of keys in a job queue.  When the range was cached, workers had claimed all its jobs.
 * The ranges of a queue cover its front without gaps: each begins where the previous one ends. */
struct job_range {
    /* The inclusive upper bound of the range. */
    struct blob *last;
    /* The number of jobs in the range, or 0 if the range is stale. */
    uint32_t jobs;
    /* The cost of reading these jobs without the cache, which a jump counts toward the
     * transaction's read limit. */
    uint64_t read_cost;
};

struct cached_queue {
    struct blob *job_prefix, *claim_prefix;
    struct job_range *ranges;
    size_t n, capacity;
    size_t bytes; /* The memory that the `n` ranges use, with their keys. */
};

/* ---- the ranges of one queue */

static size_t range_bytes(const struct job_range *range)
{
    return sizeof *range + sizeof *range->last + range->last->size;
}

/* Returns the index of the range that covers `job`, or queue->n if the job is after all ranges. */
static size_t find_range(const struct cached_queue *queue, struct slice job)
{
    size_t low = 0, high = queue->n;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (slice_compare(blob_slice(queue->ranges[middle].last), job) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* Removes the key ranges at the indexes [first, end).  A range stores only its upper bound, so the
 * next range grows to cover their keys. */
static void remove_ranges(struct cached_queue *queue, size_t first, size_t end)
{
    if (first == end)
        return;
    for (size_t i = first; i < end; i++) {
        queue->bytes -= range_bytes(&queue->ranges[i]);
        blob_unref(queue->ranges[i].last);
    }
    memmove(&queue->ranges[first], &queue->ranges[end], (queue->n - end) * sizeof *queue->ranges);
    queue->n -= end - first;
}

static void insert_range(struct cached_queue *queue, size_t at, struct job_range range)
{
    if (queue->n == queue->capacity) {
        queue->capacity = queue->capacity > 0 ? 2 * queue->capacity : 4;
        queue->ranges = memory_grow(queue->ranges, queue->capacity, sizeof range);
    }
    memmove(&queue->ranges[at + 1], &queue->ranges[at], (queue->n - at) * sizeof range);
    queue->ranges[at] = range;
    queue->n++;
    queue->bytes += range_bytes(&range);
}

static void make_stale(struct cached_queue *queue, struct slice job)
{
    if (!slice_has_prefix(job, blob_slice(queue->job_prefix)))
        return;
    size_t at = find_range(queue, job);
    if (at < queue->n)
        queue->ranges[at].jobs = 0;
}

/* ---- the list of queues */

static void move_to_front(struct claim_cache *cache, uint32_t at)
{
    struct cached_queue *queue = cache->queues[at];
    for (; at > 0; at--)
        cache->queues[at] = cache->queues[at - 1];
    cache->queues[0] = queue;
}

static void drop_last_queue(struct claim_cache *cache)
{
    struct cached_queue *queue = cache->queues[--cache->n];
    remove_ranges(queue, 0, queue->n);
    blob_unref(queue->job_prefix);
    blob_unref(queue->claim_prefix);
    free(queue->ranges);
    free(queue);
}

static struct cached_queue *add_queue(struct claim_cache *cache, struct slice job_prefix,
                                      struct slice claim_prefix)
{
    struct cached_queue *queue = memory_new(sizeof *queue);
    queue->job_prefix = blob_copy(job_prefix);
    queue->claim_prefix = blob_copy(claim_prefix);
    if (cache->n == CLAIM_CACHE_QUEUES_MAX)
        drop_last_queue(cache);
    cache->queues[cache->n++] = queue;
    move_to_front(cache, cache->n - 1);
    return queue;
}

void claim_cache_invalidate(struct claim_cache *cache, struct slice key)
{
    for (uint32_t i = 0; i < cache->n; i++) {
        struct cached_queue *queue = cache->queues[i];
        size_t skip = queue->claim_prefix->size;
        make_stale(queue, key);
        if (slice_has_prefix(key, blob_slice(queue->claim_prefix)))
            make_stale(queue, slice_of((const char *)key.data + skip, key.size - skip));
    }
}

void claim_cache_clear(struct claim_cache *cache)
{
    while (cache->n > 0)
        drop_last_queue(cache);
}

/* ---- scans */

struct claim_scan claim_scan_begin(struct claim_cache *cache, struct slice job_prefix,
                                   struct slice claim_prefix)
{
    for (uint32_t i = 0; i < cache->n; i++) {
        struct cached_queue *queue = cache->queues[i];
        if (slice_equal(blob_slice(queue->job_prefix), job_prefix) &&
            slice_equal(blob_slice(queue->claim_prefix), claim_prefix)) {
            move_to_front(cache, i);
            return (struct claim_scan){ .queue = queue };
        }
    }
    return (struct claim_scan){ 0 };
}

/* Refreshes the cached key ranges at the indexes [scan->next_range, valid_index).  Writes to their
 * jobs had made them stale, but `scan` has now examined each job in them, and found that all are
 * taken by workers.
 *
 * The stale ranges become a single range of `scan->jobs` jobs, or are merged into the valid range
 * at `valid_index`. */
static void replace_stale_ranges(struct claim_scan *scan, size_t valid_index)
{
    struct job_range *range = &scan->queue->ranges[valid_index];
    bool can_merge = range->jobs + scan->jobs <= RANGE_JOBS_MAX;
    /* Add the scanned jobs to `range` if it has space for them.  Ranges shrink as their jobs are
     * deleted, so without merging the cache would fill with tiny ranges. */
    if (can_merge) {
        range->jobs += scan->jobs;
        range->read_cost += scan->read_cost;
        remove_ranges(scan->queue, scan->next_range, valid_index);
    } else {
        struct job_range *last_stale = range - 1;
        last_stale->jobs = scan->jobs;
        last_stale->read_cost = scan->read_cost;
        remove_ranges(scan->queue, scan->next_range, valid_index - 1);
    }
}

struct slice claim_scan_jump(struct claim_scan *scan, struct slice job, uint64_t *read_cost)
{
    struct cached_queue *queue = scan->queue;
    size_t first = queue != NULL ? find_range(queue, job) : 0;
    if (queue == NULL || first == queue->n || queue->ranges[first].jobs == 0)
        return slice_of(NULL, 0);
    size_t end = first;
    for (*read_cost = 0; end < queue->n && queue->ranges[end].jobs > 0; end++)
        *read_cost += queue->ranges[end].read_cost;
    size_t ranges_after = queue->n - end;
    /* The scan has just gone through the ranges [scan->next_range, first) key by key, because
     * writes had made their cache entries stale.  Replace those entries with what the scan
     * found. */
    replace_stale_ranges(scan, first);
    *scan = (struct claim_scan){ .queue = queue, .next_range = queue->n - ranges_after };
    return blob_slice(queue->ranges[scan->next_range - 1].last);
}

void claim_scan_record(struct claim_cache *cache, struct claim_scan *scan, struct slice job_prefix,
                       struct slice claim_prefix, struct slice job, uint64_t read_cost)
{
    if (scan->has_overflowed)
        return;
    scan->read_cost += read_cost;
    if (++scan->jobs < RANGE_JOBS_MAX)
        return;
    struct cached_queue *queue =
        scan->queue != NULL ? scan->queue : add_queue(cache, job_prefix, claim_prefix);
    /* If the cached ranges of this job queue take too much memory, drop them all. */
    if (queue->bytes > QUEUE_BYTES_MAX) {
        remove_ranges(queue, 0, queue->n);
        /* Cache nothing more during this scan.  Each range implicitly begins where the previous one
         * ends, and all ranges are now gone.  A new range would thus span every job from the start
         * of the queue, but `scan->jobs` and `scan->read_cost` count only the last few of them. */
        scan->has_overflowed = true;
        return;
    }
    /* The scan has passed `scan->jobs` consecutive jobs that workers have already taken.  Cache
     * them as one key range that ends at `job`, so that later scans can skip them.  The new range
     * replaces any cached ranges that lie within it. */
    size_t first_kept = find_range(queue, job);
    remove_ranges(queue, scan->next_range, first_kept);
    insert_range(queue, scan->next_range,
                 (struct job_range){ blob_copy(job), scan->jobs, scan->read_cost });
    *scan = (struct claim_scan){ .queue = queue, .next_range = scan->next_range + 1 };
}
