/* readahead.h - replaces the kernel's readahead for a state that is too large to stay in memory.
 *
 * Normally a page fault also reads the surrounding 128 KiB or more, which loads a small file
 * quickly.  But with a large file, the extra pages are evicted before they are used, and reading
 * them saturates the disk.  So for a large state the kernel's readahead is turned off, and a fault
 * reads only one page.  This module then asks for further pages where that pays off: for large
 * rows, forward scans and batches of writes. */
#ifndef STORAGE_LMDB_INTERNALS_READAHEAD_H
#define STORAGE_LMDB_INTERNALS_READAHEAD_H

#include <base/slice.h>
#include <storage/lmdb/state/state_env.h>
#include <storage/state_store.h>

#include <lmdb.h>

/* Turns the kernel's readahead off, and sets env->exceeds_memory, if the state's size `used_bytes`
 * is above 50 % of the process's memory limit.  Undoes both once the size is below 40 % of that
 * limit.  `txn` must be read-only. */
void readahead_adjust(struct state_env *env, MDB_txn *txn, uint64_t used_bytes);

/* Call the functions below only while env->exceeds_memory is set.  None of them waits for the disk.
 * The caller zeroes each struct before its first use. */

struct readahead {
    /* Two addresses in LMDB's map: `at` is the end of the last row that was read, and `requested`
     * is the end of the pages that the kernel has been asked to read ahead. */
    uintptr_t at, requested;
    /* How many times in a row the reads have advanced to a nearby later page of the file.  A jump
     * to a distant address resets the count to 0.  The count stops at SCAN_PAGES_MIN. */
    unsigned pages;
};

/* Call this before a lookup reads `row` from LMDB's map.  If the row is large, this asks the kernel
 * to load its pages.  If recent lookups have moved forward through the file in small steps, it also
 * asks for the pages after `row`. */
void readahead_row(struct readahead *scan, struct slice row);

struct leaf_scan {
    /* The address of the leaf page that the cursor is on. */
    uintptr_t page;
    /* `passed` counts the leaf pages that the scan has passed.  `ahead` counts the leaf pages after
     * the current one that have already been requested from the disk. */
    unsigned passed, ahead;
};

/* Asks the kernel to prefetch the leaf pages that a forward scan will reach next.  Call this after
 * each forward move of a cursor, with a `key` that points into LMDB's map. */
void readahead_scan(struct leaf_scan *scan, const struct state_env *env, MDB_txn *txn,
                    enum state_table table, struct slice key);

/* Starts reading ahead the leaf pages that LMDB will need in order to write these `n` changes. */
void readahead_changes(const struct state_env *env, MDB_txn *txn,
                       const struct state_change *changes, size_t n);

#endif
