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
/* The row that holds this entry.  False: `txn` has failed, perhaps because there is none. */
bool log_row_find(struct lmdb_txn *txn, MDB_dbi dbi, raft_index index, struct log_row *out);
/* Deletes a row that was just found, except for its entries from `first` to `last`, if any. */
void log_row_cut(struct lmdb_txn *txn, MDB_dbi dbi, struct log_row row, raft_index first,
                 raft_index last);

/* The first and last entry under a cursor, and the number of the next row.  LMDB's code:
 * MDB_NOTFOUND if there are none, MDB_CORRUPTED if a row is missing. */
int log_rows_bounds(MDB_cursor *cursor, raft_index *first, raft_index *last, uint32_t *next_number);

#endif
