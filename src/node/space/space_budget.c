/* space_budget.c - computes one node's disk space budget (see space_budget.h).  The functions are
 * pure: they read no clock, no disk and no state of the node.  So their results can be worked out
 * by hand, and are checked by a table-driven test. */
#include <node/space/space_budget.h>

#include <base/arithmetic.h>
#include <base/limits.h>
#include <node/space_reserves.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_charges.h>
#include <storage/row_charge.h>

/* ---- what both stores have in common */

enum {
    GRANULE_PAGES = 64,
    /* Disk space for a file is allocated at least this many pages beyond what the file needs now,
     * so that a write after a quiet period does not have to wait for an allocation. */
    AHEAD_PAGES_MIN = 512,
    /* A file gets at most this many pages beyond what it needs now.  Files never shrink, so
     * preallocating too much would waste disk space for good. */
    AHEAD_PAGES_MAX = 16 * 1024,
    /* The space that is preallocated for a file is at most AHEAD_PAGES_MIN pages plus a sixteenth
     * of the disk's free space.  One file must not take it all, because the log, the state and
     * possibly other nodes share the disk. */
    AHEAD_DISK_DIVISOR = 16,
};

static uint64_t pages(const struct store_space *file, uint64_t count)
{
    return count * file->page_bytes;
}

uint64_t space_budget_granule(const struct store_space *file)
{
    return pages(file, GRANULE_PAGES);
}

/* Returns how many bytes the file can still grow by, without exceeding LMDB's map size and while
 * leaving `disk_left_bytes` free on the disk. */
static uint64_t growth(const struct store_space *file, uint64_t disk_left_bytes)
{
    uint64_t in_map = saturating_sub(file->limit_bytes, file->allocated_bytes);
    uint64_t on_disk = saturating_sub(store_usable_disk_bytes(file), disk_left_bytes);
    return min_u64(in_map, on_disk);
}

static uint64_t capacity(const struct store_space *file, uint64_t disk_left_bytes)
{
    return file->allocated_bytes + growth(file, disk_left_bytes);
}

/* Returns the size to which the file should be preallocated now: `needed_bytes` plus a margin.
 * Returns 0 to leave the file as it is.  `recent_bytes` is about what was written in the last two
 * seconds. */
static uint64_t allocation(const struct store_space *file, uint64_t needed_bytes,
                           uint64_t recent_bytes, uint64_t disk_left_bytes)
{
    uint64_t disk_share = growth(file, DISK_RESERVE_BYTES) / AHEAD_DISK_DIVISOR;
    uint64_t margin = pages(file, AHEAD_PAGES_MIN) + min_u64(recent_bytes, disk_share);
    margin = min_u64(margin, pages(file, AHEAD_PAGES_MAX));
    /* To keep allocations few and large, wait until half of the margin is used up. */
    bool has_half_of_margin = file->allocated_bytes >= needed_bytes + margin / 2;
    if (has_half_of_margin || growth(file, disk_left_bytes) == 0)
        return 0;
    return min_u64(needed_bytes + margin, capacity(file, disk_left_bytes));
}

/* ---- the log */

enum {
    /* This many pages of the log's file are never used for clients' writes.  A full log must still
     * be able to store a vote or a membership change, and even dropping old entries needs free
     * pages. */
    LOG_RESERVE_PAGES = 256,
    /* The log drops its old entries once less than an eighth of its capacity is free.  It must
     * start that early because entries can be dropped only after the state has been flushed, and
     * new entries keep arriving during that flush. */
    LOG_SPARE_DIVISOR = 8,
};

/* Returns how many bytes of the log's file would stay unavailable even if all old entries were
 * dropped. */
static uint64_t unreclaimable_bytes(const struct log_facts *facts)
{
    /* If `pinned_bytes` is not 0, dropping entries would gain no space, so all used pages count as
     * unreclaimable. */
    if (facts->file.pinned_bytes > 0)
        return facts->file.pinned_bytes + facts->used_bytes;
    /* Even an empty log needs a little space, for the term, the vote and LMDB's own pages. */
    return space_budget_granule(&facts->file);
}

struct log_budget space_budget_log(const struct log_facts *facts)
{
    const struct store_space *file = &facts->file;
    uint64_t reserve = pages(file, LOG_RESERVE_PAGES);
    uint64_t occupied = reserve + facts->used_bytes + facts->unwritten_bytes;
    uint64_t needed = occupied + facts->demand.wanted_bytes + facts->batch_bytes;
    uint64_t max_file_bytes = capacity(file, LOG_LEAVES_DISK_BYTES);
    /* The log drops old entries to keep its file below this size. */
    uint64_t preferred_max_bytes = capacity(file, DISK_RESERVE_BYTES);
    uint64_t entry_bytes = saturating_sub(max_file_bytes, reserve + unreclaimable_bytes(facts));
    return (struct log_budget){
        .appendable_bytes = saturating_sub(file->allocated_bytes, occupied + file->pinned_bytes),
        .entry_bytes = entry_bytes,
        .free_bytes = saturating_sub(preferred_max_bytes, facts->used_bytes),
        .is_short = needed + preferred_max_bytes / LOG_SPARE_DIVISOR > preferred_max_bytes,
        .is_full = entry_bytes < space_budget_granule(file),
        .allocate_bytes = allocation(file, needed + file->pinned_bytes, facts->demand.recent_bytes,
                                     LOG_LEAVES_DISK_BYTES),
    };
}

/* ---- the state */

enum {
    /* A flush of the write buffer must leave this many bytes of the disk free for the log.  That is
     * only half of the log's reserve.  The flush may use the other half, so that a nearly full node
     * can still store the changes of committed entries. */
    FLUSH_LEAVES_DISK_BYTES = DISK_RESERVE_BYTES / 2,
    /* On a copy-on-write file system, even overwriting a preallocated block may need a new block,
     * for example after a file system snapshot.  So there, new data must also fit into the disk's
     * free space, with this many bytes to spare. */
    COPY_ON_WRITE_LEAVES_DISK_BYTES = DISK_RESERVE_BYTES / 2,
    /* If a write is waiting for N bytes of space, the node tries to allocate WANTED_FACTOR * N.
     * The write may be a transaction that ran out of space halfway, so N may cover only the puts up
     * to that point.  With just N bytes, each retry would get only one put further. */
    WANTED_FACTOR = 2,
    /* Space counts as tight if the state file can take fewer than this many more pages, even by
     * growing.  A burst of writes could then soon fill the file, so the node hurries to reclaim
     * space. */
    TIGHT_PAGES = AHEAD_PAGES_MAX,
};

/* Returns the bytes to reserve so that a node with a full disk can still delete every key.  The
 * reserve covers:
 *   - the pages that LMDB copies during a flush;
 *   - the row that each delete will add to the key's history, charged in advance (`prepaid`);
 *   - the stored results of deletes that have an idempotency key. */
static uint64_t state_reserve(const struct state_facts *facts)
{
    uint64_t for_copied_pages = pages(&facts->file, STATE_RESERVE_PAGES);
    return for_copied_pages + facts->flushed.prepaid + facts->flushed.result_reserve;
}

struct state_budget space_budget_state(const struct state_facts *facts)
{
    const struct store_space *file = &facts->file;
    uint64_t unusable = facts->used_bytes + file->pinned_bytes;
    uint64_t occupied = unusable + state_reserve(facts);
    uint64_t capacity_bytes = capacity(file, DISK_RESERVE_BYTES);
    uint64_t free_bytes = saturating_sub(capacity_bytes, occupied);
    /* At the last flush of the write buffer, the total of all charges was `flushed.charged`.  All
     * later writes must fit into `allocated_bytes` - `occupied`. */
    uint64_t charge_limit =
        saturating_sub(facts->flushed.charged + file->allocated_bytes, occupied);
    if (file->copies_on_write) {
        uint64_t disk_bytes = min_u64(store_usable_disk_bytes(file), INT64_MAX);
        uint64_t on_disk = saturating_sub(disk_bytes, COPY_ON_WRITE_LEAVES_DISK_BYTES);
        charge_limit = min_u64(charge_limit, facts->flushed.charged + on_disk);
        free_bytes = min_u64(free_bytes, on_disk);
    }
    uint64_t for_next_flush = facts->unflushed_charge + facts->rewritten_bytes;
    uint64_t needed = occupied + for_next_flush + WANTED_FACTOR * facts->demand.wanted_bytes;
    return (struct state_budget){
        .reserve_bytes = state_reserve(facts),
        .occupied_bytes = occupied,
        .capacity_bytes = capacity_bytes,
        .charge_limit = charge_limit,
        .free_bytes = free_bytes,
        .flushable_bytes = saturating_sub(capacity(file, FLUSH_LEAVES_DISK_BYTES), unusable),
        .is_tight = free_bytes < pages(file, TIGHT_PAGES),
        .allocate_bytes = allocation(file, needed, facts->demand.recent_bytes, DISK_RESERVE_BYTES),
    };
}

bool space_reserves_fit(const struct state_stats *state, struct charges flushed,
                        uint64_t *needed_disk_bytes)
{
    struct state_facts facts = { .file = state->space,
                                 .used_bytes = state->used_bytes,
                                 .flushed = flushed };
    struct state_budget budget = space_budget_state(&facts);
    *needed_disk_bytes = budget.occupied_bytes + DISK_RESERVE_BYTES;
    return budget.occupied_bytes <= budget.capacity_bytes;
}

/* ---- the write buffer */

enum {
    /* A safety margin: the row limit for applying log entries (space_budget_rows) leaves this many
     * pages free.  The state machine cannot stop in the middle of an operation, so it may change a
     * few rows more than the limit allows.  Those rows use the margin. */
    ENTRY_MARGIN_PAGES = STATE_RESERVE_PAGES / 2,
    /* The same kind of margin for a sweep.  A sweep frees space, but first needs pages for LMDB's
     * copies.  Its margin is smaller, so that it can still run when the state file is too full to
     * apply log entries. */
    SWEEP_MARGIN_PAGES = STATE_RESERVE_PAGES / 4,
    /* In the worst case, a flush of the write buffer turns one existing page into two new ones:
     * LMDB copies the page, and then splits the copy. */
    PAGES_AFTER_SPLIT = 2,
};

/* Returns an upper bound on the space that the buffered `changes` will take in the state file when
 * they are flushed. */
static uint64_t largest_flush(const struct state_stats *state, const struct buffer_usage *changes)
{
    uint64_t copied_for_rows = pages(&state->space, STATE_ROW_REWRITE_PAGES * changes->fragments);
    uint64_t copied_at_most = PAGES_AFTER_SPLIT * state->used_bytes;
    return changes->charge + min_u64(copied_for_rows, copied_at_most);
}

uint64_t space_budget_rows(const struct state_stats *state, uint64_t flushable_bytes,
                           const struct buffer_facts *buffer, uint64_t entry_bytes)
{
    uint64_t buffered = largest_flush(state, &buffer->open) + largest_flush(state, &buffer->sealed);
    /* Leave space for the values in the log entry that is about to be applied.  The state machine
     * refuses a write that needs more than `chargeable_bytes` of disk space, so never leave more
     * than that. */
    uint64_t values = min_u64(entry_bytes, buffer->chargeable_bytes);
    uint64_t left_pages = entry_bytes > 0 ? ENTRY_MARGIN_PAGES : SWEEP_MARGIN_PAGES;
    uint64_t spare =
        saturating_sub(flushable_bytes, buffered + values + pages(&state->space, left_pages));
    return spare / pages(&state->space, STATE_ROW_REWRITE_PAGES);
}

uint64_t space_budget_largest_charge(uint64_t stored_bytes)
{
    /* A byte of data can take this many bytes on disk, because keys are stored in several tables,
     * whose pages may be half empty. */
    enum { CHARGE_PER_BYTE_MAX = 16 };
    /* A command can write more than its own size.  For example, a revert to an earlier revision may
     * write every stored value again. */
    uint64_t largest_write_bytes = COMMAND_SIZE_MAX + stored_bytes;
    return CHARGE_PER_BYTE_MAX * largest_write_bytes;
}
