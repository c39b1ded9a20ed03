/* snapshot_lmdb.c - the snapshot store on LMDB.  Its thread sends and receives snapshots, and runs
 * the scrub.
 *
 * The thread reads the state only in its own LMDB read transactions, and holds a reference to the
 * state's environment while it does.  It shares no other data with the event loop or the writer
 * threads. */
#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/job_queue.h>
#include <base/limits.h>
#include <base/log.h>
#include <base/os/clock.h>
#include <base/panic.h>
#include <base/slice.h>
#include <storage/datadir/data_directory.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb/state/state_env.h>
#include <storage/lmdb/state/state_lmdb.h>
#include <storage/lmdb_stores.h>
#include <storage/snapshot/snapshot_incoming.h>
#include <storage/snapshot/snapshot_outgoing.h>
#include <storage/snapshot/verify.h>
#include <storage/snapshot/verify_private.h>
#include <storage/snapshot_store.h>
#include <storage/state_store.h>
#include <storage/storage.h>
#include <storage/writer_thread.h>

#include <lmdb.h>
#include <stdlib.h>
#include <unistd.h>

/* A submitted job in the snapshot thread's queue. */
struct task {
    struct job_link link;
    struct snapshot_job *job;
    /* A reference to the state's environment, for SNAPSHOT_COPY, SNAPSHOT_SCRUB and
     * SNAPSHOT_REWRITE.  It is NULL for other jobs. */
    struct state_env *state;
};

struct snapshot_lmdb {
    struct snapshot_store base;
    /* A borrowed pointer to the state store.  Only the event loop's thread may use it. */
    struct state_store *state;
    struct writer *writer;
    atomic_bool closing; /* Setting this flag cancels the running job and all queued jobs. */
    /* The number of queued jobs.  The scrub gives up as soon as `n_queued` is nonzero, so that no
     * job has to wait for it.  Closing the store adds 1, to stop the scrub too. */
    atomic_uint n_queued;

    /* Outgoing snapshots are numbered, and this is the number of the newest.  Only the snapshot
     * thread uses this field and those below. */
    uint64_t last_number;
    struct slot {
        /* The snapshot's id, or 0 if the slot is free. */
        uint64_t number;
        struct outgoing *snapshot;
    } slots[SNAPSHOT_FILES_MAX];
    struct incoming incoming;
};

static struct snapshot_lmdb *self(struct snapshot_store *store)
{
    return (struct snapshot_lmdb *)store;
}

/* ---- The scrub
 *
 * The scrub compares the rows with the recorded key count and digest, so it must see one version of
 * the state, and keeps one read transaction open throughout.  It pauses regularly, to leave most of
 * the disk and the CPU to clients.  But while the transaction is open, LMDB cannot reuse freed
 * pages, and the file grows.  So the total time of the pauses is limited. */

enum {
    /* The scrub works for at least this long between two pauses. */
    WORK_MIN_US = 2000,
    PAUSE_TO_WORK_RATIO = 4,
    /* The longest single pause of the scrub.  The scrub runs on the snapshot thread, so a long
     * pause would delay the sending and receiving of snapshots. */
    PAUSE_MAX_US = 200 * 1000,
    /* Once its pauses add up to this time, the scrub continues at full speed. */
    TOTAL_PAUSE_MAX_US = 60 * 1000 * 1000,
};

struct pace {
    const atomic_uint *n_queued;
    uint64_t work_began_us, paused_us;
};

static bool proceed(void *arg)
{
    struct pace *pace = arg;
    uint64_t worked_us = clock_monotonic_us() - pace->work_began_us;
    if (worked_us >= WORK_MIN_US && pace->paused_us < TOTAL_PAUSE_MAX_US) {
        uint64_t us = min_u64(PAUSE_TO_WORK_RATIO * worked_us, PAUSE_MAX_US);
        usleep((useconds_t)us);
        pace->paused_us += us;
        pace->work_began_us = clock_monotonic_us();
    }
    return atomic_load_explicit(pace->n_queued, memory_order_relaxed) == 0;
}

/* Verifies the state's file.  If the file is damaged or unreadable, logs that and returns
 * ERR_CORRUPT.  Gives up with ERR_OVERLOADED as soon as another job is queued for this thread. */
static enum err scrub_state(struct state_env *state, const atomic_uint *n_queued)
{
    struct pace pace = { n_queued, clock_monotonic_us(), 0 };
    struct verifier verifier;
    MDB_txn *txn;
    if (mdb_txn_begin(state->env, NULL, MDB_RDONLY, &txn) != 0)
        return ERR_OVERLOADED; /* All slots in LMDB's reader table are taken. */
    verifier_init(&verifier, NULL);
    verifier.proceed = proceed;
    verifier.arg = &pace;
    enum err err = verify_pages(&verifier, lmdb_fd(state->env));
    mdb_txn_abort(txn);
    if (err == OK || err == ERR_SHUTTING_DOWN)
        return err == OK ? OK : ERR_OVERLOADED;
    log_error("the state is damaged", "path=%s why=\"it %s\"", lmdb_path(state->env),
              verifier.fault.text);
    return ERR_CORRUPT;
}

/* ---- Running jobs */

static enum err work_on_outgoing(struct snapshot_lmdb *store, struct task *task)
{
    struct snapshot_job *job = task->job;
    bool is_new = job->type == SNAPSHOT_COPY;
    struct slot *slot = store->slots, *end = slot + SNAPSHOT_FILES_MAX;
    /* Find the slot of the snapshot that the job refers to.  A new snapshot needs a free slot
     * instead, and free slots have the `number` 0. */
    uint64_t number = is_new ? 0 : job->file;
    while (slot < end && slot->number != number)
        slot++;
    if (is_new) {
        enum err err =
            slot < end ? outgoing_new(task->state, job, &slot->snapshot) : ERR_OVERLOADED;
        if (err == OK) {
            store->last_number++;
            slot->number = store->last_number;
            job->file = slot->number;
        }
        job->streamed = true;
        return err;
    }
    if (slot == end || job->file == 0)
        return ERR_NOT_FOUND;
    if (job->type == SNAPSHOT_READ)
        return outgoing_read(slot->snapshot, job);
    if (job->type == SNAPSHOT_SPOOL)
        return outgoing_spool(slot->snapshot, store->incoming.directory->path);
    outgoing_free(slot->snapshot);
    *slot = (struct slot){ 0 };
    return OK;
}

/* Defragments the state by copying it through the snapshot code: this node makes a snapshot, and
 * receives that snapshot itself.  The receiving code packs the rows into full pages. */
static enum err rewrite_state(struct incoming *in, struct task *task)
{
    struct snapshot_job *job = task->job, copy = { 0 };
    struct outgoing *out = NULL;
    struct slice part;
    enum err err = incoming_abort(in);
    if (err == OK)
        err = outgoing_new(task->state, &copy, &out);
    if (err == OK) {
        job->info = copy.info;
        job->total_bytes = copy.info.size;
        err = incoming_begin(in, job);
    }
    while (err == OK && in->size < job->info.size) {
        err = outgoing_peek(out, in->size, &part);
        if (err == OK)
            err = incoming_write(in, in->size, part);
        job->done_bytes = in->size;
    }
    outgoing_free(out);
    if (err != OK && incoming_abort(in) != OK)
        log_warn("cannot remove the incomplete copy of a failed defragmentation", "path=%s",
                 in->directory->path);
    return err == OK ? incoming_verify(in, job) : err;
}

static enum err work(struct snapshot_lmdb *store, struct task *task)
{
    struct snapshot_job *job = task->job;
    cancel_on(&store->closing);
    if (is_cancelled())
        return ERR_SHUTTING_DOWN;
    switch (job->type) {
    case SNAPSHOT_COPY:
    case SNAPSHOT_READ:
    case SNAPSHOT_SPOOL:
    case SNAPSHOT_DROP:
        return work_on_outgoing(store, task);
    case SNAPSHOT_BEGIN:
        return incoming_begin(&store->incoming, job);
    case SNAPSHOT_WRITE:
        return incoming_write(&store->incoming, job->offset, blob_slice(job->bytes));
    case SNAPSHOT_VERIFY:
        return incoming_verify(&store->incoming, job);
    case SNAPSHOT_ABORT:
        return incoming_abort(&store->incoming);
    case SNAPSHOT_SCRUB:
        return scrub_state(task->state, &store->n_queued);
    case SNAPSHOT_END_SCRUB:
        return OK;
    case SNAPSHOT_REWRITE:
        return rewrite_state(&store->incoming, task);
    }
    return ERR_INTERNAL;
}

static void work_jobs(void *arg, struct job_list *jobs, struct job_list *done)
{
    struct job_link *link = job_list_pop(jobs);
    struct task *task = (struct task *)link;
    struct snapshot_lmdb *store = arg;
    atomic_fetch_sub(&store->n_queued, 1);
    enum err err = work(store, task);
    task->job->err = err != OK && is_cancelled() ? ERR_SHUTTING_DOWN : err;
    if (err == ERR_NO_SPACE)
        task->job->shortage = task->job->type == SNAPSHOT_SPOOL
                                  ? lmdb_shortage(store->incoming.directory->path)
                                  : store->incoming.shortage;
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
    atomic_fetch_add(&store->n_queued, 1);
    writer_submit(store->writer, &task->link);
}

/* Frees the task, and returns its job, which belongs to the submitter.  For a SNAPSHOT_WRITE, this
 * also releases `job->bytes`.  For a SNAPSHOT_READ, it releases them only if the store is closing,
 * because the submitter will then never receive the result. */
static struct snapshot_job *end_task(struct job_link *link, bool is_closing)
{
    struct snapshot_job *job = ((struct task *)link)->job;
    free(link);
    if (job->type == SNAPSHOT_WRITE || (job->type == SNAPSHOT_READ && is_closing)) {
        blob_unref(job->bytes);
        job->bytes = NULL;
    }
    return job;
}

static void snapshot_drain(struct snapshot_store *base, snapshot_done_fn *done, void *arg)
{
    struct job_list ready = STAILQ_HEAD_INITIALIZER(ready);
    writer_drain(self(base)->writer, &ready);
    for (struct job_link *link; (link = job_list_pop(&ready)) != NULL;)
        done(arg, end_task(link, false));
}

/* ---- Opening and closing */

static void snapshot_close(struct snapshot_store *base)
{
    struct snapshot_lmdb *store = self(base);
    struct job_list left = STAILQ_HEAD_INITIALIZER(left);
    atomic_store(&store->closing, true);
    atomic_fetch_add(&store->n_queued, 1);
    writer_close(store->writer, &left);
    while (!STAILQ_EMPTY(&left))
        end_task(job_list_pop(&left), true);
    for (unsigned i = 0; i < SNAPSHOT_FILES_MAX; i++)
        outgoing_free(store->slots[i].snapshot);
    incoming_close(&store->incoming);
    free(store);
}

static const struct snapshot_store_ops ops = {
    .submit = snapshot_submit,
    .drain = snapshot_drain,
    .close = snapshot_close,
};

enum err snapshot_lmdb_open(struct data_directory *dir, struct state_store *state,
                            const struct storage_options *options, struct snapshot_store **out,
                            struct error_text *why)
{
    struct snapshot_lmdb *store = memory_new(sizeof *store);
    store->base.ops = &ops;
    store->state = state;
    store->incoming.directory = dir;
    store->incoming.map_bytes = options->state_map_bytes;
    store->writer = writer_new("snapshot", work_jobs, NULL, store, options);
    if (store->writer == NULL) {
        free(store);
        return storage_fail(why, ERR_IO, "cannot create the snapshot thread");
    }
    *out = &store->base;
    return OK;
}
