/* parts.c - cuts a record into whole pages, and its remainder into small rows that share pages.
 *
 * The key of a part is the record's id, then the complement of the bytes that remain from this part
 * on.  So the parts are in order, the first key gives the size, and gaps show.  With pages of
 * 4 KiB, a record of 8,800 bytes is:
 *
 *     id ~8800 -> 4080 bytes      a page of its own
 *     id ~4720 -> 4080 bytes      another, anywhere in the file
 *     id ~640  ->  500 bytes      what still fits in the last leaf
 *     id ~140  ->  140 bytes
 *
 * A new record gets the highest id, so parts are always appended, and fill their leaves. */
#include "parts.h"

#include "../lmdb/lmdb_env.h"
#include "page_format.h"
#include "readahead.h"

#include <holdfast/storage.h>

#include <lmdb.h>
#include <string.h>
#include <sys/param.h>

enum {
    REMAINING_SIZE = 4,
    PART_KEY_SIZE = PARTS_ID_SIZE + REMAINING_SIZE,
    PART_OVERHEAD = NODE_HEADER_SIZE + PART_KEY_SIZE + 3, /* with its offset and padding */
    SMALL_PARTS_PER_PAGE = 8, /* at most an eighth of a page stays empty */
};

static bool belongs_to(struct slice key, const void *id)
{
    return key.size == PART_KEY_SIZE && memcmp(key.data, id, PARTS_ID_SIZE) == 0;
}

static size_t remaining_at(struct slice key)
{
    return UINT32_MAX - big_endian_get((const char *)key.data + PARTS_ID_SIZE, REMAINING_SIZE);
}

static bool is_in_leaf(struct slice key, struct slice part)
{
    return part.data == (const char *)key.data + key.size;
}

/* ---- writing */

/* Fills the last leaf with as few rows as possible.  LMDB does not expose a leaf's free space, so
 * parts stay small until the transaction has started a new leaf. */
static size_t part_size(size_t page_size, size_t leaf_used, size_t remaining)
{
    size_t whole = page_size - PAGE_HEADER_SIZE, share = whole / SMALL_PARTS_PER_PAGE;
    size_t node = leaf_used == 0 ? share : whole / 2;
    if (remaining >= whole - share)
        return MIN(remaining, whole);
    if (leaf_used + 2 * PART_OVERHEAD < whole)
        node = MIN(node, whole - leaf_used);
    return MIN(remaining, node - PART_OVERHEAD);
}

/* `stat` is from before the part was appended, and is updated. */
static void note_part(struct lmdb_txn *txn, MDB_dbi dbi, MDB_stat *stat, size_t size)
{
    size_t leaves = stat->ms_leaf_pages;
    size_t node = PART_OVERHEAD + (size > stat->ms_psize / 2 ? sizeof(uint64_t) : size - size % 2);
    mdb_stat(txn->txn, dbi, stat);
    if (stat->ms_leaf_pages > leaves)
        txn->parts.leaf_used = node;
    else if (txn->parts.leaf_used > 0)
        txn->parts.leaf_used += node;
}

/* Moves `size` bytes from the pieces to `out`.  Returns the piece to continue with. */
static struct slice *gather(struct slice *piece, unsigned char *out, size_t size)
{
    for (; piece->size < size; piece++) {
        out = slice_copy(out, *piece);
        size -= piece->size;
    }
    memcpy(out, piece->data, size);
    *piece = slice_of((const char *)piece->data + size, piece->size - size);
    return piece;
}

void parts_write(struct lmdb_txn *txn, MDB_dbi dbi, struct slice *pieces, size_t size,
                 unsigned char id[PARTS_ID_SIZE])
{
    unsigned char key[PART_KEY_SIZE];
    MDB_stat stat;
    struct slice last = { 0 }, unused;
    bool found = lmdb_txn_move(txn, dbi, MDB_LAST, &last, &unused) && last.size == PART_KEY_SIZE;
    uint64_t highest = found ? big_endian_get(last.data, PARTS_ID_SIZE) : 0;
    big_endian_put(id, highest + 1, PARTS_ID_SIZE);
    memcpy(key, id, PARTS_ID_SIZE);
    if (txn->code != 0)
        return;
    mdb_stat(txn->txn, dbi, &stat);
    while (size > 0) {
        size_t n = part_size(stat.ms_psize, txn->parts.leaf_used, size);
        big_endian_put(key + PARTS_ID_SIZE, UINT32_MAX - size, REMAINING_SIZE);
        unsigned char *out = lmdb_txn_reserve(txn, dbi, slice_of(key, sizeof key), n, true);
        if (out == NULL)
            return;
        pieces = gather(pieces, out, n);
        note_part(txn, dbi, &stat, n);
        size -= n;
    }
}

void parts_delete(struct lmdb_txn *txn, MDB_dbi dbi, const void *id)
{
    struct slice key = slice_of(id, PARTS_ID_SIZE), part;
    bool found = lmdb_txn_seek(txn, dbi, &key, &part);
    while (found && belongs_to(key, id)) {
        bool is_last = remaining_at(key) == part.size;
        lmdb_txn_delete_current(txn, dbi);
        found = !is_last && lmdb_txn_move(txn, dbi, MDB_NEXT, &key, &part);
    }
}

size_t parts_find_stranded(struct lmdb_txn *txn, MDB_dbi dbi, const void *id,
                           unsigned char out[PARTS_STRANDED_MAX][PARTS_ID_SIZE])
{
    uint64_t at = txn->parts.swept, end = big_endian_get(id, PARTS_ID_SIZE);
    size_t n = 0;
    txn->parts.swept = end;
    while (at != 0 && at + 1 < end) {
        unsigned char next[PARTS_ID_SIZE];
        big_endian_put(next, at + 1, sizeof next);
        struct slice key = slice_of(next, sizeof next), part;
        if (!lmdb_txn_seek(txn, dbi, &key, &part) || key.size != PART_KEY_SIZE ||
            (at = big_endian_get(key.data, PARTS_ID_SIZE)) > end)
            break;
        if (n == PARTS_STRANDED_MAX || !is_in_leaf(key, part))
            return 0;
        memcpy(out[n++], key.data, PARTS_ID_SIZE);
    }
    return n;
}

/* ---- reading */

bool parts_join(struct parts_joiner *joiner, struct slice key, struct slice part)
{
    size_t remaining = key.size == PART_KEY_SIZE ? remaining_at(key) : 0;
    if (part.size == 0 || part.size > remaining || remaining > VALUE_MAX) {
        joiner->malformed = true;
        return false;
    }
    if (joiner->record == NULL || !belongs_to(key, joiner->id)) {
        joiner->malformed |= joiner->missing > 0;
        blob_unref(joiner->record);
        joiner->record = blob_new(remaining);
        joiner->missing = remaining;
        memcpy(joiner->id, key.data, PARTS_ID_SIZE);
    }
    if (remaining != joiner->missing) {
        joiner->malformed = true;
        return false;
    }
    slice_copy(joiner->record->data + joiner->record->size - remaining, part);
    joiner->missing -= part.size;
    return joiner->missing == 0;
}

/* `op`: MDB_SET_RANGE for the record's first part, then MDB_NEXT. */
static bool move(MDB_cursor *cursor, const void *id, MDB_cursor_op op, MDB_val *key, MDB_val *part)
{
    *key = val_of(slice_of(id, PARTS_ID_SIZE));
    return mdb_cursor_get(cursor, key, part, op) == 0 && belongs_to(slice_of_val(*key), id);
}

/* Requests each run of adjacent pages.  Finding a part does not touch its page. */
static void request_pages(MDB_cursor *cursor, const void *id, struct readahead *readahead)
{
    MDB_val key, part;
    struct slice run = { 0 };
    for (MDB_cursor_op op = MDB_SET_RANGE; move(cursor, id, op, &key, &part); op = MDB_NEXT) {
        const char *page = (const char *)part.mv_data - PAGE_HEADER_SIZE;
        if (run.size > 0 && is_in_leaf(slice_of_val(key), slice_of_val(part)))
            break;
        if (run.size > 0 && page != (const char *)run.data + run.size) {
            readahead_row(readahead, run);
            run.size = 0;
        }
        run = slice_of(page - run.size, run.size + PAGE_HEADER_SIZE + part.mv_size);
    }
    readahead_row(readahead, run);
}

/* A scan mostly continues in the next page, where the processor does not look ahead by itself. */
static void prefetch_next_page(MDB_val part)
{
    enum { CACHE_LINE = 64 };
    for (size_t at = 0; at < part.mv_size; at += CACHE_LINE)
        __builtin_prefetch((const char *)part.mv_data + PAGE_BYTES + at);
}

struct blob *parts_read(MDB_txn *txn, MDB_dbi dbi, const void *id, struct parts_reader *reader)
{
    struct parts_reader own = { 0 };
    struct parts_joiner joiner = { 0 };
    MDB_val key, part;
    uint64_t number = big_endian_get(id, PARTS_ID_SIZE);
    bool complete = false;
    if (reader == NULL)
        reader = &own;
    if (reader->cursor == NULL && mdb_cursor_open(txn, dbi, &reader->cursor) != 0)
        return NULL;
    MDB_cursor_op op = MDB_SET_RANGE;
    if (reader->readahead != NULL)
        request_pages(reader->cursor, id, reader->readahead);
    else if (number == reader->next)
        op = MDB_NEXT;
    for (; !complete && !joiner.malformed && move(reader->cursor, id, op, &key, &part);
         op = MDB_NEXT) {
        if (joiner.record == NULL)
            reader->first = part.mv_data;
        if (number == reader->next)
            prefetch_next_page(part);
        complete = parts_join(&joiner, slice_of_val(key), slice_of_val(part));
    }
    reader->next = complete ? number + 1 : 0;
    parts_reader_reset(&own);
    if (complete)
        return joiner.record;
    blob_unref(joiner.record);
    return NULL;
}

void parts_reader_reset(struct parts_reader *reader)
{
    if (reader->cursor != NULL)
        mdb_cursor_close(reader->cursor);
    *reader = (struct parts_reader){ 0 };
}
