/* claim_cache.c - keeps a sorted array of blocks for each queue (claim_cache.h).
 *
 * A known block contains at least one job, because deleting a job makes its block stale.  So a scan
 * meets every known block, and all blocks that it passes without a jump are stale.  The scan
 * replaces those stale blocks by known ones. */
#include "claim_cache.h"

#include <holdfast/blob.h>

#include <stdlib.h>
#include <string.h>

enum {
    BLOCK_JOBS_MAX = 16,
    /* If the blocks of one queue need more memory than this, they are dropped, and the queue's pops
     * examine each job.  With keys of 40 bytes, this is enough for 100,000 claims. */
    QUEUE_BYTES_MAX = 512 * 1024,
};

struct block {
    struct blob *last; /* The last key that the block covers.  The key need not exist. */
    uint32_t jobs;     /* The number of jobs in the block, or 0 if the block is stale. */
    uint64_t counted;  /* What examining those jobs counts toward a transaction's read limit. */
};

struct cached_queue {
    struct blob *prefix, *to;
    struct block *blocks;
    size_t n, capacity;
    size_t bytes; /* The memory that the `n` blocks use, with their keys. */
};

/* ---- the blocks of one queue */

static size_t block_bytes(const struct block *block)
{
    return sizeof *block + sizeof *block->last + block->last->size;
}

/* Returns the index of the block that covers `job`, or queue->n if the job is after all blocks. */
static size_t find_block(const struct cached_queue *queue, struct slice job)
{
    size_t low = 0, high = queue->n;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (slice_compare(blob_slice(queue->blocks[middle].last), job) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* Removes the blocks from the index `first` up to, but not including, `end`.  The block at `end`
 * then covers their keys. */
static void remove_blocks(struct cached_queue *queue, size_t first, size_t end)
{
    if (first == end)
        return;
    for (size_t i = first; i < end; i++) {
        queue->bytes -= block_bytes(&queue->blocks[i]);
        blob_unref(queue->blocks[i].last);
    }
    memmove(&queue->blocks[first], &queue->blocks[end], (queue->n - end) * sizeof *queue->blocks);
    queue->n -= end - first;
}

static void insert_block(struct cached_queue *queue, size_t at, struct block block)
{
    if (queue->n == queue->capacity) {
        queue->capacity = queue->capacity > 0 ? 2 * queue->capacity : 4;
        queue->blocks = memory_grow(queue->blocks, queue->capacity, sizeof block);
    }
    memmove(&queue->blocks[at + 1], &queue->blocks[at], (queue->n - at) * sizeof block);
    queue->blocks[at] = block;
    queue->n++;
    queue->bytes += block_bytes(&block);
}

static void make_stale(struct cached_queue *queue, struct slice job)
{
    if (!slice_has_prefix(job, blob_slice(queue->prefix)))
        return;
    size_t at = find_block(queue, job);
    if (at < queue->n)
        queue->blocks[at].jobs = 0;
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
    remove_blocks(queue, 0, queue->n);
    blob_unref(queue->prefix);
    blob_unref(queue->to);
    free(queue->blocks);
    free(queue);
}

static struct cached_queue *add_queue(struct claim_cache *cache, struct slice prefix,
                                      struct slice to)
{
    struct cached_queue *queue = memory_new(sizeof *queue);
    queue->prefix = blob_copy(prefix);
    queue->to = blob_copy(to);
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
        size_t skip = queue->to->size;
        make_stale(queue, key);
        if (slice_has_prefix(key, blob_slice(queue->to)))
            make_stale(queue, slice_of((const char *)key.data + skip, key.size - skip));
    }
}

void claim_cache_clear(struct claim_cache *cache)
{
    while (cache->n > 0)
        drop_last_queue(cache);
}

/* ---- scans */

struct claim_scan claim_scan_begin(struct claim_cache *cache, struct slice prefix, struct slice to)
{
    for (uint32_t i = 0; i < cache->n; i++) {
        struct cached_queue *queue = cache->queues[i];
        if (slice_equal(blob_slice(queue->prefix), prefix) &&
            slice_equal(blob_slice(queue->to), to)) {
            move_to_front(cache, i);
            return (struct claim_scan){ .queue = queue };
        }
    }
    return (struct claim_scan){ 0 };
}

/* Call when the scan has reached the known block at the index `known`.  Replaces the stale blocks
 * before that block, whose jobs the scan has just examined.  Those jobs join the known block if
 * they fit, so that the blocks of finished jobs disappear. */
static void replace_stale_blocks(struct claim_scan *scan, size_t known)
{
    struct block *block = &scan->queue->blocks[known];
    if (block->jobs + scan->jobs <= BLOCK_JOBS_MAX) {
        block->jobs += scan->jobs;
        block->counted += scan->counted;
        remove_blocks(scan->queue, scan->next_block, known);
    } else {
        struct block *last_stale = block - 1;
        last_stale->jobs = scan->jobs;
        last_stale->counted = scan->counted;
        remove_blocks(scan->queue, scan->next_block, known - 1);
    }
}

struct slice claim_scan_jump(struct claim_scan *scan, struct slice job, uint64_t *counted)
{
    struct cached_queue *queue = scan->queue;
    size_t first = queue != NULL ? find_block(queue, job) : 0;
    if (queue == NULL || first == queue->n || queue->blocks[first].jobs == 0)
        return slice_of(NULL, 0);
    size_t end = first;
    for (*counted = 0; end < queue->n && queue->blocks[end].jobs > 0; end++)
        *counted += queue->blocks[end].counted;
    size_t blocks_after = queue->n - end;
    replace_stale_blocks(scan, first);
    *scan = (struct claim_scan){ .queue = queue, .next_block = queue->n - blocks_after };
    return blob_slice(queue->blocks[scan->next_block - 1].last);
}

void claim_scan_pass(struct claim_cache *cache, struct claim_scan *scan, struct slice prefix,
                     struct slice to, struct slice job, uint64_t counted)
{
    scan->counted += counted;
    /* Record a block once it is full.  If the queue exceeds QUEUE_BYTES_MAX below, scan->jobs is
     * not reset.  The count then stays above BLOCK_JOBS_MAX, so this scan records no further block.
     */
    if (++scan->jobs != BLOCK_JOBS_MAX)
        return;
    struct cached_queue *queue = scan->queue != NULL ? scan->queue : add_queue(cache, prefix, to);
    if (queue->bytes > QUEUE_BYTES_MAX) {
        remove_blocks(queue, 0, queue->n);
        return;
    }
    /* The stale block that covers `job` stays, and covers only the keys after `job` from now on. */
    remove_blocks(queue, scan->next_block, find_block(queue, job));
    insert_block(queue, scan->next_block,
                 (struct block){ blob_copy(job), scan->jobs, scan->counted });
    *scan = (struct claim_scan){ .queue = queue, .next_block = scan->next_block + 1 };
}
