/* log_row.c - packs log entries into LMDB rows, and unpacks them.  A row needs no checksum of its
 * own, because each entry has one.  If a count or a size in the row is damaged, the row is split at
 * the wrong places, and the entries fail their checksums. */
#include <storage/lmdb/log/log_row.h>

#include <base/blob.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb_internals/page_access.h>
#include <wire/log_record.h>

#include <lmdb.h>
#include <stdlib.h>
#include <sys/param.h>

enum { FIELD_SIZE = LOG_ROW_FIELD_SIZE, HEADER_SIZE = 2 * FIELD_SIZE, INDEX_SIZE = 8 };

/* Holds a copy, in one piece, of a row that is split into parts. */
struct joined_row {
    struct joined_row *older;
    raft_index last;
    uint32_t parts;
    size_t size, capacity;
    unsigned char bytes[];
};

struct slice log_key(raft_index index, unsigned part, unsigned char out[LOG_KEY_SIZE])
{
    big_endian_put(out, index, INDEX_SIZE);
    big_endian_put(out + INDEX_SIZE, part, LOG_KEY_SIZE - INDEX_SIZE);
    return slice_of(out, LOG_KEY_SIZE);
}

raft_index log_key_index(struct slice key)
{
    return key.size == LOG_KEY_SIZE ? big_endian_get(key.data, INDEX_SIZE) : 0;
}

/* ---- Reading rows */

struct slice log_row_take(struct log_row *row)
{
    const unsigned char *at = row->records.data;
    size_t size = little_endian_get(at, FIELD_SIZE);
    row->records = slice_of(at + FIELD_SIZE + size, row->records.size - FIELD_SIZE - size);
    row->first++;
    return slice_of(at + FIELD_SIZE, size);
}

static bool holds_a_record(struct slice records)
{
    return records.size >= FIELD_SIZE &&
           little_endian_get(records.data, FIELD_SIZE) <= records.size - FIELD_SIZE;
}

bool log_row_is_well_formed(struct log_row row)
{
    while (row.first <= row.last && holds_a_record(row.records))
        log_row_take(&row);
    return row.first > row.last && row.records.size == 0;
}

static bool decode(raft_index last, uint32_t parts, struct slice value, struct log_row *out)
{
    const unsigned char *bytes = value.data;
    if (value.size < HEADER_SIZE)
        return false;
    uint64_t count = little_endian_get(bytes + FIELD_SIZE, FIELD_SIZE);
    if (count == 0 || count > last || last == UINT64_MAX)
        return false;
    *out = (struct log_row){
        .number = (uint32_t)little_endian_get(bytes, FIELD_SIZE),
        .parts = parts,
        .first = last - count + 1,
        .last = last,
        .records = slice_of(bytes + HEADER_SIZE, value.size - HEADER_SIZE),
    };
    return log_row_is_well_formed(*out);
}

enum err log_joiner_add(struct log_joiner *joiner, struct slice key, struct slice value,
                        struct log_row *out)
{
    raft_index last = log_key_index(key);
    uint32_t expected = joiner->missing;
    joiner->missing = 0;
    if (last == 0)
        return ERR_CORRUPT;
    uint64_t part = big_endian_get((const char *)key.data + INDEX_SIZE, LOG_KEY_SIZE - INDEX_SIZE);
    /* The parts of a row are numbered so that the final one is LOG_PART_LAST.  Count the parts from
     * this one to the end. */
    uint32_t parts = LOG_PART_LAST - (uint32_t)part + 1;
    if (expected == 0 && parts == 1)
        return decode(last, 1, value, out) ? OK : ERR_CORRUPT;

    struct joined_row *row = joiner->rows;
    /* If this LMDB value is the first part of a row, allocate the whole row.  No later part is
     * larger, so `parts` times this part's size is enough. */
    if (expected == 0) {
        if ((parts - 1) * value.size > HEADER_SIZE + FIELD_SIZE + RECORD_SIZE_MAX)
            return ERR_CORRUPT;
        row = memory_new(sizeof *row + parts * value.size);
        *row = (struct joined_row){
            .older = joiner->rows, .last = last, .parts = parts, .capacity = parts * value.size
        };
        joiner->rows = row;
    } else if (parts != expected || last != row->last || value.size > row->capacity - row->size) {
        return ERR_CORRUPT;
    }
    slice_copy(row->bytes + row->size, value);
    row->size += value.size;
    joiner->missing = parts - 1;
    if (joiner->missing > 0)
        return ERR_NOT_FOUND;
    return decode(last, row->parts, slice_of(row->bytes, row->size), out) ? OK : ERR_CORRUPT;
}

int log_joiner_read(struct log_joiner *joiner, MDB_cursor *cursor, raft_index index,
                    struct log_row *out)
{
    unsigned char buf[LOG_KEY_SIZE];
    MDB_val key = val_of(log_key(index, 0, buf)), value;
    int code = mdb_cursor_get(cursor, &key, &value, index > 0 ? MDB_SET_RANGE : MDB_NEXT);
    for (; code == 0; code = mdb_cursor_get(cursor, &key, &value, MDB_NEXT)) {
        enum err err = log_joiner_add(joiner, slice_of_val(key), slice_of_val(value), out);
        if (err != ERR_NOT_FOUND)
            return err == OK ? 0 : MDB_CORRUPTED;
    }
    return code == MDB_NOTFOUND && joiner->missing > 0 ? MDB_CORRUPTED : code;
}

void log_joiner_clear(struct log_joiner *joiner)
{
    while (joiner->rows != NULL) {
        struct joined_row *row = joiner->rows;
        joiner->rows = row->older;
        free(row);
    }
    joiner->missing = 0;
}

int log_rows_bounds(MDB_cursor *cursor, raft_index *first, raft_index *last, uint32_t *next_number)
{
    struct log_joiner joiner = { 0 };
    struct log_row oldest, newest;
    MDB_stat stat;
    MDB_val key;
    int code = mdb_cursor_get(cursor, &key, NULL, MDB_LAST);
    if (code != 0)
        return code;
    code = log_joiner_read(&joiner, cursor, log_key_index(slice_of_val(key)), &newest);
    if (code == 0)
        code = log_joiner_read(&joiner, cursor, 1, &oldest);
    log_joiner_clear(&joiner);
    if (code == 0)
        code = mdb_stat(mdb_cursor_txn(cursor), mdb_cursor_dbi(cursor), &stat);
    if (code != 0)
        return code == MDB_NOTFOUND ? MDB_CORRUPTED : code;
    *first = oldest.first;
    *last = newest.last;
    *next_number = newest.number + newest.parts;
    return (uint32_t)stat.ms_entries == *next_number - oldest.number ? 0 : MDB_CORRUPTED;
}

/* ---- Writing rows */

/* Writes the bytes of one log row in order.  The writer starts a new part whenever the current part
 * is full. */
struct row_writer {
    struct lmdb_txn *txn;
    MDB_dbi dbi;
    raft_index last;
    /* `part_size` is the maximum size of a part.  `unreserved` is how many of the row's bytes have
     * no space reserved in LMDB yet.  Space is reserved one part at a time. */
    size_t part_size, unreserved;
    /* `at` points to the next byte to write in the current part, and `free_bytes` is the space left
     * in that part. */
    unsigned char *at;
    size_t free_bytes;
};

static size_t single_page_size(const struct lmdb_txn *txn)
{
    return page_capacity(lmdb_page_bytes(mdb_txn_env(txn->txn)));
}

static uint32_t parts_left(const struct row_writer *writer)
{
    return (uint32_t)howmany(writer->unreserved, writer->part_size);
}

static void put_bytes(struct row_writer *writer, struct slice bytes)
{
    while (bytes.size > 0) {
        if (writer->free_bytes == 0) {
            unsigned char buf[LOG_KEY_SIZE];
            writer->free_bytes = MIN(writer->unreserved, writer->part_size);
            writer->unreserved -= writer->free_bytes;
            struct slice key = log_key(writer->last, LOG_PART_LAST - parts_left(writer), buf);
            writer->at = lmdb_txn_reserve(writer->txn, writer->dbi, key, writer->free_bytes, true);
        }
        if (writer->at == NULL)
            return;
        size_t size = MIN(bytes.size, writer->free_bytes);
        writer->at = slice_copy(writer->at, slice_of(bytes.data, size));
        writer->free_bytes -= size;
        bytes = slice_of((const char *)bytes.data + size, bytes.size - size);
    }
}

static void put_field(struct row_writer *writer, uint64_t number)
{
    unsigned char field[FIELD_SIZE];
    little_endian_put(field, number, FIELD_SIZE);
    put_bytes(writer, slice_of(field, FIELD_SIZE));
}

void log_rows_append(struct lmdb_txn *txn, MDB_dbi dbi, uint32_t *number, const struct log_job *job,
                     bool single_pages)
{
    const struct log_entry *entries = job->entries;
    uint32_t i = 0;
    while (i < job->n && txn->code == 0) {
        size_t size = HEADER_SIZE + FIELD_SIZE + entries[i].record.size;
        uint32_t end = i + 1;
        while (end < job->n && size + FIELD_SIZE + entries[end].record.size <= LOG_ROW_SIZE_MAX) {
            size += FIELD_SIZE + entries[end].record.size;
            end++;
        }
        struct row_writer writer = { txn, dbi, job->first + end - 1, .unreserved = size,
                                     .part_size = single_pages ? single_page_size(txn) : size };
        uint32_t parts = parts_left(&writer);
        put_field(&writer, *number);
        put_field(&writer, end - i);
        for (; i < end; i++) {
            put_field(&writer, entries[i].record.size);
            put_bytes(&writer, entries[i].record);
        }
        *number += parts;
    }
}

/* Deletes each row whose last entry has an index from `first` to `last`.  Returns the index of the
 * last deleted entry, or 0 if nothing was deleted. */
static raft_index delete_rows(struct lmdb_txn *txn, MDB_dbi dbi, raft_index first, raft_index last)
{
    unsigned char buf[LOG_KEY_SIZE];
    struct slice from = log_key(first, 0, buf), key = from, value;
    raft_index deleted = 0;
    for (; lmdb_txn_seek(txn, dbi, &key, &value) && log_key_index(key) <= last; key = from) {
        if (key.size != LOG_KEY_SIZE || slice_compare(key, from) <= 0) {
            /* The key is malformed or out of order, so a page is damaged. */
            lmdb_txn_fail(txn, MDB_CORRUPTED);
            break;
        }
        deleted = log_key_index(key);
        slice_copy(buf, key);
        lmdb_txn_delete(txn, dbi, from);
    }
    return deleted;
}

/* Reads the row that holds the entry `index` into *out.  If that is impossible, fails `txn` and
 * returns false. */
static bool find(struct lmdb_txn *txn, MDB_dbi dbi, struct log_joiner *joiner, raft_index index,
                 struct log_row *out)
{
    MDB_cursor *cursor = lmdb_txn_cursor(txn, dbi);
    if (cursor != NULL && log_joiner_read(joiner, cursor, index, out) == 0 && out->first <= index &&
        index <= out->last)
        return true;
    lmdb_txn_fail(txn, MDB_CORRUPTED);
    return false;
}

/* Rewrites `row` so that only the entries `first` to `last` remain.  Entries may be removed from
 * the front or from the back, but not from both.
 *
 * Returns the sequence number of the rewritten row's last part, plus 1. */
static uint32_t trim_row(struct lmdb_txn *txn, MDB_dbi dbi, struct log_row row, raft_index first,
                         raft_index last)
{
    while (row.first < first)
        log_row_take(&row);
    struct log_row rest = row;
    while (rest.first <= last)
        log_row_take(&rest);
    row.records.size -= rest.records.size;
    /* Copy the records, because deleting the old row may free their pages. */
    struct blob *kept = blob_copy(row.records);
    /* Store the remaining entries in parts of at most one page.  A larger value would need adjacent
     * free pages, which may not exist when the disk is full. */
    struct row_writer writer = { txn, dbi, last, .unreserved = HEADER_SIZE + row.records.size,
                                 .part_size = single_page_size(txn) };
    uint32_t new_parts = parts_left(&writer);
    bool drops_front = last == row.last;
    uint32_t next_row_number = row.number + row.parts;
    /* The parts of all rows are numbered consecutively, so leave no gap to the neighboring row that
     * stays in the log.  Suppose that this row shrinks from the parts 5, 6 and 7 to one part:
     *   - With `drops_front`, the next row stays.  It starts at 8, so `first_number` is 7.
     *   - Otherwise the previous row stays.  It ends at 4, so `first_number` is 5. */
    uint32_t first_number = drops_front ? next_row_number - new_parts : row.number;
    delete_rows(txn, dbi, row.last, row.last);
    put_field(&writer, first_number);
    put_field(&writer, last - first + 1);
    put_bytes(&writer, blob_slice(kept));
    blob_unref(kept);
    return first_number + new_parts;
}

void log_rows_drop(struct lmdb_txn *txn, MDB_dbi dbi, raft_index last)
{
    struct log_joiner joiner = { 0 };
    struct log_row row;
    if (delete_rows(txn, dbi, 1, last) < last && find(txn, dbi, &joiner, last, &row))
        trim_row(txn, dbi, row, last + 1, row.last);
    log_joiner_clear(&joiner);
}

uint32_t log_rows_truncate(struct lmdb_txn *txn, MDB_dbi dbi, raft_index first, raft_index last)
{
    struct log_joiner joiner = { 0 };
    struct log_row row;
    uint32_t next = 0;
    if (find(txn, dbi, &joiner, first, &row))
        next = row.first < first ? trim_row(txn, dbi, row, row.first, first - 1) : row.number;
    delete_rows(txn, dbi, first, last);
    log_joiner_clear(&joiner);
    return next;
}
