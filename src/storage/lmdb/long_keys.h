/* long_keys.h - the tables of the state, with keys longer than LMDB's 511 bytes, and rows larger
 * than a page.
 *
 * Every access to a table goes through these functions.  Keys have 1..STATE_KEY_MAX bytes and are
 * ordered bytewise.  `dbis` are the STATE_DATABASES handles of the environment.  A function that
 * returns int returns LMDB's code.  Slices point into the map and live as long as the
 * transaction, unless the row is in parts: then they point into a copy.  If its parts are damaged,
 * `stored` may be their id, which value_load rejects. */
#ifndef STORAGE_LMDB_LONG_KEYS_H
#define STORAGE_LMDB_LONG_KEYS_H

#include "../lmdb_internals/parts.h"
#include "lmdb_txn.h"

#include <holdfast/blob.h>
#include <holdfast/limits.h>
#include <holdfast/storage.h>

#include <lmdb.h>

enum {
    KEY_SEGMENTS_MAX = (STATE_KEY_MAX + KEY_SEGMENT_SIZE - 1) / KEY_SEGMENT_SIZE,
    KEY_PREFIX_ID_SIZE = 32,
    LEAF_HEADER_SIZE = 3, /* table (1), size of the key (2) */
};

/* The number of LMDB rows that lead to a key, its own included. */
static inline size_t key_segments(struct slice key)
{
    return (key.size + KEY_SEGMENT_SIZE - 1) / KEY_SEGMENT_SIZE;
}

/* ---- single keys */

/* The caller must release *copy if it was set, even after a failure.  `parts` may be NULL. */
int table_get(MDB_txn *txn, const MDB_dbi *dbis, enum state_table table, struct slice key,
              struct slice *stored, struct blob **copy, struct parts_reader *parts);
/* Adds the checksum. */
void table_put(struct lmdb_txn *txn, const MDB_dbi *dbis, const struct state_change *change);
void table_delete(struct lmdb_txn *txn, const MDB_dbi *dbis, enum state_table table,
                  struct slice key);

/* ---- cursors, in read transactions */

struct table_cursor {
    struct slice key, stored;   /* the position, after a seek or step has returned 0 */
    struct blob *copies[2];     /* the latest row in parts, and the one before; or NULL */
    struct parts_reader *parts; /* NULL unless the caller sets it */

    /* Private. */
    MDB_cursor *table, *long_keys; /* the second is opened on first use */
    const MDB_dbi *dbis;
    size_t depth; /* links followed; 0: the position is a row of the table itself */
    struct {
        MDB_val key;
        const void *id; /* of its children */
    } links[KEY_SEGMENTS_MAX - 1];
};

/* In the log, the handles of `long_keys` and `parts` are 0. */
int table_cursor_open(struct table_cursor *cursor, MDB_txn *txn, MDB_dbi table,
                      const MDB_dbi *dbis);
void table_cursor_close(struct table_cursor *cursor);
/* As state_store_ops.seek and step.  After a failure, only a seek may follow. */
int table_cursor_seek(struct table_cursor *cursor, struct slice key, bool backward);
int table_cursor_step(struct table_cursor *cursor, bool backward);
/* A move does not read the parts of a value.  This does, if parts_is_id(cursor->stored). */
void table_cursor_join(struct table_cursor *cursor);
/* Moves to the last row of the current page, if it is below `bound` (size 0: none) and no key on
 * the way is long.  *steps: in, the most rows to skip; out, the rows skipped, which may be 0. */
int table_cursor_leap(struct table_cursor *cursor, struct slice bound, uint64_t *steps);

/* ---- verification, from rows that cannot be trusted */

struct long_keys_check {
    uint64_t balance; /* ids that rows name, minus ids that have rows */
    struct parts_joiner parts;
    unsigned char last_id[KEY_PREFIX_ID_SIZE];
    bool malformed;
};

struct table_row {
    enum state_table table;
    struct slice key, stored;
};

/* Takes each LMDB row of each database, in order.  True if it completes a key and its value, which
 * are then in *out until the next call.  `check` starts zeroed. */
bool long_keys_check_row(struct long_keys_check *check, unsigned database, struct slice key,
                         struct slice value, struct table_row *out);
/* Frees what `check` holds.  True: both a get and a cursor would find every row. */
bool long_keys_check_finish(struct long_keys_check *check);

#endif
