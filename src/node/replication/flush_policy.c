/* flush_policy.c - lets changes gather for as long as that saves writes and fits into memory. */
#include "flush_policy.h"

#include "../health/space.h"

#include <holdfast/arithmetic.h>
#include <holdfast/statemachine.h>

enum {
    APPENDED_FLUSH_BYTES = 4 * 1024 * 1024,
    WORK_FLUSH_BYTES = 4 * WORK_BUFFER_BYTES, /* what a unit of work may add to a flush */
};

/* Limits. */
enum { SWEEP_DURING_FLUSH_EIGHTHS = 3, FLUSH_DUE_EIGHTHS = 5, OPEN_PART_MAX_EIGHTHS = 6 };

static uint64_t eighths_of_budget(const struct node *node, unsigned eighths)
{
    return node->config.cache_bytes / 8 * eighths;
}

static uint64_t rewritten_bytes(const struct node *node, const struct buffer_usage *buffer)
{
    return buffer_rewritten_bytes(buffer, &space_last_sample(node)->state);
}

/* The buffer, and the pages that LMDB holds during its flush, or has to read to free them. */
static uint64_t memory_bytes(const struct node *node, const struct buffer_usage *buffer)
{
    uint64_t new_pages_bytes = max_u64(buffer->bytes, buffer->charge);
    uint64_t read_to_free_bytes = node->state->exceeds_memory ? buffer->freed_bytes : 0;
    return buffer->bytes + new_pages_bytes + rewritten_bytes(node, buffer) + read_to_free_bytes;
}

/* The open part, with its pages, may take 3/4.  The rest is for writes during its flush. */
uint64_t flush_limit_work(const struct node *node, uint64_t work)
{
    struct buffer_usage open, sealed;
    statemachine_buffer_usage(node->sm, &open, &sealed);
    uint64_t left_for_open =
        excess(eighths_of_budget(node, OPEN_PART_MAX_EIGHTHS), memory_bytes(node, &open));
    uint64_t left_for_both =
        excess(node->config.cache_bytes, open.bytes + memory_bytes(node, &sealed));
    uint64_t left = min_u64(left_for_open, left_for_both);
    return left == 0 ? 0 : min_u64(work, 1 + left / WORK_FLUSH_BYTES);
}

/* A sweep can fill the buffer at once, and writes would then wait for one flush after the other.
 * So it stops where a flush is due, and during a flush at half of the limit for writes. */
uint64_t flush_limit_sweep(const struct node *node, uint64_t work)
{
    struct buffer_usage open, sealed;
    statemachine_buffer_usage(node->sm, &open, &sealed);
    bool is_flushing = statemachine_sealed(node->sm);
    uint64_t limit =
        eighths_of_budget(node, is_flushing ? SWEEP_DURING_FLUSH_EIGHTHS : FLUSH_DUE_EIGHTHS);
    uint64_t left = excess(limit, memory_bytes(node, &open));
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
    uint64_t appended_limit = jitter + max_u64(APPENDED_FLUSH_BYTES, rewritten_bytes(node, &open));
    return memory_bytes(node, &open) >= eighths_of_budget(node, FLUSH_DUE_EIGHTHS) ||
           open.appended_bytes >= appended_limit;
}
