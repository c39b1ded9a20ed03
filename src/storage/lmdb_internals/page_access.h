/* page_access.h - facts about the pages of an open LMDB environment, for which LMDB has no public
 * call. */
#ifndef STORAGE_LMDB_INTERNALS_PAGE_ACCESS_H
#define STORAGE_LMDB_INTERNALS_PAGE_ACCESS_H

#include <lmdb.h>
#include <stddef.h>
#include <stdint.h>

/* Returns the size of the largest value that fits into a single overflow page. */
uint32_t page_capacity(uint32_t page_size);

/* Returns the total size in bytes of the pages that are in use by the `n` databases in `dbis` and
 * by LMDB's two internal databases (the free list and the list of database names). */
uint64_t lmdb_used_bytes(MDB_txn *txn, const MDB_dbi *dbis, size_t n);

/* Sets *offset to the position in the data file of a committed `value` that has pages of its own.
 * Returns 0, an errno, or MDB_CORRUPTED if the header of its first page is damaged. */
int lmdb_locate_large_value(int fd, uint32_t page_size, MDB_val value, uint64_t *offset);
/* Writes both meta pages again, unchanged, so that the next flush includes them.  No write
 * transaction may be open.  Returns 0 or an errno. */
int lmdb_rewrite_meta_pages(int fd, uint32_t page_size);

/* Returns LMDB_TRUNCATED if pages that are in use lie beyond the end of the data file.  Otherwise
 * returns 0, or another error code of LMDB. */
int lmdb_check_length(MDB_env *env);
/* Counts the pages on LMDB's free list that were freed by transactions with an id above *last.
 * Advances *last to the newest of those transactions, so that the next call counts only pages freed
 * since.  `txn` must be read-only. */
uint64_t lmdb_count_freed(MDB_txn *txn, size_t *last);
/* Gives disk blocks back to the file system, by punching holes into the data file `fd`.  `oldest`
 * is the id of the oldest transaction that a reader has open.  The holes cover the pages that were
 * freed before that transaction, and any space after the last page.
 *
 * Pages that were freed later keep their blocks, because readers may still need them.  Returns the
 * size in bytes of these kept pages, not of the holes.
 *
 * `txn` is used to read the free list.  It must be a read transaction on the latest commit, and no
 * write transaction may be open. */
uint64_t lmdb_punch_free_pages(MDB_txn *txn, size_t oldest, int fd);

#endif
