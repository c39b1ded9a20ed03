/* readahead.h - replaces the kernel's readahead for a state that is too large to stay in memory.
 *
 * A page fault reads the surrounding 128 KiB or more.  That warms a small file quickly.  The extra
 * pages of a large one are evicted before they are used, and reading them saturates the disk.  So
 * there a fault reads one page, and more are requested only for large rows and forward scans. */
#ifndef STORAGE_PAGES_READAHEAD_H
#define STORAGE_PAGES_READAHEAD_H

#include "../lmdb/state_env.h"

/* A reader's position in a table.  Starts zeroed. */
struct readahead {
    uintptr_t at, requested; /* the end of the last row, and of the last request */
    unsigned pages;          /* length of the current run of nearby pages */
};

/* Sets env->exceeds_memory above half of the process's memory, and clears it below 40 %.  `txn` is
 * read-only. */
void readahead_adjust(struct state_env *env, MDB_txn *txn, uint64_t used_bytes);

/* While the state exceeds memory: call before a row in the map is read. */
void readahead_row(struct readahead *scan, struct slice row);

#endif
