/* readahead.h - replaces the kernel's readahead for a state that is too large to stay in memory.
 *
 * A page fault reads the surrounding 128 KiB or more.  That warms a small file quickly.  The extra
 * pages of a large one are evicted before they are used, and reading them saturates the disk.  So
 * there a fault reads one page, and more are requested only for large rows, forward scans and
 * flushes. */
#ifndef STORAGE_LMDB_INTERNALS_READAHEAD_H
#define STORAGE_LMDB_INTERNALS_READAHEAD_H

#include "../lmdb/state_env.h"

#include <holdfast/blob.h>
#include <holdfast/storage.h>

#include <lmdb.h>

/* Sets env->exceeds_memory above half of the process's memory, and clears it below 40 %.  `txn` is
 * read-only. */
void readahead_adjust(struct state_env *env, MDB_txn *txn, uint64_t used_bytes);

/* Call the functions below only while the state exceeds memory.  They do not wait, and each struct
 * starts zeroed. */

struct readahead {
    uintptr_t at, requested; /* the end of the last row, and of the last request */
    unsigned pages;          /* length of the current run of nearby pages */
};

/* Call before a get reads a row.  Requests its pages, and those after it if the rows before were
 * near. */
void readahead_row(struct readahead *scan, struct slice row);

struct leaf_scan {
    uintptr_t page;
    unsigned passed, ahead; /* leaves passed so far; leaves requested beyond the current one */
};

/* Call after each forward move of a cursor.  `key` is in the map. */
void readahead_scan(struct leaf_scan *scan, const struct state_env *env, MDB_txn *txn,
                    enum state_table table, struct slice key);

/* Requests the leaves that these changes will rewrite. */
void readahead_changes(const struct state_env *env, MDB_txn *txn,
                       const struct state_change *changes, size_t n);

#endif
