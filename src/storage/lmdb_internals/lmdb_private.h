/* lmdb_private.h - reads and changes LMDB 0.9's private bookkeeping of a write transaction's pages,
 * for which LMDB has no public API. */
#ifndef STORAGE_LMDB_INTERNALS_LMDB_PRIVATE_H
#define STORAGE_LMDB_INTERNALS_LMDB_PRIVATE_H

#include <lmdb.h>
#include <stddef.h>

/* Ends the process unless LMDB's private structures have the layout that this module expects.
 * `txn` must be a write transaction that has changed nothing yet. */
void lmdb_private_check(MDB_txn *txn);

/* Returns the number of pages in the file, including those that `txn` has added so far. */
size_t lmdb_private_end_page(MDB_txn *txn);

/* Returns the number of pages that `txn` has freed so far.  The commit adds them to the free list.
 */
size_t lmdb_private_count_freed(MDB_txn *txn);
/* Removes one page from those that `txn` has freed, and returns its number.  The commit will not
 * add that page to the free list.  `txn` must have freed a page. */
size_t lmdb_private_take_freed(MDB_txn *txn);
/* Makes the commit of `txn` add `page` to the free list.  The page must be neither in use nor in
 * that list already, and `txn` must have freed fewer than 65,535 pages. */
void lmdb_private_add_freed(MDB_txn *txn, size_t page);

/* Makes LMDB return MDB_MAP_FULL instead of growing the file beyond `pages`.  That limit must lie
 * between the file's current last page and the end of the map.  Returns the previous limit. */
size_t lmdb_private_limit_pages(MDB_env *env, size_t pages);

/* LMDB reports a partial write to a full disk as EIO, like a real I/O error.  The two can be
 * distinguished, because only a real I/O error also sets errno to EIO.  Returns ENOSPC for such a
 * partial write, and otherwise `code`.  Call this right after the LMDB call that returned `code`,
 * before errno changes. */
int lmdb_private_correct_error(int code);

#endif
