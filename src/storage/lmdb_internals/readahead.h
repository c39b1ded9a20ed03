/* readahead.h - replaces the kernel's readahead for a state that is too large to stay in memory.
 *
 * Normally a page fault also reads the surrounding 128 KiB or more, which loads a small file
 * quickly.  But with a large file, the extra pages are evicted before they are used, and reading
 * them saturates the disk.  So for a large state, a fault reads only one page.  This module
 * requests more pages only for large rows, forward scans and batches of writes. */
#ifndef STORAGE_LMDB_INTERNALS_READAHEAD_H
#define STORAGE_LMDB_INTERNALS_READAHEAD_H

#include "../lmdb/state_env.h"

#include <holdfast/slice.h>
#include <holdfast/state_store.h>

#include <lmdb.h>

/* Sets env->exceeds_memory and turns the kernel's readahead off when `used_bytes` rises above half
 * of the process's memory.  Reverses both when it falls below 40 %.  `txn` must be read-only. */
void readahead_adjust(struct state_env *env, MDB_txn *txn, uint64_t used_bytes);

/* Call the functions below only while env->exceeds_memory is set.  None of them waits for the disk.
 * The caller zeroes each struct before its first use. */

struct readahead {
    /* The addresses at which the last row that was read ends, and at which the requested pages
     * end. */
    uintptr_t at, requested;
    unsigned pages; /* How many pages in a row have been read in nearly ascending order. */
};

/* Call this before a get reads `row` in LMDB's map.  It requests the pages of a large row.  If the
 * recent rows lay close together in ascending order, it also requests the pages after `row`. */
void readahead_row(struct readahead *scan, struct slice row);

struct leaf_scan {
    /* The address of the leaf page that the cursor is on. */
    uintptr_t page;
    /* How many leaves the scan has passed, and how many beyond the current one have been
     * requested. */
    unsigned passed, ahead;
};

/* Requests the leaves that a forward scan will reach next.  Call this after each forward move of a
 * cursor, with a `key` that points into LMDB's map. */
void readahead_scan(struct leaf_scan *scan, const struct state_env *env, MDB_txn *txn,
                    enum state_table table, struct slice key);

/* Requests the leaf pages that LMDB must read in order to write these `n` changes. */
void readahead_changes(const struct state_env *env, MDB_txn *txn,
                       const struct state_change *changes, size_t n);

#endif
