/* memory_disk.c - the contents of a simulated disk: the Raft log, the node's metadata and the
 * state's tables.  Entries and values have the same bytes as in LMDB, so the same checksums detect
 * a flipped bit.  In tests, tests/storage/memory_faults.c controls when writes reach this disk, and
 * which of them a crash loses. */
#include <storage/memory/memory_disk.h>

#include <base/arithmetic.h>
#include <base/os/random.h>
#include <base/panic.h>
#include <base/rb_tree.h>
#include <storage/mark_row.h>
#include <storage/memory_stores.h>
#include <storage/meta_rows.h>
#include <storage/snapshot/state_stream.h>
#include <storage/value_checksum.h>
#include <wire/formats.h>
#include <wire/node_identity.h>

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* ---- Simulated disk space */

struct store_space memory_space(const struct memory_disk *disk, const struct memory_file *file,
                                uint64_t map_bytes)
{
    return (struct store_space){ .allocated_bytes = MIN(file->allocated_bytes, map_bytes),
                                 .limit_bytes = map_bytes,
                                 .disk_bytes = disk->free_bytes,
                                 .snapshot_bytes = map_bytes,
                                 .page_bytes = file->page_bytes };
}

void memory_allocate(struct memory_disk *disk, struct memory_file *file, uint64_t bytes,
                     const struct storage_options *options)
{
    uint64_t growth = MIN(saturating_sub(bytes, file->allocated_bytes), disk->free_bytes);
    file->allocated_bytes += growth;
    if (disk->free_bytes != UINT64_MAX)
        disk->free_bytes -= growth;
    if (options->wake != NULL)
        options->wake(options->wake_arg);
}

/* ---- The log's entries */

struct blob *memory_log_at(const struct memory_log *log, raft_index index)
{
    if (index < log->first || index > log->last)
        return NULL;
    return log->slots[index & (log->capacity - 1)];
}

static void memory_log_drop(struct memory_log *log, raft_index index)
{
    struct blob *entry = memory_log_at(log, index);
    log->bytes -= entry->size;
    blob_unref(entry);
}

void memory_log_erase_from(struct memory_log *log, raft_index first)
{
    for (; log->last >= log->first && log->last >= first; log->last--)
        memory_log_drop(log, log->last);
}

void memory_log_move_base(struct memory_log *log, raft_index base, raft_term base_term)
{
    if (base <= log->base)
        return;
    log->base = base;
    log->base_term = base_term;
    for (; log->first <= log->last && log->first <= base; log->first++)
        memory_log_drop(log, log->first);
    if (log->first > log->last) {
        log->first = base + 1;
        log->last = base;
    }
}

static void memory_log_grow(struct memory_log *log)
{
    size_t capacity = log->capacity > 0 ? 2 * log->capacity : 256;
    struct blob **slots = memory_new_array(capacity, sizeof(struct blob *));
    for (raft_index i = log->first; i <= log->last; i++)
        slots[i & (capacity - 1)] = memory_log_at(log, i);
    free(log->slots);
    log->slots = slots;
    log->capacity = capacity;
}

void memory_log_append(struct memory_log *log, raft_index index, struct slice record)
{
    ASSERT(index == log->last + 1);
    if (log->last - log->first + 1 == log->capacity || log->capacity == 0)
        memory_log_grow(log);
    log->last = index;
    log->slots[index & (log->capacity - 1)] = blob_copy(record);
    log->bytes += record.size;
}

/* ---- The log's `meta` rows */

void memory_meta_put(struct memory_disk *disk, const struct meta_put *row)
{
    uint32_t i = 0;
    while (i < disk->n_meta && strcmp(disk->meta[i].key, row->key) != 0)
        i++;
    if (i == disk->n_meta) {
        disk->n_meta++;
        disk->meta = memory_grow(disk->meta, disk->n_meta, sizeof *disk->meta);
    }
    disk->meta[i] = *row;
}

const struct meta_put *memory_meta_get(const struct memory_disk *disk, const char *key)
{
    for (uint32_t i = 0; i < disk->n_meta; i++)
        if (strcmp(disk->meta[i].key, key) == 0)
            return &disk->meta[i];
    return NULL;
}

/* ---- The state's tables */

static int row_compare(const struct memory_row *a, const struct memory_row *b)
{
    return slice_compare(a->key, b->key);
}

RB_GENERATE_PRIVATE(memory_table, memory_row, node, row_compare)

struct memory_row *memory_table_seek(struct memory_table *table, struct slice key)
{
    struct memory_row like = { .key = key };
    return RB_NFIND(memory_table, table, &like);
}

struct memory_row *memory_table_first(struct memory_table *table)
{
    return RB_MIN(memory_table, table);
}

struct memory_row *memory_table_last(struct memory_table *table)
{
    return RB_MAX(memory_table, table);
}

struct memory_row *memory_table_next(struct memory_row *row)
{
    return RB_NEXT(memory_table, NULL, row);
}

struct memory_row *memory_table_prev(struct memory_row *row)
{
    return RB_PREV(memory_table, NULL, row);
}

static size_t memory_row_bytes(const struct memory_row *row)
{
    return row->key.size + row->stored_size;
}

static void row_free(struct memory_row *row)
{
    free(row->stored);
    free(row);
}

void memory_table_delete(struct memory_disk *disk, enum state_table table, struct slice key)
{
    struct memory_row like = { .key = key };
    struct memory_row *row = RB_FIND(memory_table, &disk->tables[table], &like);
    if (row == NULL)
        return;
    RB_REMOVE(memory_table, &disk->tables[table], row);
    disk->state_bytes -= memory_row_bytes(row);
    row_free(row);
}

void memory_table_set(struct memory_disk *disk, enum state_table table, struct slice key,
                      struct slice content)
{
    struct memory_row like = { .key = key };
    struct memory_row *row = RB_FIND(memory_table, &disk->tables[table], &like);
    if (row == NULL) {
        row = memory_new(sizeof *row + key.size);
        row->key = slice_of(memcpy(row + 1, key.data, key.size), key.size);
        RB_INSERT(memory_table, &disk->tables[table], row);
    } else {
        disk->state_bytes -= memory_row_bytes(row);
        free(row->stored);
    }
    row->stored_size = content.size + value_overhead(table);
    row->stored = memory_new(row->stored_size);
    value_store(table, key, content, row->stored);
    disk->state_bytes += memory_row_bytes(row);
}

void memory_tables_free(struct memory_table tables[STATE_TABLES])
{
    for (unsigned i = 0; i < STATE_TABLES; i++) {
        struct memory_row *row;
        while ((row = RB_ROOT(&tables[i])) != NULL) {
            RB_REMOVE(memory_table, &tables[i], row);
            row_free(row);
        }
    }
}

/* ---- The disk as a whole */

enum err memory_verify_state(struct memory_disk *disk)
{
    struct verifier verifier;
    verifier_init(&verifier, NULL);
    for (enum state_table table = 0; table < STATE_TABLES; table++)
        for (struct memory_row *row = memory_table_first(&disk->tables[table]); row != NULL;
             row = memory_table_next(row))
            verifier_add(&verifier, table, row->key, slice_of(row->stored, row->stored_size));
    return verifier_compare(&verifier);
}

enum err memory_read_incoming(struct memory_disk *disk, const struct state_checks *checks,
                              stream_row_fn *take)
{
    const struct memory_incoming *in = &disk->incoming;
    struct stream_reader reader;
    struct verifier verifier;
    verifier_init(&verifier, checks);
    stream_reader_init(&reader, &verifier, take, disk);
    enum err err = row_decoder_feed(&reader.decoder, slice_of(in->bytes, in->size));
    err = state_stream_end(&reader, err);
    row_stream_fini(&reader.decoder.stream);
    return err == OK ? verifier_match(&verifier, &in->info, disk->identity.cluster) : err;
}

void memory_incoming_drop(struct memory_disk *disk)
{
    free(disk->incoming.bytes);
    disk->incoming = (struct memory_incoming){ 0 };
}

struct memory_disk *memory_disk_new(const struct identity *identity)
{
    static const unsigned char none[INCARNATION_SIZE];
    struct memory_disk *disk = memory_new(sizeof *disk);
    disk->identity = *identity;
    if (memcmp(identity->incarnation, none, INCARNATION_SIZE) == 0)
        random_bytes(disk->identity.incarnation, INCARNATION_SIZE);
    disk->log.first = 1;
    disk->free_bytes = UINT64_MAX;
    disk->log_file.page_bytes = disk->state_file.page_bytes = PAGE_BYTES;

    struct meta_put rows[IDENTITY_ROWS + VOTE_ROWS];
    meta_of_identity(&disk->identity, rows);
    meta_of_vote(0, 0, rows + IDENTITY_ROWS);
    for (unsigned i = 0; i < IDENTITY_ROWS + VOTE_ROWS; i++)
        memory_meta_put(disk, &rows[i]);
    if (identity->witness) {
        meta_of_mark((struct raft_position){ 0 }, rows);
        memory_meta_put(disk, rows);
    }
    memory_adopt_state(disk);
    return disk;
}

void memory_adopt_state(struct memory_disk *disk)
{
    char incarnation[INCARNATION_TEXT];
    meta_incarnation_text(disk->identity.incarnation, incarnation);
    memory_table_set(disk, TABLE_META, slice_text("format"), slice_text(STATE_FORMAT));
    memory_table_set(disk, TABLE_META, slice_text("incarnation"), slice_text(incarnation));
    struct meta_put cluster;
    meta_of_cluster(disk->identity.cluster, &cluster);
    memory_table_set(disk, TABLE_META, slice_text(cluster.key), slice_text(cluster.text));
}

void memory_disk_free(struct memory_disk *disk)
{
    if (disk == NULL)
        return;
    ASSERT(disk->log_store == NULL && disk->state_store == NULL && disk->snapshot_store == NULL);
    memory_log_erase_from(&disk->log, 0);
    free(disk->log.slots);
    free(disk->meta);
    memory_tables_free(disk->tables);
    memory_incoming_drop(disk);
    free(disk);
}
