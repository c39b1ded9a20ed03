/* work.h - estimates the processor time that reading the tables takes.
 *
 * The event loop must not be blocked for long.  So each long operation gets a budget in `*work`,
 * subtracts the cost of each step from it, and pauses when it reaches 0.  The costs are
 * estimated, in *units of work* of about 50 ns.  "Sharing the event loop" in
 * docs/internals/PROCESS.md has more. */
#ifndef STATEMACHINE_MVCC_WORK_H
#define STATEMACHINE_MVCC_WORK_H

#include <base/limits.h>
#include <base/pattern.h>
#include <base/slice.h>
#include <statemachine/mvcc/mvcc.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/statemachine.h>
#include <storage/state_store.h>

enum {
    WORK_ITEM = 3,    /* The cost of verifying, decoding and copying one row of TABLE_KEYS. */
    WORK_CHANGE = 4,  /* The cost of stepping to the next row of TABLE_REVISIONS and decoding it. */
    WORK_LOOKUP = 16, /* The cost of one search for a key in a table. */
    WORK_PERMISSION = 8,   /* The cost of finding a key in a client's permissions. */
    WORK_READ_BYTES = 256, /* One unit of work verifies and copies this many bytes. */
    WORK_MATCH_STEPS = 16, /* The cost of this many steps of pattern_matches is 1. */
    /* The extra cost of each fragment of a key (KEY_FRAGMENT_SIZE) after the first. */
    WORK_FRAGMENT = 4 * WORK_LOOKUP,
};

static inline uint64_t key_extra_fragments(struct slice key)
{
    return key.size > KEY_FRAGMENT_SIZE ? (key.size - 1) / KEY_FRAGMENT_SIZE : 0;
}

/* Returns the extra processor time that finding or skipping `key` takes, compared with a short
 * key. */
static inline uint64_t key_extra_work(struct slice key)
{
    return WORK_FRAGMENT * key_extra_fragments(key);
}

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

static inline uint64_t pattern_compile_work(const struct pattern *pattern)
{
    return WORK_LOOKUP * pattern->words;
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

/* Returns true if `key` matches `pattern`.  Sets *cost to the units of work that the test took,
 * which are the same on every node. */
static inline bool mvcc_matches(const struct pattern *pattern, struct slice key, uint64_t *cost)
{
    uint64_t steps = 0;
    bool is_match = pattern_matches(pattern, key, &steps);
    *cost = WORK_ITEM + steps / WORK_MATCH_STEPS;
    return is_match;
}

/* Returns the cost of searching `size` bytes of a key for `delimiter`.  A search for one byte is
 * negligible.  A search for a longer delimiter may do a comparison at every byte of the key. */
static inline uint64_t delimiter_search_work(struct slice delimiter, size_t size)
{
    enum { SEARCHED_BYTES_PER_UNIT = 4 };
    return delimiter.size > 1 ? WORK_ITEM + size / SEARCHED_BYTES_PER_UNIT : 0;
}

/* Subtracts from the time budget `*work` the cost of moving `walk` past its current key. */
static inline void mvcc_spend_step(struct mvcc *mvcc, const struct walk *walk, uint64_t *work)
{
    uint64_t amount = 1 + key_extra_work(walk->key);
    if (walk->is_tombstone)
        mvcc->tombstone_scan_work += amount;
    mvcc_spend(mvcc, work, amount);
}

#endif
