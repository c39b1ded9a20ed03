/* flush_policy.c - decides when to flush the write buffer.  It estimates the memory that the buffer
 * and its flush need, and compares the estimate with --write-buffer.
 *
 * Flushing late saves disk writes: a page that changes many times is written only once. */
#include <node/apply/flush_policy.h>

#include <base/arithmetic.h>
#include <node/space/space.h>
#include <statemachine/statemachine.h>

enum {
    APPENDED_FLUSH_BYTES = 4 * 1024 * 1024,
    /* The most flush memory that one unit of work can add.  One unit buffers up to
     * WORK_BUFFER_BYTES of changes.  The changes and the LMDB pages for flushing them together need
     * up to 4 times that much memory. */
    FLUSH_BYTES_PER_WORK = 4 * WORK_BUFFER_BYTES,
};

/* Thresholds for the memory that the next flush would need, in eighths of --write-buffer.  That
 * memory is the sum of the buffered changes and the LMDB pages that the flush works on. */
enum {
    /* A sweep pauses at this threshold if a flush is running.  That leaves the rest of the write
     * buffer for clients' writes. */
    SWEEP_DURING_FLUSH_EIGHTHS = 3,
    /* The node starts a flush here, early enough that it can keep applying entries meanwhile. */
    FLUSH_DUE_EIGHTHS = 5,
    /* The node stops applying entries at this threshold. */
    STOP_APPLYING_EIGHTHS = 6,
};

static uint64_t eighths_of_budget(const struct node *node, unsigned eighths)
{
    return node->config.write_buffer_bytes / 8 * eighths;
}

static uint64_t rewritten_bytes(const struct node *node, const struct buffer_usage *buffer)
{
    return buffer_rewritten_bytes(buffer, &space_last_sample(node)->state);
}

/* Estimates the memory needed to flush `buffer`.  The estimate adds up the buffer itself, the new
 * pages that LMDB writes, and the existing pages that LMDB rewrites.  If the state is too large for
 * the page cache, the estimate also counts the old key versions that the flush deletes, because
 * LMDB must first read their pages into memory. */
static uint64_t memory_bytes(const struct node *node, const struct buffer_usage *buffer)
{
    uint64_t new_pages_bytes = max_u64(buffer->bytes, buffer->charge);
    uint64_t read_to_free_bytes = node->state->exceeds_memory ? buffer->freed_bytes : 0;
    return buffer->bytes + new_pages_bytes + rewritten_bytes(node, buffer) + read_to_free_bytes;
}

uint64_t flush_limit_work(const struct node *node, uint64_t work)
{
    struct buffer_usage open, sealed;
    statemachine_buffer_usage(node->sm, &open, &sealed);
    /* New changes go into the buffer `open`.  memory_bytes estimates what flushing that buffer will
     * need.  The estimate may use only part of the --write-buffer size, to leave space for the
     * changes that arrive during the flush. */
    uint64_t left_for_open =
        saturating_sub(eighths_of_budget(node, STOP_APPLYING_EIGHTHS), memory_bytes(node, &open));
    /* `sealed` is being flushed now, so it needs LMDB pages as well.  Until its own flush starts,
     * `open` needs only its own bytes.  The sum must fit into the --write-buffer size. */
    uint64_t left_for_both =
        saturating_sub(node->config.write_buffer_bytes, open.bytes + memory_bytes(node, &sealed));
    uint64_t left = min_u64(left_for_open, left_for_both);
    if (left == 0)
        return 0;
    uint64_t work_to_fill_buffer = 1 + left / FLUSH_BYTES_PER_WORK;
    return min_u64(work, work_to_fill_buffer);
}

/* Returns how much of the time budget `work` may be spent on a sweep.
 *
 * The sweep pauses well before the buffer is full, so that clients' writes need not wait for a
 * flush. */
uint64_t flush_limit_sweep(const struct node *node, uint64_t work)
{
    struct buffer_usage open, sealed;
    statemachine_buffer_usage(node->sm, &open, &sealed);
    bool is_flushing = statemachine_is_flushing(node->sm);
    uint64_t limit =
        eighths_of_budget(node, is_flushing ? SWEEP_DURING_FLUSH_EIGHTHS : FLUSH_DUE_EIGHTHS);
    uint64_t left = saturating_sub(limit, memory_bytes(node, &open));
    uint64_t rows = left / max_u64(space_last_sample(node)->state.space.page_bytes, 1);
    return left == 0 ? 0 : flush_limit_work(node, min_u64(work, 1 + rows * WORK_ROW_MIN));
}

/* Returns true if the write buffer's memory runs short, or if delaying the flush would save few
 * disk writes. */
bool flush_is_due(const struct node *node)
{
    struct buffer_usage open, sealed;
    statemachine_buffer_usage(node->sm, &open, &sealed);
    /* The threshold differs between nodes, so that a majority rarely flushes at the same time. */
    uint64_t jitter = node->config.identity.id % APPENDED_FLUSH_BYTES;
    /* Delaying a flush saves disk writes only on existing pages: one that changes twice is
     * rewritten once.  It saves nothing on data that is appended to fresh pages.  So flush once the
     * appended data outweighs the existing pages to rewrite, and is at least
     * APPENDED_FLUSH_BYTES. */
    uint64_t appended_limit = jitter + max_u64(APPENDED_FLUSH_BYTES, rewritten_bytes(node, &open));
    return memory_bytes(node, &open) >= eighths_of_budget(node, FLUSH_DUE_EIGHTHS) ||
           open.appended_bytes >= appended_limit;
}
