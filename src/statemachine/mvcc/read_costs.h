/* read_costs.h - the costs that count toward a transaction's read limit, in units of work (work.h).
 *
 * These numbers and formulas are part of the format of the log.  They decide whether a transaction
 * fails for reading too much, and an entry must have the same result on every node and in every
 * release.  So do not tune them: a change needs a new cluster version (cluster_version.h).
 * tests/statemachine/golden records what they add up to.
 *
 * The same holds for the limits that they are compared with: those below, read_max_of in
 * txn/program.c, INLINE_BYTES_MAX, KEY_FRAGMENT_SIZE, and those of batches and transactions in
 * limits.h.  Code that only schedules may use these costs too, but no cost from elsewhere may count
 * toward the read limit. */
#ifndef STATEMACHINE_MVCC_READ_COSTS_H
#define STATEMACHINE_MVCC_READ_COSTS_H

#include <base/limits.h>
#include <base/pattern.h>
#include <base/slice.h>

enum {
    WORK_ITEM = 3,            /* Verifying, decoding and copying one row of TABLE_KEYS. */
    WORK_ROW = 1 + WORK_ITEM, /* Stepping to such a row, and reading it. */
    WORK_LOOKUP = 16,         /* One search for a key in a table. */
    WORK_PERMISSION = 8,      /* Finding a key in a client's permissions. */
    /* The extra cost of each fragment of a key (KEY_FRAGMENT_SIZE) after the first. */
    WORK_FRAGMENT = 4 * WORK_LOOKUP,
    WORK_DELETE = 4 * WORK_LOOKUP, /* Deleting one key of a range or of a lease. */
};

/* What one unit of work pays for. */
enum {
    WORK_READ_BYTES = 256, /* Bytes that are verified and copied. */
    /* Bytes of a stored value that are copied into a new version of the key (`keep_value`), and
     * later written to disk. */
    WORK_COPY_BYTES = 16,
    WORK_SEARCH_BYTES = 4, /* Bytes of a key that are searched for a long delimiter. */
    WORK_MATCH_WORDS = 16, /* Words that pattern_matches processes. */
    WORK_SEARCH_OPS = 2,   /* Operations that delete_simulate_range examines. */
};

enum {
    /* A NOT_EXPENSIVE transaction may read this much, plus an allowance for each operation. */
    ORDINARY_READ_BYTES = 1024 * 1024,
    /* The gets and lists of a MODERATELY_EXPENSIVE transaction may return this much. */
    MODERATE_RESULT_BYTES = 1024 * 1024,
};

/* A put searches this many earlier operations for one that has already authorized its lease.  If it
 * finds none, the lease's keys are read again, which counts toward the read limit. */
enum { AUTHORIZED_LEASE_SEARCH_OPS = 1024 };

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

static inline uint64_t pattern_compile_work(const struct pattern *pattern)
{
    return WORK_LOOKUP * pattern->words;
}

/* Returns true if `key` matches `pattern`.  Sets *cost to the units of work that the test took,
 * which are the same on every node. */
static inline bool mvcc_matches(const struct pattern *pattern, struct slice key, uint64_t *cost)
{
    uint64_t word_count = 0;
    bool is_match = pattern_matches(pattern, key, &word_count);
    *cost = WORK_ITEM + word_count / WORK_MATCH_WORDS;
    return is_match;
}

/* Returns the cost of searching `size` bytes of a key for `delimiter`.  A search for one byte is
 * negligible.  A search for a longer delimiter may do a comparison at every byte of the key. */
static inline uint64_t delimiter_search_work(struct slice delimiter, size_t size)
{
    return delimiter.size > 1 ? WORK_ITEM + size / WORK_SEARCH_BYTES : 0;
}

#endif
