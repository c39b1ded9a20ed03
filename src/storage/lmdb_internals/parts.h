/* parts.h - stores a large record in the database `parts`, in rows of at most one page.
 *
 * LMDB needs adjacent pages for a larger value, and rounds it up to whole pages.  Parts can use any
 * free page, and waste little. */
#ifndef STORAGE_LMDB_INTERNALS_PARTS_H
#define STORAGE_LMDB_INTERNALS_PARTS_H

#include "../lmdb/lmdb_txn.h"

#include <holdfast/blob.h>

#include <lmdb.h>

struct readahead;

/* An id is shorter than a checksum, so its size distinguishes it from every stored value. */
enum { PARTS_ID_SIZE = 7, PARTS_STRANDED_MAX = 3 };

static inline bool parts_is_id(struct slice value)
{
    return value.size == PARTS_ID_SIZE;
}

/* Appends a record: the first `size` bytes of the `pieces`, which are consumed. */
void parts_write(struct lmdb_txn *txn, MDB_dbi dbi, struct slice *pieces, size_t size,
                 unsigned char id[PARTS_ID_SIZE]);
void parts_delete(struct lmdb_txn *txn, MDB_dbi dbi, const void *id);

/* Call after a sweep deletes record `id`.  Returns the count and ids of the records between `id`
 * and the transaction's previous deletion, if they are few and none has a page of its own. */
size_t parts_find_stranded(struct lmdb_txn *txn, MDB_dbi dbi, const void *id,
                           unsigned char out[PARTS_STRANDED_MAX][PARTS_ID_SIZE]);

/* Lets the reads of one transaction share a cursor: the next record then needs no search.  Starts
 * zeroed. */
struct parts_reader {
    struct readahead *readahead; /* or NULL */
    const void *first;           /* the first part of the latest record, in the map */
    MDB_cursor *cursor;
    uint64_t next; /* the id after the record at whose end the cursor is; or 0 */
};

/* A copy of the record; NULL if a part is missing or misplaced.  `reader` may be NULL. */
struct blob *parts_read(MDB_txn *txn, MDB_dbi dbi, const void *id, struct parts_reader *reader);
/* Must be called before the transaction ends.  The reader can then be reused. */
void parts_reader_reset(struct parts_reader *reader);

/* Joins the rows of `parts`, which need not be trusted.  Starts zeroed. */
struct parts_joiner {
    struct blob *record; /* the latest; the caller releases the last one */
    size_t missing;      /* bytes at its end */
    unsigned char id[PARTS_ID_SIZE];
    bool malformed;
};

/* Takes the next row.  True: it has completed `record`. */
bool parts_join(struct parts_joiner *joiner, struct slice key, struct slice part);

#endif
