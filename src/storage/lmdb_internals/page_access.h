/* page_access.h - facts about the pages of an open environment, for which LMDB has no call. */
#ifndef STORAGE_LMDB_INTERNALS_PAGE_ACCESS_H
#define STORAGE_LMDB_INTERNALS_PAGE_ACCESS_H

#include <holdfast/blob.h>

#include <lmdb.h>

/* The largest value that takes only one page. */
uint32_t page_capacity(uint32_t page_size);
/* The number of rows that follow `key` on its page; 0 if one has a key longer than `key_max`. */
uint32_t page_count_rest(MDB_txn *txn, const void *key, size_t key_max, struct slice *last);

/* Returns the bytes of the pages that the `n` databases in `dbis` use, together with LMDB's own two
 * databases: its list of free pages, and its list of database names. */
uint64_t lmdb_used_bytes(MDB_txn *txn, const MDB_dbi *dbis, size_t n);

/* 0, or LMDB_TRUNCATED: pages that are in use lie beyond the end of the file. */
int lmdb_check_length(MDB_env *env);
/* The free pages that transactions after *last have freed.  Advances *last.  `txn` only reads. */
uint64_t lmdb_count_freed(MDB_txn *txn, size_t *last);
/* Punches holes into `fd` for the pages that transactions before `oldest` have freed, and for those
 * after the last page.  Returns the bytes of the other free pages.  `txn` reads the last commit,
 * and no write transaction is open. */
uint64_t lmdb_punch_free_pages(MDB_txn *txn, size_t oldest, int fd);

#endif
