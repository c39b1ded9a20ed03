/* snapshot_memory.c - the snapshot store on a simulated disk.  It behaves like snapshot_lmdb.c, but
 * has no thread.  It keeps each snapshot as one buffer, and decodes an incoming snapshot only when
 * all its bytes have arrived. */
#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/err.h>
#include <base/job_queue.h>
#include <base/limits.h>
#include <base/panic.h>
#include <base/slice.h>
#include <storage/memory/memory_disk.h>
#include <storage/memory_stores.h>
#include <storage/snapshot/snapshot_progress.h>
#include <storage/snapshot/state_stream.h>
#include <storage/snapshot/verify.h>
#include <storage/snapshot_store.h>
#include <storage/state_store.h>
#include <storage/storage.h>
#include <wire/row_stream.h>

#include <stdlib.h>
#include <string.h>

/* This store pretends to sync an incoming snapshot after every SYNC_EVERY bytes.  A simulated crash
 * loses the bytes received since the last sync. */
enum { SYNC_EVERY = 4096 };

struct memory_outgoing {
    uint64_t number; /* The number by which jobs name this snapshot, or 0 if the slot is free. */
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

/* ---- Outgoing snapshots */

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

static enum err append_piece(void *arg, struct slice piece, const struct stream_row *first)
{
    struct blob **bytes = arg;
    (void)first;
    *bytes = memory_grow(*bytes, 1, sizeof **bytes + (*bytes)->size + piece.size);
    slice_copy((*bytes)->data + (*bytes)->size, piece);
    (*bytes)->size += piece.size;
    return OK;
}

static enum err create_snapshot(struct snapshot_memory *store, struct snapshot_job *job)
{
    struct memory_outgoing *file = find_outgoing(store, 0);
    struct verifier verifier;
    if (file == NULL)
        return ERR_OVERLOADED;
    job->streamed = store->disk->full;
    if (memory_verify_state(store->disk) != OK)
        return ERR_CORRUPT;
    store->last_number++;
    job->file = store->last_number;
    *file = (struct memory_outgoing){ .number = job->file, .bytes = blob_new(0) };
    struct row_encoder encoder = { .emit = append_piece, .arg = &file->bytes };
    struct state_store *view = state_memory_view(store->disk);
    verifier_init(&verifier, NULL);
    enum err err = state_stream_write(view, store->disk->state_bytes, &verifier, &encoder);
    free(view);
    job->info = verifier.info;
    return err;
}

static enum err read_chunk(struct snapshot_memory *store, struct snapshot_job *job)
{
    struct memory_outgoing *file = job->file > 0 ? find_outgoing(store, job->file) : NULL;
    if (file == NULL)
        return ERR_NOT_FOUND;
    size_t from = min_u64(job->offset, file->bytes->size);
    size_t chunk = min_u64(job->size, file->bytes->size - from);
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

/* ---- The incoming snapshot */

static enum err begin(struct snapshot_memory *store, struct snapshot_job *job)
{
    struct memory_disk *disk = store->disk;
    struct memory_incoming *in = &disk->incoming;
    uint64_t map = store->options.state_map_bytes;
    if (!in->begun || !snapshot_info_equal(&in->info, &job->info)) {
        memory_incoming_drop(disk);
        if (job->info.size == 0)
            return ERR_CORRUPT;
        /* Simulate LMDB's overhead: the rows may fill only nine tenths of the map. */
        bool exceeds_map = map > 0 && job->info.size > map / 10 * 9;
        if (disk->full || exceeds_map)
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
        return ERR_OUT_OF_RANGE;
    if (disk->full) {
        memory_incoming_drop(disk);
        return ERR_NO_SPACE;
    }
    memcpy(in->bytes + in->size, job->bytes->data, job->bytes->size);
    in->size += job->bytes->size;
    in->synced = in->size / SYNC_EVERY * SYNC_EVERY;
    return OK;
}

static enum err verify(struct memory_disk *disk, const struct state_checks *checks)
{
    if (!disk->incoming.begun)
        return ERR_NOT_FOUND;
    enum err err = memory_read_incoming(disk, checks, NULL);
    if (err != OK)
        memory_incoming_drop(disk);
    else
        disk->incoming.verified = true;
    return err;
}

/* ---- Running jobs */

static enum err work(struct snapshot_memory *store, struct snapshot_job *job)
{
    switch (job->type) {
    case SNAPSHOT_COPY:
        return create_snapshot(store, job);
    case SNAPSHOT_READ:
        return read_chunk(store, job);
    /* SNAPSHOT_SPOOL moves an outgoing snapshot to a temporary file.  This store simulates only the
     * case in which the disk has no space for that file. */
    case SNAPSHOT_SPOOL:
        return ERR_NO_SPACE;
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
    /* A simulated disk has no files to defragment, so the node never submits this job. */
    case SNAPSHOT_REWRITE:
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

/* Empties `jobs` without calling any callback, and releases the jobs' buffers.  The jobs themselves
 * are not freed, because their submitter owns them. */
static void drop_jobs(struct job_list *jobs)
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
    drop_jobs(&store->unwritten);
    drop_jobs(&store->done);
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
