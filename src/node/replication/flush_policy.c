/* flush_policy.c - lets changes gather for as long as that saves writes and fits into memory. */
#include "flush_policy.h"

#include "../health/space.h"

#include <holdfast/arithmetic.h>
#include <holdfast/statemachine.h>

enum {
    APPENDED_FLUSH_BYTES = 4 * 1024 * 1024,
    WORK_FLUSH_BYTES = 4 * WORK_BUFFER_BYTES, /* what a unit of work may add to a flush */
};

static uint64_t due_bytes(const struct node *node)
{
    return node->config.cache_bytes / 8 * 5;
}

static uint64_t rewritten_bytes(const struct node *node, const struct buffer_usage *buffer)
{
    return buffer_rewritten_bytes(buffer, &space_last_sample(node)->state);
}

/* The buffer, and the pages that LMDB holds during its flush, or has to read to free them. */
static uint64_t memory_bytes(const struct node *node, const struct buffer_usage *buffer)
{
    return buffer->bytes + max_u64(buffer->bytes, buffer->charge) + rewritten_bytes(node, buffer) +
           (node->state->exceeds_memory ? buffer->freed_bytes : 0);
}

/* The open part, with its pages, may take 3/4.  The rest is for writes during its flush. */
uint64_t flush_limit_work(const struct node *node, uint64_t work)
{
    uint64_t cache = node->config.cache_bytes;
    struct buffer_usage open, sealed;
    statemachine_buffer_usage(node->sm, &open, &sealed);
    uint64_t left = min_u64(excess(cache - cache / 4, memory_bytes(node, &open)),
                            excess(cache, open.bytes + memory_bytes(node, &sealed)));
    return left == 0 ? 0 : min_u64(work, 1 + left / WORK_FLUSH_BYTES);
}

/* A sweep can fill the buffer at once, and writes would then wait for one flush after the other.
 * So it stops where a flush is due, and during a flush at half of the limit for writes. */
uint64_t flush_limit_sweep(const struct node *node, uint64_t work)
{
    struct buffer_usage open, sealed;
    statemachine_buffer_usage(node->sm, &open, &sealed);
    uint64_t most =
        statemachine_sealed(node->sm) ? node->config.cache_bytes / 8 * 3 : due_bytes(node);
    uint64_t left = excess(most, memory_bytes(node, &open));
    uint64_t rows = left / max_u64(space_last_sample(node)->state.space.page_bytes, 1);
    return left == 0 ? 0 : flush_limit_work(node, min_u64(work, 1 + rows * WORK_ROW_MIN));
}

/* Delaying a flush saves writes only for rewritten pages, which may change again.  Once most pages
 * are appended, a delay only makes the flush longer. */
bool flush_is_due(const struct node *node)
{
    struct buffer_usage open, sealed;
    statemachine_buffer_usage(node->sm, &open, &sealed);
    /* Differs between nodes, so that a majority is rarely flushing concurrently. */
    uint64_t jitter = node->config.identity.id % APPENDED_FLUSH_BYTES;
    return memory_bytes(node, &open) >= due_bytes(node) ||
           open.appended_bytes >=
               jitter + max_u64(APPENDED_FLUSH_BYTES, rewritten_bytes(node, &open));
}
