/* long_keys.h - the tables of the state, with keys longer than LMDB's 511 bytes.
 *
 * Every access to a table goes through these functions.  Keys have 1..STATE_KEY_MAX bytes and are
 * ordered bytewise.  `dbis` are the STATE_DATABASES handles of the environment.  A function that
 * returns int returns LMDB's code.  Slices point into the map and live as long as the
 * transaction. */
#ifndef STORAGE_LMDB_LONG_KEYS_H
#define STORAGE_LMDB_LONG_KEYS_H

#include "lmdb_txn.h"

enum {
    KEY_SEGMENTS_MAX = (STATE_KEY_MAX + KEY_SEGMENT_SIZE - 1) / KEY_SEGMENT_SIZE,
    KEY_PREFIX_ID_SIZE = 32,
};

/* The number of LMDB rows that lead to a key, its own included. */
static inline size_t key_segments(struct slice key)
{
    return (key.size + KEY_SEGMENT_SIZE - 1) / KEY_SEGMENT_SIZE;
}

/* ---- single keys */

int table_get(MDB_txn *txn, const MDB_dbi *dbis, enum state_table table, struct slice key,
              struct slice *stored);
/* Like lmdb_txn_reserve and lmdb_txn_delete. */
unsigned char *table_reserve(struct lmdb_txn *txn, const MDB_dbi *dbis, enum state_table table,
                             struct slice key, size_t size, bool last);
void table_delete(struct lmdb_txn *txn, const MDB_dbi *dbis, enum state_table table,
                  struct slice key);

/* ---- cursors, in read transactions */

struct table_cursor {
    struct slice key, stored; /* the position, after a seek or step has returned 0 */

    /* Private. */
    MDB_cursor *table, *long_keys; /* the second is opened on first use */
    MDB_dbi long_keys_dbi;
    size_t depth; /* links followed; 0: the position is a row of the table itself */
    struct {
        MDB_val key;
        const void *id; /* of its children */
    } links[KEY_SEGMENTS_MAX - 1];
};

/* `long_keys` 0: the environment has no such database, as the log's. */
int table_cursor_open(struct table_cursor *cursor, MDB_txn *txn, MDB_dbi table, MDB_dbi long_keys);
void table_cursor_close(struct table_cursor *cursor);
/* As state_store_ops.seek and step.  After a failure, only a seek may follow. */
int table_cursor_seek(struct table_cursor *cursor, struct slice key, bool backward);
int table_cursor_step(struct table_cursor *cursor, bool backward);
/* Moves to the last row of the current page, if it is below `bound` (size 0: none) and no key on
 * the way is long.  *steps: in, the most rows to skip; out, the rows skipped, which may be 0. */
int table_cursor_leap(struct table_cursor *cursor, struct slice bound, uint64_t *steps);

/* ---- verification, from rows that cannot be trusted */

struct long_keys_check {
    uint64_t balance; /* ids that links name, minus ids that have rows */
    unsigned char last_id[KEY_PREFIX_ID_SIZE];
    bool malformed;
};

struct table_row {
    enum state_table table;
    struct slice key, stored;
};

/* Takes each LMDB row of a table, or of `long_keys` (DATABASE_LONG_KEYS), in the order of its
 * database.  True if it holds a key and its value, which are then in *out.  `check` starts
 * zeroed. */
bool long_keys_check_row(struct long_keys_check *check, unsigned database, struct slice key,
                         struct slice value, struct table_row *out);
/* After all rows: both a get and a cursor would find every key. */
bool long_keys_are_intact(const struct long_keys_check *check);

#endif
