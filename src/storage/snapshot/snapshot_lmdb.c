/* snapshot_lmdb.c - the snapshot store on LMDB.  The snapshot thread creates and reads outgoing
 * snapshot files, runs the jobs of the incoming snapshot (snapshot_incoming.c), and scrubs.
 *
 * It reads the state only in its own LMDB read transaction, in an environment to which it holds a
 * reference.  It shares nothing else with the other threads. */
#include "../cancel.h"
#include "../crash_point.h"
#include "../files.h"
#include "../lmdb/allocation.h"
#include "../lmdb/state_env.h"
#include "../writer_thread.h"
#include "scrub.h"
#include "snapshot_incoming.h"
#include "snapshot_swap.h"
#include "state_image.h"

#include <holdfast/clock.h>
#include <holdfast/log.h>
#include <holdfast/panic.h>
#include <holdfast/verify.h>

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

/* A snapshot is written to a file, so that its receiver can take its time, if that takes at most a
 * quarter of the free space.  Otherwise it is streamed, because writes need the space more. */
enum { COPY_SPACE_PART = 4 };

struct outgoing {
    uint64_t number; /* 0: a free slot */
    int fd;          /* -1: it has no file, and is read from `image` */
    struct state_image image;
    uint64_t size;
};

/* A submitted job, with the reference that it needs. */
struct task {
    struct job_link link;
    struct snapshot_job *job;
    struct state_env *state; /* COPY, SCRUB, REWRITE: a reference */
};

struct snapshot_lmdb {
    struct snapshot_store base;
    struct state_store *state; /* borrowed; the loop's */
    char path[ENV_PATH_MAX];   /* of the outgoing files */
    struct writer *writer;
    atomic_bool closing; /* cancels the job in progress, and those queued */
    atomic_uint waiting; /* queued jobs, and the closing: a scrub gives way to them */

    uint64_t last_number; /* the snapshot thread's, like all below */
    struct outgoing files[SNAPSHOT_FILES_MAX];
    struct incoming incoming;
};

static struct snapshot_lmdb *self(struct snapshot_store *store)
{
    return (struct snapshot_lmdb *)store;
}

/* ---- outgoing, on the snapshot thread */

static void file_name(char out[64], uint64_t number)
{
    snprintf(out, 64, "%" PRIu64 ".mdb", number);
}

static struct outgoing *find_file(struct snapshot_lmdb *store, uint64_t number)
{
    for (unsigned i = 0; i < SNAPSHOT_FILES_MAX; i++)
        if (store->files[i].number == number)
            return &store->files[i];
    return NULL;
}

static enum err remove_file(struct snapshot_lmdb *store, struct outgoing *file)
{
    char name[64];
    int code = 0;
    if (file->fd < 0)
        return OK;
    file_name(name, file->number);
    files_remove(&code, store->path, name);
    files_close_paced(file->fd);
    file->fd = -1;
    return lmdb_err(code);
}

static enum err drop_file(struct snapshot_lmdb *store, uint64_t number)
{
    struct outgoing *file = number > 0 ? find_file(store, number) : NULL;
    if (file == NULL)
        return ERR_NOT_FOUND;
    enum err err = remove_file(store, file);
    state_image_close(&file->image);
    file->number = 0;
    return err;
}

static enum err verify_copy(const char *path, struct snapshot_job *job)
{
    struct verifier verifier;
    verifier_init(&verifier, job->checks);
    enum err err = verify_snapshot(&verifier, path);
    job->info = verifier.info;
    if (err != OK && !is_cancelled())
        log_error("a copy of the state failed verification", "path=%s why=\"it %s\"", path,
                  verifier.fault);
    return err;
}

/* The size of a snapshot, which omits free pages. */
static uint64_t snapshot_bytes(struct state_env *state)
{
    MDB_txn *txn;
    if (mdb_txn_begin(state->env, NULL, MDB_RDONLY, &txn) != 0)
        return 0; /* let the copy fail */
    uint64_t bytes = lmdb_used_bytes(txn, state->dbis, STATE_DATABASES);
    mdb_txn_abort(txn);
    return bytes;
}

static enum err write_file(struct snapshot_lmdb *store, struct outgoing *file,
                           struct snapshot_job *job)
{
    char path[ENV_PATH_MAX], name[64];
    file_name(name, file->number);
    int code = files_join(path, store->path, name);
    if (code == 0) {
        file->fd = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, files_mode(0600));
        code = file->fd >= 0 ? 0 : errno;
    }
    enum err err = code == 0 ? image_write(file->image.pages, file->fd) : lmdb_err(code);
    crash_point("snapshot: copied");
    if (err != OK)
        return err;
    state_image_close(&file->image);
    return verify_copy(path, job);
}

static enum err prepare_stream(struct outgoing *file, struct snapshot_job *job)
{
    enum err err = state_image_load(&file->image, job->checks);
    if (err == OK)
        err = state_image_checksum(&file->image);
    job->info = file->image.info;
    job->streamed = true;
    return err;
}

static enum err copy_into(struct snapshot_lmdb *store, struct state_env *state,
                          struct outgoing *file, struct snapshot_job *job)
{
    bool fits = snapshot_bytes(state) * COPY_SPACE_PART + DISK_RESERVE_BYTES <=
                files_disk_at(store->path).free_bytes;
    enum err err = state_image_open(&file->image, state);
    if (err != OK)
        return err;
    err = fits ? write_file(store, file, job) : ERR_NO_SPACE;
    if (err == ERR_NO_SPACE && (err = remove_file(store, file)) == OK)
        err = prepare_stream(file, job);
    file->size = job->info.size;
    return err == ERR_CORRUPT ? ERR_IO : err; /* the state was sound a moment ago */
}

static enum err create_snapshot(struct snapshot_lmdb *store, struct task *task)
{
    struct outgoing *file = find_file(store, 0);
    if (file == NULL)
        return ERR_OVERLOADED;
    uint64_t began_us = clock_monotonic_us();
    file->number = ++store->last_number;
    enum err err = copy_into(store, task->state, file, task->job);
    if (err != OK) {
        if (!is_cancelled())
            log_warn("the state could not be copied", "path=%s err=%s", store->path, err_name(err));
        if (drop_file(store, file->number) != OK)
            log_warn("a broken copy could not be removed", "path=%s", store->path);
        return err;
    }
    task->job->file = file->number;
    log_info(file->fd >= 0 ? "copied the state" : "verified the state, to send it without a copy",
             "index=%" PRIu64 " bytes=%" PRIu64 " ms=%" PRIu64, task->job->info.index, file->size,
             (clock_monotonic_us() - began_us) / 1000);
    return OK;
}

static enum err read_bytes(const struct outgoing *file, uint64_t offset, struct blob *out)
{
    size_t got;
    if (file->fd < 0)
        return out->size > 0 ? image_read(file->image.pages, offset, out->data, out->size) : OK;
    int code = files_read(file->fd, out->data, out->size, offset, &got);
    return lmdb_err(code == 0 && got != out->size ? EIO : code);
}

static enum err read_chunk(struct snapshot_lmdb *store, struct snapshot_job *job)
{
    const struct outgoing *file = job->file > 0 ? find_file(store, job->file) : NULL;
    if (file == NULL)
        return ERR_NOT_FOUND;
    uint64_t rest = job->offset < file->size ? file->size - job->offset : 0;
    struct blob *bytes = blob_new(rest < job->size ? (size_t)rest : job->size);
    enum err err = read_bytes(file, job->offset, bytes);
    if (err == OK)
        job->bytes = bytes;
    else
        blob_unref(bytes);
    return err;
}

/* ---- the node's own state as the incoming snapshot */

static enum err receive_part(void *arg, uint64_t offset, const void *bytes, size_t size)
{
    return incoming_write(arg, offset, slice_of(bytes, size));
}

static enum err rewrite_state(struct snapshot_lmdb *store, struct task *task)
{
    struct snapshot_job *job = task->job;
    struct state_image image;
    enum err err = incoming_abort(&store->incoming);
    if (err != OK)
        return err;
    err = state_image_open(&image, task->state);
    if (err == OK)
        err = state_image_checksum(&image);
    job->info = image.info;
    if (err == OK)
        err = incoming_begin(&store->incoming, &job->info, false, &job->offset);
    if (err == OK && !allocation_prepare(store->incoming.fd, job->info.size + job->size))
        err = ERR_NO_SPACE;
    if (err == OK)
        err = image_read_all(image.pages, receive_part, &store->incoming);
    state_image_close(&image);
    if (err == OK)
        err = incoming_verify(&store->incoming, job->checks);
    else if (incoming_abort(&store->incoming) != OK)
        log_warn("a broken copy could not be removed", "path=%s", store->path);
    return err;
}

/* ---- all jobs */

static enum err work(struct snapshot_lmdb *store, struct task *task)
{
    struct snapshot_job *job = task->job;
    cancel_on(&store->closing);
    if (is_cancelled())
        return ERR_SHUTTING_DOWN;
    switch (job->type) {
    case SNAPSHOT_COPY:
        return create_snapshot(store, task);
    case SNAPSHOT_READ:
        return read_chunk(store, job);
    case SNAPSHOT_DROP:
        return drop_file(store, job->file);
    case SNAPSHOT_BEGIN:
        return incoming_begin(&store->incoming, &job->info, job->may_discard_state, &job->offset);
    case SNAPSHOT_WRITE:
        return incoming_write(&store->incoming, job->offset, blob_slice(job->bytes));
    case SNAPSHOT_VERIFY:
        return incoming_verify(&store->incoming, job->checks);
    case SNAPSHOT_ABORT:
        return incoming_abort(&store->incoming);
    case SNAPSHOT_SCRUB:
        return scrub_state(task->state, &store->waiting);
    case SNAPSHOT_END_SCRUB:
        return OK;
    case SNAPSHOT_REWRITE:
        return rewrite_state(store, task);
    }
    return ERR_INTERNAL;
}

static void work_jobs(void *arg, struct job_list *jobs, struct job_list *done)
{
    struct job_link *link = job_list_pop(jobs);
    struct task *task = (struct task *)link;
    struct snapshot_lmdb *store = arg;
    atomic_fetch_sub(&store->waiting, 1);
    enum err err = work(store, task);
    task->job->err = err != OK && is_cancelled() ? ERR_SHUTTING_DOWN : err;
    state_env_unref(task->state);
    task->state = NULL;
    STAILQ_INSERT_TAIL(done, link, next);
}

static void snapshot_submit(struct snapshot_store *base, struct snapshot_job *job)
{
    struct snapshot_lmdb *store = self(base);
    struct task *task = memory_new(sizeof *task);
    ASSERT(job->type != SNAPSHOT_READ || (job->size <= SNAPSHOT_CHUNK_MAX && job->bytes == NULL));
    ASSERT(job->type != SNAPSHOT_WRITE || job->bytes != NULL);
    task->job = job;
    if (job->type == SNAPSHOT_COPY || job->type == SNAPSHOT_SCRUB || job->type == SNAPSHOT_REWRITE)
        task->state = state_lmdb_env(store->state);
    atomic_fetch_add(&store->waiting, 1);
    writer_submit(store->writer, &task->link);
}

struct done_call {
    snapshot_done_fn *done;
    void *arg;
};

static void deliver(void *arg, struct job_link *link)
{
    struct done_call *call = arg;
    struct snapshot_job *job = ((struct task *)link)->job;
    free(link);
    if (job->type == SNAPSHOT_WRITE) {
        blob_unref(job->bytes);
        job->bytes = NULL;
    }
    call->done(call->arg, job);
}

static void snapshot_drain(struct snapshot_store *base, snapshot_done_fn *done, void *arg)
{
    struct done_call call = { done, arg };
    writer_drain(self(base)->writer, deliver, &call);
}

/* ---- opening and closing */

/* Removes the outgoing snapshots of an earlier process. */
static int clear_outgoing(const char *path)
{
    int code = 0;
    struct dirent *entry;
    DIR *dir = opendir(path);
    if (dir == NULL)
        return errno;
    while ((entry = readdir(dir)) != NULL) {
        size_t digits = strspn(entry->d_name, "0123456789");
        if (digits > 0 && strcmp(entry->d_name + digits, ".mdb") == 0)
            files_remove(&code, path, entry->d_name);
    }
    closedir(dir);
    return code;
}

static void free_task(void *arg, struct job_link *link)
{
    struct task *task = (struct task *)link;
    (void)arg; /* the submitter owns the job, except for its bytes */
    if (task->job->type == SNAPSHOT_WRITE || task->job->type == SNAPSHOT_READ) {
        blob_unref(task->job->bytes);
        task->job->bytes = NULL;
    }
    free(task);
}

static void snapshot_close(struct snapshot_store *base)
{
    struct snapshot_lmdb *store = self(base);
    atomic_store(&store->closing, true);
    atomic_fetch_add(&store->waiting, 1);
    if (store->writer != NULL)
        writer_close(store->writer, free_task, NULL);
    for (unsigned i = 0; i < SNAPSHOT_FILES_MAX; i++)
        if (store->files[i].number > 0 && drop_file(store, store->files[i].number) != OK)
            log_warn("a copy of the state could not be removed", "path=%s", store->path);
    incoming_close(&store->incoming);
    free(store);
}

static const struct snapshot_store_ops ops = {
    .submit = snapshot_submit,
    .drain = snapshot_drain,
    .close = snapshot_close,
};

static int prepare(struct snapshot_lmdb *store, const char *path)
{
    int code = files_join(store->path, path, OUTGOING_DIRECTORY);
    files_make_directory(&code, path, OUTGOING_DIRECTORY);
    if (code == EEXIST)
        code = 0;
    return code == 0 ? clear_outgoing(store->path) : code;
}

enum err snapshot_lmdb_open(struct data_directory *dir, struct state_store *state,
                            const struct storage_options *options, struct snapshot_store **out,
                            char *message)
{
    struct snapshot_lmdb *store = memory_new(sizeof *store);
    store->base.ops = &ops;
    store->state = state;
    store->incoming.directory = dir;
    store->incoming.map_bytes = options->state_map_bytes;
    store->incoming.fd = -1;
    for (unsigned i = 0; i < SNAPSHOT_FILES_MAX; i++)
        store->files[i].fd = -1;
    enum err err = OK;
    int code = prepare(store, dir->path);
    if (code != 0)
        err = storage_fail_code(message, code, "create the snapshot directory in", dir->path);
    if (err == OK) {
        store->writer = writer_new("snapshot", work_jobs, NULL, store, options);
        if (store->writer == NULL)
            err = storage_fail(message, ERR_IO, "cannot create the snapshot thread");
    }
    if (err != OK) {
        snapshot_close(&store->base);
        return err;
    }
    *out = &store->base;
    return OK;
}
