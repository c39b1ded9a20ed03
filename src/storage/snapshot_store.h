/* snapshot_store.h - turns the state into a stream of rows (a snapshot), and a received snapshot
 * into a new state.  The caller submits each step to the store as a job.
 *
 * To send a snapshot, submit SNAPSHOT_COPY.  It captures the current state as a stream, which can
 * be read at any offset until it is dropped.  At most SNAPSHOT_FILES_MAX outgoing snapshots exist
 * at a time, and none outlives the process.
 *
 * To receive a snapshot, submit SNAPSHOT_BEGIN, a SNAPSHOT_WRITE for each chunk, and
 * SNAPSHOT_VERIFY.  Then call state_store_ops.install.  There is only one incoming snapshot at a
 * time, in the folder `snapshot.incoming`.  Beginning the same snapshot again resumes its transfer,
 * even after a restart.
 *
 * Before installing, the caller writes a row named "install" to the log's `meta` table, so that it
 * can finish the installation after a crash.  From the start of that write until the installation
 * is complete, do not submit SNAPSHOT_BEGIN or SNAPSHOT_ABORT.  Either could delete the incoming
 * snapshot. */
#ifndef STORAGE_SNAPSHOT_STORE_H
#define STORAGE_SNAPSHOT_STORE_H

#include <base/blob.h>
#include <base/err.h>
#include <base/job_queue.h>
#include <base/os/shortage.h>
#include <wire/snapshot_info.h>

struct state_checks;

enum {
    SNAPSHOT_FILES_MAX = 10,
    CONFIGURATION_TEXT_MAX = 8 * 1024,
};

enum snapshot_job_type {
    /* Verifies the current state, and creates an outgoing snapshot of it.  Sets `info`, and sets
     * `file` to a number that identifies the snapshot in later jobs.  Fails with ERR_CORRUPT if the
     * state is damaged. */
    SNAPSHOT_COPY,
    /* Reads up to `size` bytes at `offset` of the outgoing snapshot `file` into `bytes`. */
    SNAPSHOT_READ,
    /* Moves the outgoing snapshot numbered `file` to a temporary file, if the disk has space.
     *
     * Submit this job only if SNAPSHOT_COPY has set job->streamed, which means that the snapshot is
     * read straight from the state's file.  LMDB cannot reuse freed pages meanwhile, so the state's
     * file may grow.  Do not submit the job again after it has succeeded. */
    SNAPSHOT_SPOOL,
    SNAPSHOT_DROP, /* Frees the outgoing snapshot `file`. */
    /* Begins to receive the snapshot that `info` describes, and drops any other incoming snapshot.
     * Sets `offset` to the number of bytes of this snapshot that an earlier attempt has already
     * received, which may be all of them.  The transfer resumes at that offset. */
    SNAPSHOT_BEGIN,
    /* Appends `bytes` to the incoming snapshot.  Fails with ERR_OUT_OF_RANGE if `offset` is not the
     * end of the last write, or if the bytes go beyond info.size.  A new SNAPSHOT_BEGIN then
     * reports where to resume.  After ERR_CORRUPT, ERR_NO_SPACE or ERR_IO, the snapshot has been
     * dropped. */
    SNAPSHOT_WRITE,
    /* Checks that the incoming snapshot is complete and as announced, and prepares it for
     * installation.  If the check fails, the snapshot is dropped. */
    SNAPSHOT_VERIFY,
    SNAPSHOT_ABORT, /* Drops the incoming snapshot, and removes its files. */
    /* Verifies the whole state file, slowly.  Fails with ERR_CORRUPT if the state is damaged.
     * Submitting any other job cancels the scrub, which then fails with ERR_OVERLOADED. */
    SNAPSHOT_SCRUB,
    /* Cancels a running SNAPSHOT_SCRUB, and does nothing else. */
    SNAPSHOT_END_SCRUB,
    /* Defragments the state by making a compact copy of it, and describes the copy in job->info.
     * Set job->size to the bytes of free space to preallocate in the copy for later writes.  The
     * copy takes the place of the incoming snapshot, so any snapshot that was being received is
     * dropped.
     *
     * The caller must install the copy with state_store_ops.install, like a verified snapshot.  The
     * state must not be written between this job and the installation. */
    SNAPSHOT_REWRITE,
};

struct snapshot_job {
    struct job_link link;
    enum snapshot_job_type type;
    uint64_t file, offset;
    size_t size;
    /* For SNAPSHOT_WRITE, the submitter passes a reference here, and the store releases it.  For
     * SNAPSHOT_READ, the store puts the result here, and the submitter releases it. */
    struct blob *bytes;
    struct snapshot_info info;
    /* The job's result.  Besides ERR_IO, ERR_NO_SPACE and ERR_CORRUPT, a job can fail with:
     *     ERR_NOT_FOUND    the snapshot does not exist
     *     ERR_FOREIGN      SNAPSHOT_VERIFY found a snapshot of another cluster, and dropped it
     *     ERR_OVERLOADED   SNAPSHOT_FILES_MAX outgoing snapshots exist already
     * None of these errors ends the process. */
    enum err err;
    enum shortage shortage; /* If `err` is ERR_NO_SPACE, this says which resource ran out. */
    /* An option of SNAPSHOT_BEGIN, for a disk that cannot hold both the current state and the
     * snapshot.  If true, the store may as a last resort delete the state and exit the process.
     * The restarted node has no state, and fetches a snapshot into the freed space. */
    bool may_discard_state;
    /* An output of SNAPSHOT_COPY.  True if the snapshot is read directly from the state's file.
     * LMDB then cannot reuse freed pages of that file until the snapshot is dropped (SNAPSHOT_DROP)
     * or moved to a temporary file (SNAPSHOT_SPOOL). */
    bool streamed;
    /* The state machine's functions that validate rows.  SNAPSHOT_COPY, _BEGIN, _VERIFY and
     * _REWRITE use them.  If NULL, rows may have any contents. */
    const struct state_checks *checks;
    void *user; /* The submitter may store any pointer here.  The store ignores it. */
    /* The progress of a defragmentation (SNAPSHOT_REWRITE).  Any thread may read these counters.
     * `total_bytes` is 0 until the total is known. */
    atomic_uint_fast64_t done_bytes, total_bytes;
};

/* Returns why a job has failed, as words for a log line or an error message. */
static inline const char *snapshot_job_failure(const struct snapshot_job *job)
{
    return job->err == ERR_NO_SPACE ? shortage_cause(job->shortage) : err_text(job->err);
}

struct snapshot_store;
typedef void snapshot_done_fn(void *arg, struct snapshot_job *job);

struct snapshot_store_ops {
    /* Queues the job.  The store borrows it until `drain` passes it to `done`. */
    void (*submit)(struct snapshot_store *, struct snapshot_job *job);
    void (*drain)(struct snapshot_store *, snapshot_done_fn *done, void *arg);
    /* Waits for the running job to end, drops all outgoing snapshots, and frees the store. */
    void (*close)(struct snapshot_store *);
};

struct snapshot_store {
    const struct snapshot_store_ops *ops;
};

#endif
