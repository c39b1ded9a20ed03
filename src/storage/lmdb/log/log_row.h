/* log_row.h - how log entries are stored in the LMDB database `log`.
 *
 * Consecutive log entries are stored together in a batch, called a *row*.  That saves disk writes,
 * and also space, because LMDB rounds each large value up to whole pages.  A row has this layout,
 * with sizes in bytes:
 *
 *     sequence number (4)   entry count (4)   size (4), entry   size (4), entry   ...
 *
 * A row is normally one LMDB value, and a large value needs adjacent free pages.  If the file has
 * none and cannot grow, the row is cut into several LMDB values of one page each, called *parts*.
 *
 * The sequence number counts LMDB values, so that a lost value shows as a gap in the numbers.  If a
 * row has the number 5 and is cut into three parts, the next row has the number 8. */
#ifndef STORAGE_LMDB_LOG_LOG_ROW_H
#define STORAGE_LMDB_LOG_LOG_ROW_H

#include <base/err.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <storage/lmdb/lmdb_txn.h>
#include <storage/lmdb_internals/lmdb_numbers.h>
#include <storage/log_store.h>

#include <lmdb.h>

/* LOG_ROW_SIZE_MAX limits the size of a row.  Only a row with a single entry may be larger.
 *
 * With LMDB's page header, the limit is exactly 16 pages of 4 KiB.  A value needs adjacent pages,
 * so a much larger one might not fit into the gaps that deleted rows leave. */
enum {
    LOG_ROW_SIZE_MAX = 64 * 1024 - LMDB_PAGE_HEADER_BYTES,
    LOG_ROW_FIELD_SIZE = 4,
    LOG_KEY_SIZE = 10,
    LOG_PART_LAST = UINT16_MAX
};

struct log_row {
    /* The sequence number of this row's first LMDB value.  All values in the log are numbered
     * consecutively, modulo 2^32.  So a lost value is noticed without a scan: a log that runs from
     * number 5 to number 9 must have five values. */
    uint32_t number;
    uint32_t parts; /* How many LMDB values store this row; normally 1. */
    /* The indexes of the first and the last entry in `records`.  log_row_take removes entries from
     * the front, and advances `first`.  Once all are removed, `first` is greater than `last`. */
    raft_index first, last;
    struct slice records; /* The encoded entries, each preceded by its size in 4 bytes. */
};

/* Builds an LMDB key of the log in `out`, and returns it.  The key has two big-endian fields:
 *
 *     index (8 bytes)  The index of the last entry in the row.
 *     part (2 bytes)   LOG_PART_LAST for the row's last part, LOG_PART_LAST - 1 for the part
 *                      before it, and so on.
 *
 * To find the row that holds entry 7, seek the first key at or after log_key(7, 0). */
struct slice log_key(raft_index index, unsigned part, unsigned char out[LOG_KEY_SIZE]);
/* Returns the entry index in an LMDB key of the log, or 0 if the key has the wrong size. */
raft_index log_key_index(struct slice key);

/* Joins the parts of a row, and owns the joined copies until log_joiner_clear.  Zero it before its
 * first use. */
struct log_joiner {
    struct joined_row *rows; /* The list of the copied rows, newest first. */
    uint32_t missing;        /* How many parts of the newest row have not been added yet. */
};

/* Passes the next LMDB key and value to the joiner.  Returns OK if they complete a row, which is
 * then in *out.  The checksums of the row's records are not verified yet.  Returns ERR_NOT_FOUND if
 * the row needs more parts, and ERR_CORRUPT if it is malformed. */
enum err log_joiner_add(struct log_joiner *joiner, struct slice key, struct slice value,
                        struct log_row *out);
/* Reads the row that holds the entry `index`, or else the first row after that index.  If `index`
 * is 0, reads the row after the cursor's position.  Returns 0 or LMDB's error code. */
int log_joiner_read(struct log_joiner *joiner, MDB_cursor *cursor, raft_index index,
                    struct log_row *out);
/* Frees the copies of rows that `joiner` has assembled, which invalidates all pointers to their
 * records.  The joiner can then be used again. */
void log_joiner_clear(struct log_joiner *joiner);

/* Returns true if row.records holds exactly one record for each index of the row. */
bool log_row_is_well_formed(struct log_row row);
/* Removes the first record from `row`, which must not be empty, and returns that record. */
struct slice log_row_take(struct log_row *row);

/* Appends the job's entries to the log.  If `single_pages` is true, writes no LMDB value that is
 * larger than one page.
 *
 * *number is the next sequence number, and this function advances it. */
void log_rows_append(struct lmdb_txn *txn, MDB_dbi dbi, uint32_t *number, const struct log_job *job,
                     bool single_pages);
/* Deletes the entries from the beginning of the log up to the index `last`.  If `last` is in the
 * middle of a row, that row is read and rewritten with its remaining entries.  All earlier rows are
 * deleted without being read. */
void log_rows_drop(struct lmdb_txn *txn, MDB_dbi dbi, raft_index last);
/* Deletes the entries from `first` to `last`.  `last` must be the log's last index.  Returns the
 * sequence number to pass as `*number` to the next log_rows_append. */
uint32_t log_rows_truncate(struct lmdb_txn *txn, MDB_dbi dbi, raft_index first, raft_index last);

/* Sets *first and *last to the indexes of the log's first and last entry.
 *
 * Sets *next_number to the next unused sequence number, for log_rows_append.
 *
 * Returns 0 or LMDB's error code: MDB_NOTFOUND if the log is empty, and MDB_CORRUPTED if a value is
 * missing. */
int log_rows_bounds(MDB_cursor *cursor, raft_index *first, raft_index *last, uint32_t *next_number);

#endif
