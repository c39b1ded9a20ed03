/* long_keys.h - reads and writes the tables of the state.  It adds two things that LMDB lacks: keys
 * longer than 511 bytes, and storage of large values in pages that need not be adjacent.
 *
 * Every access to a table goes through these functions.  Keys have 1 to STATE_KEY_MAX bytes, and
 * are ordered bytewise.  `dbis` is the array of the environment's STATE_DATABASES handles.  A
 * function that returns int returns 0 or LMDB's error code.
 *
 * The results point into LMDB's map, and are valid as long as the transaction.  The exception is a
 * large row, which is stored in parts and returned as a copy.  If the parts are damaged, the
 * result's `stored` may hold just the id of the parts, which value_load then rejects. */
#ifndef STORAGE_LMDB_LONG_KEYS_H
#define STORAGE_LMDB_LONG_KEYS_H

#include "../lmdb_internals/parts.h"
#include "lmdb_txn.h"

#include <holdfast/blob.h>
#include <holdfast/limits.h>
#include <holdfast/slice.h>
#include <holdfast/state_store.h>

#include <lmdb.h>

enum {
    KEY_SEGMENTS_MAX = (STATE_KEY_MAX + KEY_SEGMENT_SIZE - 1) / KEY_SEGMENT_SIZE,
    KEY_PREFIX_ID_SIZE = 32,
    /* A long key's value is stored after a header: 1 byte for the table, and 2 for the size of the
     * key. */
    LEAF_HEADER_SIZE = 3,
};

/* A long key is cut into segments of KEY_SEGMENT_SIZE bytes, each of which takes one LMDB row.
 * This returns the number of segments, which is 1 for a short key. */
static inline size_t key_segments(struct slice key)
{
    return (key.size + KEY_SEGMENT_SIZE - 1) / KEY_SEGMENT_SIZE;
}

/* ---- Single keys */

/* Looks up `key`, and sets *stored to the stored value, including its checksum.  A large value is
 * copied into a new buffer, which is returned in *copy.  The caller must release *copy even after a
 * failure.  `parts` may be NULL. */
int table_get(MDB_txn *txn, const MDB_dbi *dbis, enum state_table table, struct slice key,
              struct slice *stored, struct blob **copy, struct parts_reader *parts);
/* Stores the change's key and value, followed by their checksum. */
void table_put(struct lmdb_txn *txn, const MDB_dbi *dbis, const struct state_change *change);
void table_delete(struct lmdb_txn *txn, const MDB_dbi *dbis, enum state_table table,
                  struct slice key);

/* ---- Cursors, for read transactions only */

struct table_cursor {
    /* The current key, and its value with the checksum.  Both are valid after a seek or a step has
     * returned 0. */
    struct slice key, stored;
    /* A large value is stored in parts, which the cursor joins on the heap.  These are the last two
     * joined values, newest first.  Each may be NULL. */
    struct blob *copies[2];
    /* The caller may set this after opening the cursor, to read consecutive large rows faster. */
    struct parts_reader *parts;

    /* The remaining fields are private to long_keys.c. */
    /* `table` is a cursor on the table itself.  `long_keys` is a cursor on the database of that
     * name, and is opened only when a long key is first met. */
    MDB_cursor *table, *long_keys;
    const MDB_dbi *dbis;
    /* A long key is cut into segments, and each segment takes one LMDB row.  This is the number of
     * segments of the current key minus one, so it is 0 for a short key. */
    size_t depth;
    /* One element for each segment of the current key, except the last.  `key` is the LMDB key of
     * that segment's row. */
    struct {
        MDB_val key;
        const void *id; /* This id is the prefix of the LMDB keys of the next segment. */
    } links[KEY_SEGMENTS_MAX - 1];
};

/* Opens a cursor on the database `table`.  This also works for the log, which has no databases
 * `long_keys` and `parts`: their handles in `dbis` must then be 0. */
int table_cursor_open(struct table_cursor *cursor, MDB_txn *txn, MDB_dbi table,
                      const MDB_dbi *dbis);
void table_cursor_close(struct table_cursor *cursor);
/* A seek moves to the first key >= `key`, or with `backward` to the last key <= `key`.  An empty
 * `key` means the first or the last of all keys.  A step moves to the adjacent key.  After a
 * failure, the next call must be a seek. */
int table_cursor_seek(struct table_cursor *cursor, struct slice key, bool backward);
int table_cursor_step(struct table_cursor *cursor, bool backward);
/* After the cursor has moved to a row with a large value, `cursor->stored` may hold only the
 * value's id (test this with parts_is_id).  In that case, call this function to read the value
 * itself. */
void table_cursor_join(struct table_cursor *cursor);
/* Speeds up counting keys by moving the cursor to the last row of the current LMDB page.  The
 * cursor moves only if that row is at most *steps rows ahead, its key is below `bound`, and no long
 * key lies on the way.  An empty `bound` means no limit.  Sets *steps to the number of rows
 * skipped, which may be 0. */
int table_cursor_skip_page(struct table_cursor *cursor, struct slice bound, uint64_t *steps);

/* ---- Verifying the rows of a file that cannot be trusted */

struct long_keys_check {
    /* The rows of long keys and large values refer to each other by id.  To detect a broken
     * reference, the check adds each id that is referred to, and subtracts each id that has rows.
     * In an intact file, the sum ends at 0. */
    uint64_t balance;
    struct parts_joiner parts;
    unsigned char last_id[KEY_PREFIX_ID_SIZE];
    bool malformed;
};

struct table_row {
    enum state_table table;
    struct slice key, stored;
};

/* Checks one LMDB row.  Zero `check` once, and then call this for every row of every database, in
 * order.  A key and its value may span several rows.  Returns true if this row is the last of them;
 * the key and value are then in *out until the next call. */
bool long_keys_check_row(struct long_keys_check *check, unsigned database, struct slice key,
                         struct slice value, struct table_row *out);
/* Frees the memory in `check`.  Returns true if the rows were consistent, so that both a get and a
 * cursor would find every key. */
bool long_keys_check_finish(struct long_keys_check *check);

#endif
