/* parts.h - stores a large record in the LMDB database `parts`, cut into rows of at most one page.
 *
 * If the record were a single value, LMDB would need adjacent free pages for it, and would round
 * its size up to whole pages.  The smaller rows can use any free page, and waste little space.
 *
 * Each record has an id.  The table to which the record belongs stores that id in place of the
 * value. */
#ifndef STORAGE_LMDB_INTERNALS_PARTS_H
#define STORAGE_LMDB_INTERNALS_PARTS_H

#include <base/blob.h>
#include <base/slice.h>
#include <storage/lmdb/lmdb_txn.h>

#include <lmdb.h>

struct readahead;

/* A key's row holds either the key's value, or the id of a record in the database `parts`.  The
 * size shows which: an id has 7 bytes, and a value has at least the 8 bytes of its checksum. */
enum { PARTS_ID_SIZE = 7 };

static inline bool parts_is_id(struct slice value)
{
    return value.size == PARTS_ID_SIZE;
}

/* Stores a new record, and writes its id to `id`.  The record is the first `size` bytes of the
 * slices in the array `pieces`, joined together.  The array must supply at least that many bytes.
 * The function advances the slices' `data` and `size` fields as it copies, but does not change the
 * bytes. */
void parts_write(struct lmdb_txn *txn, MDB_dbi dbi, struct slice *pieces, size_t size,
                 unsigned char id[PARTS_ID_SIZE]);
void parts_delete(struct lmdb_txn *txn, MDB_dbi dbi, const void *id);

enum { PARTS_STRANDED_MAX = 3 };

/* Finds *stranded* records: the survivors between two deleted records.  If `txn` deletes the ids 10
 * and then 13, it strands 11 and 12, which may keep an almost empty leaf page in use.  The caller
 * can free that page by writing them again, because new records go to the end of the database.
 *
 * Call this after deleting each record that held a large value of TABLE_REVISIONS.  `id` is that
 * record's id, 13 in the example.
 *
 * Stores the stranded ids in `out`, and returns their number.  Returns 0 if rewriting would cost
 * too much: there are more than PARTS_STRANDED_MAX, or one of them uses an overflow page. */
size_t parts_find_stranded(struct lmdb_txn *txn, MDB_dbi dbi, const void *id,
                           unsigned char out[PARTS_STRANDED_MAX][PARTS_ID_SIZE]);

/* Lets the reads of one transaction share a cursor, so that reading consecutive records needs no
 * search.  Zero this struct before its first use. */
struct parts_reader {
    /* If not NULL, each read first asks the kernel to read ahead the pages of the record. */
    struct readahead *readahead;
    /* The address, in LMDB's map, at which the most recently read record's first part is stored. */
    const void *first;
    MDB_cursor *cursor;
    /* The id of the record that comes right after the cursor's position, or 0 if unknown.  If that
     * record is read next, the cursor needs no search. */
    uint64_t next;
};

/* Joins the parts of the record `id` into a new blob, which the caller must release.  Returns NULL
 * if a part is missing, or does not continue where the previous part ended.  `reader` lets several
 * calls share a cursor, and may be NULL. */
struct blob *parts_read(MDB_txn *txn, MDB_dbi dbi, const void *id, struct parts_reader *reader);
/* Closes the reader's cursor, which must happen before its transaction ends.  The reader can then
 * be used again. */
void parts_reader_reset(struct parts_reader *reader);

/* Reassembles records from the rows of the database `parts`.  The rows are validated, because they
 * may come from a damaged file.  Zero this struct before its first use. */
struct parts_joiner {
    /* The record that is being joined.  When the caller is done with the joiner, it must release
     * this reference. */
    struct blob *record;
    size_t missing; /* How many bytes at the end of `record` have not arrived yet. */
    unsigned char id[PARTS_ID_SIZE];
    bool malformed;
};

/* Passes the next row of the LMDB database `parts` to the joiner.  Returns true if the row was the
 * last part of a record, so that `joiner->record` is now complete. */
bool parts_join(struct parts_joiner *joiner, struct slice key, struct slice part);

#endif
