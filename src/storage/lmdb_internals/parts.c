/* parts.c - stores a large record as several LMDB rows, called parts.  Most parts fill one overflow
 * page each.  The rest of the record is cut into small parts that share leaf pages.
 *
 * A part's key is the record's id, followed by the number of bytes from this part to the record's
 * end.  With pages of 4 KiB, record 7 with 8,800 bytes may be stored as:
 *
 *       id   bytes left   value
 *       7    8800         4080 bytes, in an overflow page
 *       7    4720         4080 bytes, in another overflow page
 *       7     640          500 bytes, which fill up a partly used leaf page
 *       7     140          140 bytes, in a new leaf page
 *
 * So the first key gives the record's size, and a missing part is noticed.  "Bytes left" is stored
 * with its bits inverted, so that the parts sort in the order shown.
 *
 * A new record gets the highest id, so its parts are appended to the database.  That saves space:
 * on an append, LMDB starts a new leaf page instead of splitting a full one in half. */
#include <storage/lmdb_internals/parts.h>

#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb_internals/page_format.h>
#include <storage/lmdb_internals/readahead.h>
#include <storage/storage.h>

#include <lmdb.h>
#include <string.h>
#include <sys/param.h>

enum {
    REMAINING_SIZE = 4,
    PART_KEY_SIZE = PARTS_ID_SIZE + REMAINING_SIZE,
    /* The bytes that a part takes in a leaf page besides its data: LMDB's node header, the key, and
     * 3 more (a 2-byte offset in the page, and up to 1 byte of padding). */
    PART_OVERHEAD = NODE_HEADER_SIZE + PART_KEY_SIZE + 3,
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

/* ---- Writing */

/* Returns the size of the next part, given that `remaining` bytes of the record are left.
 *
 * `leaf_used` estimates the bytes used in the database's last leaf page, or is 0 if unknown. */
static size_t part_size(size_t page_size, size_t leaf_used, size_t remaining)
{
    size_t capacity = page_size - PAGE_HEADER_SIZE;
    size_t waste_max = capacity / 8;
    bool fills_overflow_page = remaining >= capacity - waste_max;
    if (fills_overflow_page)
        return MIN(remaining, capacity);
    /* The part goes into a leaf page.  It may take at most half of the page, counting its key and
     * header, or LMDB would move it to an overflow page. */
    size_t node_max = capacity / 2;
    bool is_free_space_unknown = leaf_used == 0;
    /* If we do not know how full the last leaf page is, write at most `waste_max` bytes.  If they
     * do not fit, LMDB starts a new page.  The space wasted in the old page is then less than
     * `waste_max`. */
    if (is_free_space_unknown)
        node_max = waste_max;
    bool leaf_has_space = leaf_used + 2 * PART_OVERHEAD < capacity;
    if (leaf_has_space)
        node_max = MIN(node_max, capacity - leaf_used);
    return MIN(remaining, node_max - PART_OVERHEAD);
}

/* Call after appending a value of `size` bytes to `dbi`.  Updates our estimate of how full the last
 * leaf page is, which LMDB does not report.  *stat must hold the statistics from before the append,
 * and is refreshed. */
static void update_leaf_used(struct lmdb_txn *txn, MDB_dbi dbi, MDB_stat *stat, size_t size)
{
    size_t leaves = stat->ms_leaf_pages;
    /* A large part is stored in an overflow page, and the leaf holds only that page's number. */
    bool has_own_page = size > stat->ms_psize / 2;
    size_t node = PART_OVERHEAD + (has_own_page ? sizeof(uint64_t) : size - size % 2);
    mdb_stat(txn->txn, dbi, stat);
    if (stat->ms_leaf_pages > leaves)
        txn->parts.leaf_used = node;
    else if (txn->parts.leaf_used > 0)
        txn->parts.leaf_used += node;
}

/* Copies `size` bytes to `out` from an array of slices, starting with the slice `piece`.  Returns
 * the slice at which the next call must continue.  That slice is shortened in place, so that it
 * starts at the first byte not yet copied. */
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
        update_leaf_used(txn, dbi, &stat, n);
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
    uint64_t at = txn->parts.last_deleted;
    uint64_t end = big_endian_get(id, PARTS_ID_SIZE);
    size_t n = 0;
    txn->parts.last_deleted = end;
    while (at != 0 && at + 1 < end) {
        unsigned char next[PARTS_ID_SIZE];
        big_endian_put(next, at + 1, sizeof next);
        struct slice key = slice_of(next, sizeof next), part;
        if (!lmdb_txn_seek(txn, dbi, &key, &part) || key.size != PART_KEY_SIZE)
            break;
        at = big_endian_get(key.data, PARTS_ID_SIZE);
        if (at > end)
            break;
        if (n == PARTS_STRANDED_MAX || !is_in_leaf(key, part))
            return 0;
        memcpy(out[n], key.data, PARTS_ID_SIZE);
        n++;
    }
    return n;
}

/* ---- Reading */

bool parts_join(struct parts_joiner *joiner, struct slice key, struct slice part)
{
    size_t remaining = key.size == PART_KEY_SIZE ? remaining_at(key) : 0;
    if (part.size == 0 || part.size > remaining || remaining > VALUE_MAX) {
        joiner->malformed = true;
        return false;
    }
    if (joiner->record == NULL || !belongs_to(key, joiner->id)) {
        if (joiner->missing > 0)
            joiner->malformed = true;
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

/* Moves `cursor` to a part of the record `id`: to the first part if `op` is MDB_SET_RANGE, or to
 * the next if it is MDB_NEXT.  Returns false if the record has no such part, or if LMDB fails. */
static bool move(MDB_cursor *cursor, const void *id, MDB_cursor_op op, MDB_val *key, MDB_val *part)
{
    *key = val_of(slice_of(id, PARTS_ID_SIZE));
    return mdb_cursor_get(cursor, key, part, op) == 0 && belongs_to(slice_of_val(*key), id);
}

/* Asks the kernel to read ahead the overflow pages of the record `id`, with one request for each
 * run of adjacent pages.  This function does not wait for those pages: LMDB's cursor returns their
 * addresses without touching them. */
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

/* The part after `part` usually lies in the next memory page.  The CPU's prefetcher stops at page
 * boundaries, so a scan prefetches that page explicitly. */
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
