/* log_row.h - a row of the database `log`: consecutive entries, under the index of the last one.
 *
 *     number (4)   count (4)   size (4), record   size (4), record   ...
 *
 * LMDB gives a large value whole pages, and puts them wherever some are free.  Entries that share a
 * row waste less of those pages, and reach the disk in one write.  Rows are numbered consecutively,
 * modulo 2^32, so the first and the last show whether one is missing in between. */
#ifndef STORAGE_LMDB_LOG_ROW_H
#define STORAGE_LMDB_LOG_ROW_H

#include "lmdb_txn.h"

/* 16 pages with LMDB's header, so that later rows fit into the holes that freed ones leave.  A row
 * with a single entry may be larger. */
enum { LOG_ROW_SIZE_MAX = 64 * 1024 - 16 };

struct log_row {
    uint32_t number;
    raft_index first, last; /* the entries in `records`; first > last: none */
    struct slice records;   /* with their sizes */
};

/* False: it is malformed.  Otherwise each of its records can be taken, but is not verified. */
bool log_row_decode(struct slice key, struct slice value, struct log_row *out);
struct slice log_row_take(struct log_row *row); /* removes the first record, and returns it */

/* Appends a row with the first of these entries, and as many more as fit.  Returns how many. */
uint32_t log_row_append(struct lmdb_txn *txn, MDB_dbi dbi, uint32_t number, raft_index first,
                        const struct log_entry *entries, uint32_t n);
/* Deletes the entries up to this one.  Only a row that it has to cut is read. */
void log_rows_drop(struct lmdb_txn *txn, MDB_dbi dbi, raft_index last);
/* Deletes the entries from `first` to `last`, which ends the log.  Returns the number of the next
 * row. */
uint32_t log_rows_truncate(struct lmdb_txn *txn, MDB_dbi dbi, raft_index first, raft_index last);

/* The first and last entry under a cursor, and the number of the next row.  LMDB's code:
 * MDB_NOTFOUND if there are none, MDB_CORRUPTED if a row is missing. */
int log_rows_bounds(MDB_cursor *cursor, raft_index *first, raft_index *last, uint32_t *next_number);

#endif
