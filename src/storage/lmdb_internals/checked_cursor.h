/* checked_cursor.h - an LMDB cursor that notices a page whose header disagrees with its rows.
 *
 * LMDB takes the number of rows from a page's header, which has no checksum.  One wrong bit there
 * would hide rows, or bring back removed ones, and every row that is read would still match its own
 * checksum.  A function that returns int returns 0 or LMDB's error code, which is MDB_CORRUPTED for
 * such a page. */
#ifndef STORAGE_LMDB_INTERNALS_CHECKED_CURSOR_H
#define STORAGE_LMDB_INTERNALS_CHECKED_CURSOR_H

#include <base/slice.h>

#include <lmdb.h>

/* For read transactions only.  The caller closes `lmdb`. */
struct checked_cursor {
    MDB_cursor *lmdb;
    size_t page_size;
    /* The leaf that was checked last, or NULL, and the size of its longest key. */
    const void *leaf;
    size_t longest_key;
};

int checked_cursor_open(struct checked_cursor *cursor, MDB_txn *txn, MDB_dbi dbi);
/* Like mdb_cursor_get. */
int checked_cursor_get(struct checked_cursor *cursor, MDB_val *key, MDB_val *value,
                       MDB_cursor_op op);
/* Returns the number of rows that follow the current one on its leaf, and sets *last to the key of
 * the leaf's last row.  Returns 0 if a key on the leaf is longer than `key_max`. */
uint32_t checked_cursor_count_rest(const struct checked_cursor *cursor, size_t key_max,
                                   struct slice *last);

/* Moves a cursor of a write transaction to the place of `key`, and checks the pages there.  Call it
 * before a change: a split or a merge would give a damaged page a header that fits what is left. */
int checked_cursor_prepare_change(MDB_cursor *lmdb, MDB_val key);

#endif
