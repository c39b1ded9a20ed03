/* snapshot_memory.c - the snapshot store on a simulated disk.  It has the contract of
 * snapshot_lmdb.c but no thread.
 *
 * A snapshot is the rows of all tables in order, as stored, so equal tables give equal bytes:
 *
 *     table (1), size of key (4), size of stored value (4), key, stored value */
#include "../meta_rows.h"
#include "../snapshot/snapshot_info.h"
#include "memory_disk.h"

#include <holdfast/panic.h>
#include <holdfast/verify.h>

#include <stdlib.h>

enum { ROW_HEAD = 9, SYNC_EVERY = 4096 };

struct memory_outgoing {
    uint64_t number; /* 0: a free slot */
    struct blob *bytes;
};

struct snapshot_memory {
    struct snapshot_store base;
    struct memory_disk *disk;
    struct storage_options options;
    struct job_list unwritten, done;
    size_t n_unwritten;
    uint64_t last_number;
    struct memory_outgoing outgoing[SNAPSHOT_FILES_MAX];
};

static struct snapshot_memory *self(struct snapshot_store *store)
{
    return (struct snapshot_memory *)store;
}

/* ---- tables as bytes */

static struct blob *encode(struct memory_table tables[STATE_TABLES])
{
    size_t size = 0;
    for (unsigned i = 0; i < STATE_TABLES; i++)
        for (struct memory_row *row = memory_table_first(&tables[i]); row != NULL;
             row = memory_table_next(row))
            size += ROW_HEAD + row->key.size + row->stored_size;
    struct blob *bytes = blob_new(size);
    unsigned char *at = bytes->data;
    for (unsigned i = 0; i < STATE_TABLES; i++)
        for (struct memory_row *row = memory_table_first(&tables[i]); row != NULL;
             row = memory_table_next(row)) {
            at[0] = (unsigned char)i;
            little_endian_put(at + 1, row->key.size, 4);
            little_endian_put(at + 5, row->stored_size, 4);
            memcpy(at + ROW_HEAD, row->key.data, row->key.size);
            memcpy(at + ROW_HEAD + row->key.size, row->stored, row->stored_size);
            at += ROW_HEAD + row->key.size + row->stored_size;
        }
    return bytes;
}

/* Decodes into empty tables.  False: the bytes are malformed. */
static bool decode(struct slice bytes, struct memory_table tables[STATE_TABLES])
{
    const unsigned char *at = bytes.data;
    size_t rest = bytes.size;
    for (unsigned i = 0; i < STATE_TABLES; i++)
        RB_INIT(&tables[i]);
    while (rest > 0) {
        if (rest < ROW_HEAD || at[0] >= STATE_TABLES)
            return false;
        size_t key = little_endian_get(at + 1, 4), stored = little_endian_get(at + 5, 4);
        if (key == 0 || key > STATE_KEY_MAX || rest - ROW_HEAD < key ||
            rest - ROW_HEAD - key < stored)
            return false;
        struct memory_row *row = memory_row_new(slice_of(at + ROW_HEAD, key), stored);
        memcpy(row->stored, at + ROW_HEAD + key, stored);
        memory_table_insert(&tables[at[0]], row);
        at += ROW_HEAD + key + stored;
        rest -= ROW_HEAD + key + stored;
    }
    return true;
}

static void add_rows(struct verifier *verifier, struct memory_table tables[STATE_TABLES],
                     enum state_table table)
{
    for (struct memory_row *row = memory_table_first(&tables[table]); row != NULL;
         row = memory_table_next(row))
        verifier_add(verifier, table, row->key, slice_of(row->stored, row->stored_size));
}

static struct snapshot_info describe(struct memory_disk *disk)
{
    struct verifier verifier;
    verifier_init(&verifier, NULL);
    add_rows(&verifier, disk->tables, TABLE_META);
    return verifier.info;
}

enum err memory_verify_state(struct memory_disk *disk)
{
    struct verifier verifier;
    verifier_init(&verifier, NULL);
    for (enum state_table table = 0; table < STATE_TABLES; table++)
        add_rows(&verifier, disk->tables, table);
    return verifier_compare(&verifier);
}

/* ---- outgoing */

static struct memory_outgoing *find_outgoing(struct snapshot_memory *store, uint64_t number)
{
    for (unsigned i = 0; i < SNAPSHOT_FILES_MAX; i++)
        if (store->outgoing[i].number == number)
            return &store->outgoing[i];
    return NULL;
}

struct slice snapshot_memory_newest(struct snapshot_memory *store)
{
    struct slice newest = { NULL, 0 };
    for (uint64_t number = store->last_number; number > 0 && newest.size == 0; number--) {
        struct memory_outgoing *file = find_outgoing(store, number);
        if (file != NULL)
            newest = blob_slice(file->bytes);
    }
    return newest;
}

static enum err create_snapshot(struct snapshot_memory *store, struct snapshot_job *job)
{
    struct memory_outgoing *file = find_outgoing(store, 0);
    if (file == NULL)
        return ERR_OVERLOADED;
    job->streamed = store->disk->full;
    if (memory_verify_state(store->disk) != OK)
        return ERR_CORRUPT;
    file->number = ++store->last_number;
    file->bytes = encode(store->disk->tables);
    job->info = describe(store->disk);
    job->info.size = file->bytes->size;
    job->info.checksum = checksum(0, blob_slice(file->bytes));
    job->file = file->number;
    return OK;
}

static enum err read_chunk(struct snapshot_memory *store, struct snapshot_job *job)
{
    struct memory_outgoing *file = job->file > 0 ? find_outgoing(store, job->file) : NULL;
    if (file == NULL)
        return ERR_NOT_FOUND;
    size_t size = file->bytes->size;
    size_t from = job->offset < size ? (size_t)job->offset : size;
    size_t chunk = size - from < job->size ? size - from : job->size;
    job->bytes = blob_copy(slice_of(file->bytes->data + from, chunk));
    return OK;
}

static enum err drop_outgoing(struct snapshot_memory *store, uint64_t number)
{
    struct memory_outgoing *file = number > 0 ? find_outgoing(store, number) : NULL;
    if (file == NULL)
        return ERR_NOT_FOUND;
    blob_unref(file->bytes);
    *file = (struct memory_outgoing){ 0 };
    return OK;
}

/* ---- incoming */

static enum err begin(struct snapshot_memory *store, struct snapshot_job *job)
{
    struct memory_disk *disk = store->disk;
    struct memory_incoming *in = &disk->incoming;
    uint64_t map = store->options.state_map_bytes;
    if (!in->begun || !snapshot_info_equal(&in->info, &job->info)) {
        memory_incoming_drop(disk);
        if (job->info.size == 0)
            return ERR_CORRUPT;
        if (disk->full || (map > 0 && job->info.size > map / 10 * 9))
            return ERR_NO_SPACE;
        in->begun = true;
        in->info = job->info;
        in->bytes = memory_new((size_t)job->info.size);
    }
    job->offset = in->size;
    return OK;
}

static enum err write_chunk(struct memory_disk *disk, const struct snapshot_job *job)
{
    struct memory_incoming *in = &disk->incoming;
    if (!in->begun)
        return ERR_NOT_FOUND;
    if (in->verified || job->offset != in->size || job->bytes->size > in->info.size - in->size)
        return ERR_CORRUPT;
    if (disk->full) {
        memory_incoming_drop(disk);
        return ERR_NO_SPACE;
    }
    memcpy(in->bytes + in->size, job->bytes->data, job->bytes->size);
    in->size += job->bytes->size;
    in->synced = in->size / SYNC_EVERY * SYNC_EVERY;
    return OK;
}

static enum err check_incoming(const struct memory_disk *disk, const struct state_checks *checks)
{
    const struct memory_incoming *in = &disk->incoming;
    struct slice bytes = slice_of(in->bytes, in->size);
    struct memory_table tables[STATE_TABLES];
    struct verifier verifier;
    verifier_init(&verifier, checks);
    verifier.info.size = bytes.size;
    verifier.info.checksum = checksum(0, bytes);
    enum err err = decode(bytes, tables) ? OK : ERR_CORRUPT;
    for (enum state_table table = 0; err == OK && table < STATE_TABLES; table++)
        add_rows(&verifier, tables, table);
    if (err == OK)
        err = verifier_compare(&verifier);
    if (err == OK)
        err = verifier_match(&verifier, &in->info, disk->identity.cluster);
    memory_tables_free(tables);
    return err;
}

static enum err verify(struct memory_disk *disk, const struct state_checks *checks)
{
    if (!disk->incoming.begun)
        return ERR_NOT_FOUND;
    enum err err = check_incoming(disk, checks);
    if (err != OK)
        memory_incoming_drop(disk);
    else
        disk->incoming.verified = true;
    return err;
}

/* ---- installation */

void memory_install(struct memory_disk *disk, struct memory_table old[STATE_TABLES])
{
    struct memory_incoming *in = &disk->incoming;
    char incarnation[INCARNATION_TEXT];
    struct meta_put cluster;
    ASSERT(in->begun && in->verified);
    memcpy(old, disk->tables, sizeof disk->tables);
    bool whole = decode(slice_of(in->bytes, in->size), disk->tables);
    ASSERT(whole);
    disk->damaged = false;
    disk->state_bytes = 0;
    for (unsigned i = 0; i < STATE_TABLES; i++)
        for (struct memory_row *row = memory_table_first(&disk->tables[i]); row != NULL;
             row = memory_table_next(row))
            disk->state_bytes += memory_row_bytes(row);
    meta_incarnation_text(disk->identity.incarnation, incarnation);
    meta_of_cluster(disk->identity.cluster, &cluster);
    memory_table_set(disk, TABLE_META, slice_text("incarnation"), slice_text(incarnation));
    memory_table_set(disk, TABLE_META, slice_text(cluster.key), slice_text(cluster.text));
    memory_incoming_drop(disk);
}

void memory_finish_install(struct memory_disk *disk)
{
    if (disk->damaged)
        return;
    const struct meta_put *row = memory_meta_get(disk, "install");
    raft_index install = row != NULL ? strtoull(row->text, NULL, 10) : 0;
    if (install > describe(disk).index) {
        struct memory_table old[STATE_TABLES];
        ASSERT(disk->incoming.verified && disk->incoming.info.index == install);
        memory_install(disk, old);
        memory_tables_free(old);
    }
    /* No entry may be missing between state and log.  In memory only a bug can cause that. */
    ASSERT(disk->log.base <= describe(disk).index);
}

/* ---- jobs */

static enum err work(struct snapshot_memory *store, struct snapshot_job *job)
{
    switch (job->type) {
    case SNAPSHOT_COPY:
        return create_snapshot(store, job);
    case SNAPSHOT_READ:
        return read_chunk(store, job);
    case SNAPSHOT_DROP:
        return drop_outgoing(store, job->file);
    case SNAPSHOT_BEGIN:
        return begin(store, job);
    case SNAPSHOT_WRITE:
        return write_chunk(store->disk, job);
    case SNAPSHOT_VERIFY:
        return verify(store->disk, job->checks);
    case SNAPSHOT_ABORT:
        memory_incoming_drop(store->disk);
        return OK;
    case SNAPSHOT_SCRUB:
        return memory_verify_state(store->disk);
    case SNAPSHOT_END_SCRUB:
        return OK;
    case SNAPSHOT_REWRITE: /* there are no files; see log_store_ops.rewrite */
        break;
    }
    return ERR_INTERNAL;
}

bool snapshot_memory_write_one(struct snapshot_memory *store)
{
    struct job_link *link = job_list_pop(&store->unwritten);
    if (link == NULL)
        return false;
    struct snapshot_job *job = (struct snapshot_job *)link;
    store->n_unwritten--;
    job->err = work(store, job);
    STAILQ_INSERT_TAIL(&store->done, link, next);
    if (store->options.wake != NULL)
        store->options.wake(store->options.wake_arg);
    return true;
}

size_t snapshot_memory_unwritten(const struct snapshot_memory *store)
{
    return store->n_unwritten;
}

static void snapshot_submit(struct snapshot_store *base, struct snapshot_job *job)
{
    struct snapshot_memory *store = self(base);
    ASSERT(job->type != SNAPSHOT_READ || (job->size <= SNAPSHOT_CHUNK_MAX && job->bytes == NULL));
    ASSERT(job->type != SNAPSHOT_WRITE || job->bytes != NULL);
    STAILQ_INSERT_TAIL(&store->unwritten, &job->link, next);
    store->n_unwritten++;
    while (!store->disk->held && snapshot_memory_write_one(store))
        ;
}

static void snapshot_drain(struct snapshot_store *base, snapshot_done_fn *done, void *arg)
{
    struct job_list ready = STAILQ_HEAD_INITIALIZER(ready);
    STAILQ_CONCAT(&ready, &self(base)->done);
    struct job_link *link;
    while ((link = job_list_pop(&ready)) != NULL) {
        struct snapshot_job *job = (struct snapshot_job *)link;
        if (job->type == SNAPSHOT_WRITE) {
            blob_unref(job->bytes);
            job->bytes = NULL;
        }
        done(arg, job);
    }
}

/* The submitter owns the jobs, except for the bytes of undelivered reads and writes. */
static void free_bytes(struct job_list *jobs)
{
    struct job_link *link;
    while ((link = job_list_pop(jobs)) != NULL) {
        struct snapshot_job *job = (struct snapshot_job *)link;
        if (job->type == SNAPSHOT_WRITE || job->type == SNAPSHOT_READ) {
            blob_unref(job->bytes);
            job->bytes = NULL;
        }
    }
}

void snapshot_memory_crash(struct snapshot_memory *store)
{
    for (unsigned i = 0; i < SNAPSHOT_FILES_MAX; i++)
        blob_unref(store->outgoing[i].bytes);
    free_bytes(&store->unwritten);
    free_bytes(&store->done);
    free(store);
}

static void snapshot_close(struct snapshot_store *base)
{
    struct snapshot_memory *store = self(base);
    store->disk->snapshot_store = NULL;
    snapshot_memory_crash(store);
}

static const struct snapshot_store_ops ops = {
    .submit = snapshot_submit,
    .drain = snapshot_drain,
    .close = snapshot_close,
};

struct snapshot_store *snapshot_memory_open(struct memory_disk *disk,
                                            const struct storage_options *options)
{
    ASSERT(disk->snapshot_store == NULL);
    struct snapshot_memory *store = memory_new(sizeof *store);
    store->base.ops = &ops;
    store->disk = disk;
    if (options != NULL)
        store->options = *options;
    STAILQ_INIT(&store->unwritten);
    STAILQ_INIT(&store->done);
    disk->snapshot_store = store;
    return &store->base;
}
