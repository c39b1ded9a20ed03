/* work.h - estimates the processor time that reading the tables takes.
 *
 * The event loop must not be blocked for long.  So each long operation gets a budget in `*work`,
 * subtracts the cost of each step from it, and pauses when it reaches 0.  The costs are
 * estimated, in *units of work* of about 50 ns.  "Sharing the event loop" in
 * docs/internals/PROCESS.md has more.
 *
 * The costs in read_costs.h also decide the results of entries.  All other WORK_ constants only
 * decide when a node pauses, and are not part of the format. */
#ifndef STATEMACHINE_MVCC_WORK_H
#define STATEMACHINE_MVCC_WORK_H

#include <base/pattern.h>
#include <base/slice.h>
#include <statemachine/mvcc/mvcc.h>
#include <statemachine/mvcc/read_costs.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/statemachine.h>
#include <storage/state_store.h>

/* The cost of moving to the next row of TABLE_REVISIONS and decoding it. */
enum { WORK_CHANGE = 4 };

static inline void work_spend(uint64_t *work, uint64_t amount)
{
    *work -= amount < *work ? amount : *work;
}

/* Returns the total time that the store has spent waiting for the disk and verifying the checksums
 * of long keys, in units of work. */
static inline uint64_t store_work(const struct state_store *store)
{
    uint64_t disk_wait = WORK_PER_US * store->waited_us;
    uint64_t key_checksums = WORK_LOOKUP * store->verified_fragments;
    return disk_wait + key_checksums;
}

/* Subtracts `amount` from the budget `*work`.  Also subtracts the time that the store has spent
 * since the last call on two things that only the store can measure: waiting for the disk, and
 * verifying the checksums of long keys.  Every loop that reads rows must call this function.
 * Otherwise a slow disk would make the loop run far beyond its budget. */
static inline void mvcc_spend(struct mvcc *mvcc, uint64_t *work, uint64_t amount)
{
    uint64_t total = store_work(mvcc->tables.store);
    amount += total - mvcc->store_work_spent;
    mvcc->store_work_spent = total;
    mvcc->rows_work += amount;
    work_spend(work, amount);
}

/* Compiles the key pattern `match` into `buf`, and returns `buf`.  Returns NULL if `match` is
 * empty. */
static inline const struct pattern *mvcc_compile(struct slice match, struct pattern *buf,
                                                 uint64_t *work)
{
    if (match.size == 0)
        return NULL;
    pattern_compile(buf, match);
    work_spend(work, pattern_compile_work(buf));
    return buf;
}

/* Returns true if `pattern`, a result of mvcc_compile, is NULL or matches `key`. */
static inline bool mvcc_selects(const struct pattern *pattern, struct slice key, uint64_t *work)
{
    uint64_t cost = 0;
    bool is_match = pattern == NULL || mvcc_matches(pattern, key, &cost);
    work_spend(work, cost);
    return is_match;
}

/* Subtracts from the time budget `*work` the cost of moving `walk` past its current key. */
static inline void mvcc_spend_move(struct mvcc *mvcc, const struct walk *walk, uint64_t *work)
{
    uint64_t amount = 1 + key_extra_work(walk->key);
    if (walk->is_tombstone)
        mvcc->tombstone_scan_work += amount;
    mvcc_spend(mvcc, work, amount);
}

#endif
