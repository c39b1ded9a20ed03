/* lmdb_private.h - what LMDB 0.9 knows about a write transaction's pages, but has no call for. */
#ifndef STORAGE_PAGES_LMDB_PRIVATE_H
#define STORAGE_PAGES_LMDB_PRIVATE_H

#include <lmdb.h>
#include <stddef.h>

/* Ends the process unless LMDB's structures have the expected layout.  `txn` has just begun. */
void lmdb_private_check(MDB_txn *txn);

/* The pages of the file, including those that `txn` has added so far. */
size_t lmdb_private_end_page(MDB_txn *txn);
/* The pages that `txn` has freed: their count, then their numbers.  Has space for 65,535. */
size_t *lmdb_private_freed_pages(MDB_txn *txn);
/* Makes LMDB return MDB_MAP_FULL instead of growing beyond `pages`, which must lie between the end
 * of the file and that of the map.  Returns the previous limit. */
size_t lmdb_private_limit_pages(MDB_env *env, size_t pages);

#endif
