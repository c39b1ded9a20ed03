/* log_row.h - a row of the database `log`: consecutive entries, under the index of the last one.
 *
 *     number (4)   count (4)   size (4), record   size (4), record   ...
 *
 * LMDB gives a large value whole pages, which must be adjacent.  Entries that share a row waste
 * less of those pages, and reach the disk in one write.  A file that cannot grow may have only
 * scattered free pages, so a row can also be stored in parts of one page.  A part's key is
 *
 *     index (8)   65,535 minus the parts that follow (2)        both big-endian
 *
 * Parts are numbered consecutively, modulo 2^32, and a row has the number of its first.  So the
 * first and the last row show whether one is missing in between. */
#ifndef STORAGE_LMDB_LOG_ROW_H
#define STORAGE_LMDB_LOG_ROW_H

#include "../lmdb_internals/lmdb_numbers.h"
#include "lmdb_txn.h"

#include <holdfast/blob.h>
#include <holdfast/err.h>
#include <holdfast/raft.h>
#include <holdfast/storage.h>

#include <lmdb.h>

/* 16 pages with LMDB's header, so that later rows fit into the holes that freed ones leave.  A row
 * with a single entry may be larger. */
enum {
    LOG_ROW_SIZE_MAX = 64 * 1024 - LMDB_PAGE_HEADER_BYTES,
    LOG_KEY_SIZE = 10,
    LOG_PART_LAST = UINT16_MAX
};

struct log_row {
    uint32_t number, parts;
    raft_index first, last; /* the entries in `records`; first > last: none */
    struct slice records;   /* with their sizes */
};

/* Part 0 finds the beginning of the row that holds the entry. */
struct slice log_key(raft_index index, unsigned part, unsigned char out[LOG_KEY_SIZE]);
raft_index log_key_index(struct slice key); /* 0 if the key has the wrong size */

/* Joins parts to rows, and owns the bytes of those that had several.  Starts zeroed. */
struct log_joiner {
    struct joined_row *rows; /* the newest first */
    uint32_t missing;        /* parts of the newest */
};

/* Takes the next part.  ERR_NOT_FOUND: more must follow; ERR_CORRUPT: the row is malformed.  After
 * OK each record of *out can be taken, but is not verified. */
enum err log_joiner_add(struct log_joiner *joiner, struct slice key, struct slice value,
                        struct log_row *out);
/* The row with the entry `index`, or the next one; 0: the row after the cursor.  LMDB's code. */
int log_joiner_read(struct log_joiner *joiner, MDB_cursor *cursor, raft_index index,
                    struct log_row *out);
void log_joiner_clear(struct log_joiner *joiner); /* frees its rows */

struct slice log_row_take(struct log_row *row); /* removes the first record, and returns it */

/* Appends the job's entries, and advances *number. */
void log_rows_append(struct lmdb_txn *txn, MDB_dbi dbi, uint32_t *number, const struct log_job *job,
                     bool single_pages);
/* Deletes the entries up to this index.  Reads a row only if part of it remains. */
void log_rows_drop(struct lmdb_txn *txn, MDB_dbi dbi, raft_index last);
/* Deletes the entries from `first` to `last`, which ends the log.  Returns the number of the next
 * row. */
uint32_t log_rows_truncate(struct lmdb_txn *txn, MDB_dbi dbi, raft_index first, raft_index last);

/* The first and last entry under a cursor, and the number of the next row.  LMDB's code:
 * MDB_NOTFOUND if there are none, MDB_CORRUPTED if a row is missing. */
int log_rows_bounds(MDB_cursor *cursor, raft_index *first, raft_index *last, uint32_t *next_number);

#endif
