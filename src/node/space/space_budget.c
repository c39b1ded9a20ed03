/* space_budget.c - the arithmetic of one node's disk space.  Nothing here reads a clock, a disk or
 * the node, so every figure can be computed by hand, and is pinned by a table test. */
#include "space_budget.h"

#include <holdfast/arithmetic.h>
#include <holdfast/limits.h>
#include <holdfast/row_charge.h>
#include <holdfast/space_reserves.h>
#include <holdfast/statemachine.h>
#include <holdfast/statemachine_charges.h>

/* ---- what both stores have in common */

enum {
    STEP_PAGES = 64,
    /* A file is allocated at least this far ahead of its need, so that a write after a quiet period
     * does not wait for an allocation. */
    AHEAD_PAGES_MIN = 512,
    /* A file is never allocated further ahead than this, because files do not shrink again. */
    AHEAD_PAGES_MAX = 16 * 1024,
    /* Beyond the minimum, one allocation takes at most a sixteenth of what the disk has left.  The
     * other store, or another node on the same disk, may need the rest more. */
    AHEAD_DISK_DIVISOR = 16,
};

static uint64_t pages(const struct store_space *file, uint64_t count)
{
    return count * file->page_bytes;
}

uint64_t space_budget_step(const struct store_space *file)
{
    return pages(file, STEP_PAGES);
}

/* Returns by how much the file can grow, within LMDB's map, if `disk_left_bytes` must stay free. */
static uint64_t growth(const struct store_space *file, uint64_t disk_left_bytes)
{
    uint64_t in_map = excess(file->limit_bytes, file->allocated_bytes);
    uint64_t on_disk = excess(store_usable_disk_bytes(file), disk_left_bytes);
    return min_u64(in_map, on_disk);
}

static uint64_t capacity(const struct store_space *file, uint64_t disk_left_bytes)
{
    return file->allocated_bytes + growth(file, disk_left_bytes);
}

/* Returns the size to which a file that needs `needed_bytes` should grow now, or 0.  A busy file is
 * allocated ahead by about what it wrote in the last two seconds.  It grows again only when half of
 * that lead is used up, so that allocations are few and large. */
static uint64_t allocation(const struct store_space *file, uint64_t needed_bytes,
                           uint64_t recent_bytes, uint64_t disk_left_bytes)
{
    uint64_t disk_share = growth(file, DISK_RESERVE_BYTES) / AHEAD_DISK_DIVISOR;
    uint64_t ahead = pages(file, AHEAD_PAGES_MIN) + min_u64(recent_bytes, disk_share);
    ahead = min_u64(ahead, pages(file, AHEAD_PAGES_MAX));
    bool is_far_enough_ahead = file->allocated_bytes >= needed_bytes + ahead / 2;
    if (is_far_enough_ahead || growth(file, disk_left_bytes) == 0)
        return 0;
    return min_u64(needed_bytes + ahead, capacity(file, disk_left_bytes));
}

/* ---- the log */

enum {
    /* Clients' entries never get these pages.  A full log must still store a vote or a change of
     * the members, and even dropping old entries writes pages. */
    LOG_RESERVE_PAGES = 256,
    /* The log drops its old entries once less than an eighth of its capacity is spare.  Dropping
     * needs a flush of the state first, and new entries keep arriving meanwhile. */
    LOG_SPARE_DIVISOR = 8,
};

/* Returns the part of the log's file that dropping all old entries would not make available. */
static uint64_t unreclaimable_bytes(const struct log_facts *facts)
{
    /* While an old read transaction keeps freed pages from being reused, the pages of dropped
     * entries could not be reused either. */
    if (facts->file.pinned_bytes > 0)
        return facts->file.pinned_bytes + facts->used_bytes;
    /* Even an empty log has the term, the vote, and LMDB's own pages. */
    return space_budget_step(&facts->file);
}

struct log_budget space_budget_log(const struct log_facts *facts)
{
    const struct store_space *file = &facts->file;
    uint64_t reserve = pages(file, LOG_RESERVE_PAGES);
    uint64_t occupied = reserve + facts->used_bytes + facts->unwritten_bytes;
    uint64_t needed = occupied + facts->demand.wanted_bytes + facts->batch_bytes;
    /* New entries may use most of the disk's last 16 MiB, but old ones are not worth that. */
    uint64_t capacity_for_new = capacity(file, LOG_LEAVES_DISK_BYTES);
    uint64_t capacity_for_old = capacity(file, DISK_RESERVE_BYTES);
    uint64_t entry_bytes = excess(capacity_for_new, reserve + unreclaimable_bytes(facts));
    return (struct log_budget){
        .appendable_bytes = excess(file->allocated_bytes, occupied + file->pinned_bytes),
        .entry_bytes = entry_bytes,
        .free_bytes = excess(capacity_for_old, facts->used_bytes),
        .is_short = needed + capacity_for_old / LOG_SPARE_DIVISOR > capacity_for_old,
        .is_full = entry_bytes < space_budget_step(file),
        .allocate_bytes = allocation(file, needed + file->pinned_bytes, facts->demand.recent_bytes,
                                     LOG_LEAVES_DISK_BYTES),
    };
}

/* ---- the state */

enum {
    /* A flush may use half of the disk's last 16 MiB, so that a node that has fallen slightly short
     * can still apply committed entries.  The other half stays for the log. */
    FLUSH_LEAVES_DISK_BYTES = DISK_RESERVE_BYTES / 2,
    /* On a copy-on-write file system, a snapshot of that file system can make the blocks that the
     * store holds useless.  So new data must also fit on the free disk, and leave this much of
     * it. */
    COPY_ON_WRITE_LEAVES_DISK_BYTES = DISK_RESERVE_BYTES / 2,
    /* A transaction that was refused halfway reports only the space that it had needed so far.
     * Twice that is allocated, so that a large transaction needs few attempts. */
    WANTED_FACTOR = 2,
    /* With less free space than one full allocation, a burst of writes could use up the rest before
     * space is reclaimed at the usual pace. */
    TIGHT_PAGES = AHEAD_PAGES_MAX,
};

/* A full node must be able to delete every key.  That takes the pages which a flush copies, a
 * tombstone for each key, and the stored results of the deletes that have an idempotency key. */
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
    uint64_t free_bytes = excess(capacity_bytes, occupied);
    /* If the file owns less than is occupied, the limit falls below the total already charged. */
    uint64_t charge_limit = excess(facts->flushed.charged + file->allocated_bytes, occupied);
    if (file->copies_on_write) {
        uint64_t disk_bytes = min_u64(store_usable_disk_bytes(file), INT64_MAX);
        uint64_t on_disk = excess(disk_bytes, COPY_ON_WRITE_LEAVES_DISK_BYTES);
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
        .flushable_bytes = excess(capacity(file, FLUSH_LEAVES_DISK_BYTES), unusable),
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
    /* The state machine stops only between operations, so it can change a few more rows than it was
     * allowed.  Applying entries leaves this many of the file's spare pages unused, to absorb
     * that. */
    ENTRY_LEAVES_PAGES = STATE_RESERVE_PAGES / 2,
    /* Deleting compacted history leaves only a quarter.  It frees space, so it must be able to
     * continue when entries no longer fit. */
    SWEEP_LEAVES_PAGES = STATE_RESERVE_PAGES / 4,
    /* At worst a flush copies every page in use, and splits each copy in two. */
    PAGES_AFTER_SPLIT = 2,
};

/* Returns the most space that the flush of one part of the write buffer can take. */
static uint64_t largest_flush(const struct state_stats *state, const struct buffer_usage *part)
{
    uint64_t copied_for_rows = pages(&state->space, STATE_ROW_REWRITE_PAGES * part->segments);
    uint64_t copied_at_most = PAGES_AFTER_SPLIT * state->used_bytes;
    return part->charge + min_u64(copied_for_rows, copied_at_most);
}

uint64_t space_budget_rows(const struct state_stats *state, uint64_t flushable_bytes,
                           const struct buffer_facts *buffer, uint64_t entry_bytes)
{
    uint64_t buffered = largest_flush(state, &buffer->open) + largest_flush(state, &buffer->sealed);
    /* An entry's values count only as far as writes are still allowed.  Beyond that, the state
     * machine refuses them, and they take no space. */
    uint64_t values = min_u64(entry_bytes, buffer->chargeable_bytes);
    uint64_t left_pages = entry_bytes > 0 ? ENTRY_LEAVES_PAGES : SWEEP_LEAVES_PAGES;
    uint64_t spare = excess(flushable_bytes, buffered + values + pages(&state->space, left_pages));
    return spare / pages(&state->space, STATE_ROW_REWRITE_PAGES);
}

/* A write stores what its command carries, or copies what is already stored, as a revert does.  A
 * key is stored in several tables, whose pages may be half empty, hence the generous factor. */
uint64_t space_budget_largest_charge(uint64_t stored_bytes)
{
    enum { CHARGE_PER_BYTE_MAX = 16 };
    return CHARGE_PER_BYTE_MAX * (COMMAND_SIZE_MAX + stored_bytes);
}
