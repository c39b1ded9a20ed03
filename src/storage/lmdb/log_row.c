/* log_row.c - packs log entries into rows.  A row needs no checksum of its own: a wrong count or
 * size yields records that do not match theirs. */
#include "log_row.h"

#include <sys/param.h>

enum { FIELD_SIZE = 4, HEADER_SIZE = 2 * FIELD_SIZE };

/* ---- reading */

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

bool log_row_decode(struct slice key, struct slice value, struct log_row *out)
{
    const unsigned char *bytes = value.data;
    raft_index last = index_of_key(val_of(key));
    if (value.size < HEADER_SIZE)
        return false;
    uint64_t count = little_endian_get(bytes + FIELD_SIZE, FIELD_SIZE);
    if (count == 0 || count > last || last == UINT64_MAX)
        return false;
    *out = (struct log_row){ (uint32_t)little_endian_get(bytes, FIELD_SIZE), last - count + 1, last,
                             slice_of(bytes + HEADER_SIZE, value.size - HEADER_SIZE) };
    struct log_row rest = *out;
    while (rest.first <= last && holds_a_record(rest.records))
        log_row_take(&rest);
    return rest.first > last && rest.records.size == 0;
}

static int get_row(MDB_cursor *cursor, MDB_cursor_op op, struct log_row *out)
{
    MDB_val key, value;
    int code = mdb_cursor_get(cursor, &key, &value, op);
    if (code != 0)
        return code;
    return log_row_decode(slice_of_val(key), slice_of_val(value), out) ? 0 : MDB_CORRUPTED;
}

int log_rows_bounds(MDB_cursor *cursor, raft_index *first, raft_index *last, uint32_t *next_number)
{
    struct log_row oldest, newest;
    MDB_stat stat;
    int code = get_row(cursor, MDB_FIRST, &oldest);
    if (code == 0)
        code = get_row(cursor, MDB_LAST, &newest);
    if (code == 0)
        code = mdb_stat(mdb_cursor_txn(cursor), mdb_cursor_dbi(cursor), &stat);
    if (code != 0)
        return code;
    *first = oldest.first;
    *last = newest.last;
    *next_number = newest.number + 1;
    return (uint32_t)stat.ms_entries == *next_number - oldest.number ? 0 : MDB_CORRUPTED;
}

/* ---- writing */

/* Returns where the records go; NULL after a failure. */
static unsigned char *reserve(struct lmdb_txn *txn, MDB_dbi dbi, const struct log_row *row)
{
    unsigned char *at = lmdb_txn_reserve(txn, dbi, slice_of(&row->last, sizeof row->last),
                                         HEADER_SIZE + row->records.size, true);
    if (at == NULL)
        return NULL;
    little_endian_put(at, row->number, FIELD_SIZE);
    little_endian_put(at + FIELD_SIZE, row->last - row->first + 1, FIELD_SIZE);
    return at + HEADER_SIZE;
}

uint32_t log_row_append(struct lmdb_txn *txn, MDB_dbi dbi, uint32_t number, raft_index first,
                        const struct log_entry *entries, uint32_t n)
{
    size_t size = FIELD_SIZE + entries[0].record.size;
    uint32_t count = 1;
    while (count < n &&
           HEADER_SIZE + size + FIELD_SIZE + entries[count].record.size <= LOG_ROW_SIZE_MAX)
        size += FIELD_SIZE + entries[count++].record.size;
    unsigned char *at =
        reserve(txn, dbi, &(struct log_row){ number, first, first + count - 1, { NULL, size } });
    for (uint32_t i = 0; at != NULL && i < count; i++) {
        little_endian_put(at, entries[i].record.size, FIELD_SIZE);
        at = slice_copy(at + FIELD_SIZE, entries[i].record);
    }
    return count;
}

/* The row that holds this entry.  False: `txn` has failed; a missing row fails it. */
static bool find(struct lmdb_txn *txn, MDB_dbi dbi, raft_index index, struct log_row *out)
{
    struct slice key = slice_of(&index, sizeof index), value;
    if (lmdb_txn_seek(txn, dbi, &key, &value) && log_row_decode(key, value, out) &&
        out->first <= index && index <= out->last)
        return true;
    lmdb_txn_fail(txn, MDB_CORRUPTED);
    return false;
}

/* Deletes a row that was just found, except for its entries from `first` to `last`, if any. */
static void cut(struct lmdb_txn *txn, MDB_dbi dbi, struct log_row row, raft_index first,
                raft_index last)
{
    raft_index key = row.last;
    struct blob *kept = NULL;
    last = MIN(last, row.last);
    if (MAX(first, row.first) <= last) {
        while (row.first < first)
            log_row_take(&row);
        struct log_row rest = row;
        while (rest.first <= last)
            log_row_take(&rest);
        row.last = last;
        row.records.size -= rest.records.size;
        kept = blob_copy(row.records); /* the delete may free its pages */
    }
    lmdb_txn_delete(txn, dbi, slice_of(&key, sizeof key));
    unsigned char *at = kept != NULL ? reserve(txn, dbi, &row) : NULL;
    if (at != NULL)
        slice_copy(at, blob_slice(kept));
    blob_unref(kept);
}

void log_rows_drop(struct lmdb_txn *txn, MDB_dbi dbi, raft_index last)
{
    struct log_row row;
    raft_index index = 1;
    for (; index <= last; index++) {
        struct slice key = slice_of(&index, sizeof index), value;
        if (!lmdb_txn_seek(txn, dbi, &key, &value) || index_of_key(val_of(key)) > last)
            break;
        index = MAX(index, index_of_key(val_of(key)));
        lmdb_txn_delete(txn, dbi, slice_of(&index, sizeof index));
    }
    if (index <= last && find(txn, dbi, last, &row))
        cut(txn, dbi, row, last + 1, UINT64_MAX);
}

uint32_t log_rows_truncate(struct lmdb_txn *txn, MDB_dbi dbi, raft_index first, raft_index last)
{
    struct log_row row = { 0 };
    for (; last >= first && find(txn, dbi, last, &row); last = row.first - 1)
        cut(txn, dbi, row, 0, first - 1);
    return row.number + (row.first < first);
}
