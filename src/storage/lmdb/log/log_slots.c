/* log_slots.c - creates, encodes and reads the log's slots.  docs/internals/STORAGE_FORMATS.md has
 * their layout.
 *
 * LMDB never changes or moves a large value that nobody replaces, so the slots are written and read
 * through the file's descriptor, without LMDB. */
#include <storage/lmdb/log/log_slots.h>

#include <base/encoding/text.h>
#include <base/os/descriptors.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb/meta_read.h>
#include <storage/lmdb_internals/page_access.h>
#include <storage/meta_rows.h>
#include <storage/meta_table.h>
#include <wire/checksum.h>
#include <wire/formats.h>

#include <lmdb.h>
#include <string.h>
#include <sys/param.h>

#define ERASURES_ROW "erasures"

enum {
    VALUE_BYTES = LOG_SLOTS_FILE_BYTES - LMDB_PAGE_HEADER_BYTES,
    PADDING_BYTES = VALUE_BYTES - LOG_SLOTS * LOG_SLOT_BYTES,
};

/* The offsets of a slot's fields.  The records follow as in a row, each after its size. */
enum {
    CHECKSUM_AT = 0,
    ERASURES_AT = 8,
    FIRST_AT = 16,
    COUNT_AT = 24,
    END_AT = 28,
    RECORDS_AT = 32
};

void log_slots_save_erasures(const struct log_slots *slots, struct lmdb_txn *txn, MDB_dbi meta)
{
    struct meta_put row;
    meta_put_number(&row, ERASURES_ROW, slots->erasures);
    lmdb_txn_put_meta(txn, meta, &row);
}

void log_slots_create(struct lmdb_txn *txn, MDB_dbi meta)
{
    MDB_dbi dbi = lmdb_txn_database(txn, LOG_SLOTS_NAME, MDB_CREATE);
    unsigned char *value =
        lmdb_txn_reserve(txn, dbi, slice_text(LOG_SLOTS_NAME), VALUE_BYTES, false);
    if (value != NULL)
        memset(value, 0, VALUE_BYTES);
    log_slots_save_erasures(&(struct log_slots){ .erasures = 0 }, txn, meta);
    lmdb_txn_put_meta(txn, meta, &(struct meta_put){ "format", LOG_FORMAT_WITH_SLOTS });
}

enum err log_slots_find(MDB_txn *txn, MDB_dbi meta, struct log_slots *out)
{
    char text[META_TEXT_MAX];
    MDB_val key = val_of(slice_text(LOG_SLOTS_NAME)), value;
    struct log_slots found = { 0 };
    *out = found;
    enum err err = meta_get_row(txn, meta, ERASURES_ROW, text);
    int code = mdb_dbi_open(txn, LOG_SLOTS_NAME, 0, &found.dbi);
    /* Damage can hide the row or the database, so only the lack of both means that there are no
     * slots. */
    if (err == ERR_NOT_FOUND && code == MDB_NOTFOUND)
        return OK;
    bool is_sound = err == OK && code == 0 && text_read_number(slice_text(text), &found.erasures) &&
                    meta_get_row(txn, meta, "incarnation", text) == OK &&
                    mdb_get(txn, found.dbi, &key, &value) == 0 && value.mv_size == VALUE_BYTES;
    if (!is_sound)
        return ERR_CORRUPT;
    MDB_env *env = mdb_txn_env(txn);
    code = lmdb_locate_large_value(lmdb_fd(env), lmdb_page_bytes(env), value, &found.offset);
    if (code != 0)
        return lmdb_err(code);
    found.offset += PADDING_BYTES;
    found.seed = checksum(0, slice_text(text));
    *out = found;
    return OK;
}

static uint64_t checksum_of(const struct log_slots *slots, const unsigned char *slot, size_t end)
{
    return checksum(slots->seed, slice_of(slot + ERASURES_AT, end - ERASURES_AT));
}

/* ---- Writing a slot */

bool slot_draft_add(struct slot_draft *draft, const struct log_job *job)
{
    if (draft->count == 0) {
        draft->first = job->first;
        draft->size = RECORDS_AT;
    }
    for (uint32_t i = 0; i < job->n; i++) {
        struct slice record = job->entries[i].record;
        if (draft->size + LOG_ROW_FIELD_SIZE + record.size > LOG_SLOT_BYTES)
            return false;
        little_endian_put(draft->bytes + draft->size, record.size, LOG_ROW_FIELD_SIZE);
        slice_copy(draft->bytes + draft->size + LOG_ROW_FIELD_SIZE, record);
        draft->size += LOG_ROW_FIELD_SIZE + record.size;
        draft->count++;
    }
    return true;
}

struct slice slot_draft_finish(struct slot_draft *draft, const struct log_slots *slots,
                               MDB_txn *txn, uint64_t *offset)
{
    unsigned char *slot = draft->bytes;
    little_endian_put(slot + ERASURES_AT, slots->erasures, 8);
    little_endian_put(slot + FIRST_AT, draft->first, 8);
    little_endian_put(slot + COUNT_AT, draft->count, 4);
    little_endian_put(slot + END_AT, draft->size, 4);
    little_endian_put(slot + CHECKSUM_AT, checksum_of(slots, slot, draft->size), 8);
    /* The slots take turns like LMDB's meta pages.  So this commit spares the slot of the previous
     * one, which is the only commit whose meta page may not be durable. */
    *offset = slots->offset + mdb_txn_id(txn) % LOG_SLOTS * LOG_SLOT_BYTES;
    /* To write part of a page, the kernel may have to read the rest first. */
    size_t size = roundup(draft->size, lmdb_page_bytes(mdb_txn_env(txn)));
    memset(slot + draft->size, 0, size - draft->size);
    return slice_of(slot, size);
}

/* ---- Reading the slots */

/* Returns false if the slot is empty, torn, or older than the last erasure. */
static bool decode(const struct log_slots *slots, const unsigned char *slot, struct log_row *out)
{
    size_t end = little_endian_get(slot + END_AT, 4);
    if (end <= RECORDS_AT || end > LOG_SLOT_BYTES ||
        little_endian_get(slot + CHECKSUM_AT, 8) != checksum_of(slots, slot, end) ||
        little_endian_get(slot + ERASURES_AT, 8) != slots->erasures)
        return false;
    raft_index first = little_endian_get(slot + FIRST_AT, 8);
    *out = (struct log_row){ .first = first,
                             .last = first + little_endian_get(slot + COUNT_AT, 4) - 1,
                             .records = slice_of(slot + RECORDS_AT, end - RECORDS_AT) };
    return log_row_is_well_formed(*out);
}

enum err log_slots_read(const struct log_slots *slots, MDB_env *env, raft_index last,
                        struct hidden_commits *out)
{
    struct log_row rows[LOG_SLOTS] = { 0 };
    size_t got;
    out->n = 0;
    if (slots->dbi == 0)
        return OK;
    if (descriptors_read_at(lmdb_fd(env), out->bytes, sizeof out->bytes, slots->offset, &got) != 0)
        return ERR_IO;
    if (got < sizeof out->bytes)
        return ERR_CORRUPT;
    for (unsigned i = 0; i < LOG_SLOTS; i++)
        if (!decode(slots, out->bytes[i], &rows[i]))
            rows[i].first = 0; /* It follows no log. */
    unsigned older = rows[1].first < rows[0].first;
    for (unsigned i = 0; i < LOG_SLOTS; i++) {
        struct log_row row = rows[(older + i) % LOG_SLOTS];
        if (row.first > last + 1)
            return ERR_CORRUPT;
        if (row.first == last + 1) {
            out->rows[out->n++] = row;
            last = row.last;
        }
    }
    return OK;
}
