/* log_store.h - stores Raft's entries, term and vote, and a table of text rows named `meta`.
 *
 * The caller describes each write in a `struct log_job`.  The store writes the jobs in the order of
 * their submission, and hands each job back to the caller only when it is durable.  storage.h has
 * the rules that all stores share. */
#ifndef STORAGE_LOG_STORE_H
#define STORAGE_LOG_STORE_H

#include <base/blob.h>
#include <base/err.h>
#include <base/job_queue.h>
#include <base/os/shortage.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <storage/meta_table.h>
#include <storage/storage.h>

struct log_entry {
    struct slice record; /* The entry's header and payload, as record_encode writes them. */
    struct blob *owner;  /* A counted reference to the buffer that contains `record`. */
};

/* One durable write to the log.  All parts of a job are written in one transaction.  For example,
 * on a log with the entries 1..7:
 *
 *       first = 8, n = 2    appends 8 and 9
 *       first = 6, n = 1    erases 6 and 7, then stores a new 6 (a conflict with the leader)
 *       base = 4            compacts the log to 5..7 */
struct log_job {
    struct job_link link; /* The store uses this field to queue the job. */
    /* The number that the Raft core gave this write, so that messages can wait until the write is
     * durable.  It is 0 if the core did not ask for the write. */
    raft_ticket ticket;
    /* If true, the job stores `term` and `vote`. */
    bool save_vote;
    raft_term term;
    raft_id vote;
    /* If `base` is not 0, the job first compacts the log: it erases all entries up to that index,
     * and stores the index with `base_term`.  A `base` below the log's current one is ignored. */
    raft_index base;
    raft_term base_term;
    /* If `first` is not 0, the job erases all entries from that index on, and then stores the `n`
     * new entries at first, first + 1, and so on. */
    raft_index first;
    uint32_t n;
    struct log_entry *entries; /* The job owns this array of `n` entries. */
    uint32_t n_meta;
    struct meta_put *meta; /* The job owns this array of `n_meta` rows. */
    /* The submitter may store the time of submission here, for its own statistics.  The store
     * ignores this field. */
    uint64_t submitted_us;
};

/* Returns a zeroed job with space for `n_entries` log entries and `n_meta` metadata rows.  The
 * job's counts of entries and rows are already set. */
struct log_job *log_job_new(uint32_t n_entries, uint32_t n_meta);
/* Frees the job, and releases its reference to each entry's buffer.  `job` may be NULL. */
void log_job_free(struct log_job *job);

/* The contents of the log that the Raft core needs in order to start. */
struct log_boot {
    raft_term term;
    raft_id vote;
    /* The index of the last entry that was compacted away, or 0 if the log was never compacted. */
    raft_index base;
    raft_term base_term;
    /* The indexes of the stored entries.  An empty log has first == base + 1 and last == base. */
    raft_index first, last;
    /* For each term in the log, the index of its first entry.  The caller must free this array. */
    struct raft_term_range *ranges;
    uint32_t n_ranges;
};

struct log_stats {
    uint64_t commits, entries_written, bytes_written;
    /* The sum and the maximum of the times that LMDB's commits took. */
    uint64_t commit_us_total, commit_us_max;
    /* `map_bytes` is the size of LMDB's map.  `used_bytes` counts only the pages in use, so the
     * file may be larger. */
    uint64_t map_bytes, used_bytes;
    /* The disk space of the log's file.  `space.allocated_bytes` does not include a small reserve
     * that the store keeps for LMDB's list of free pages.  So for a tiny file, do not assume that
     * it is at least `used_bytes`. */
    struct store_space space;
};

struct log_store;

/* Receives a job that is durable, and takes ownership of it. */
typedef void log_done_fn(void *arg, struct log_job *job);
/* Receives the log's entries one by one, and returns false to stop.  `record` stays valid until the
 * store's `read` returns. */
typedef bool log_read_fn(void *arg, raft_index index, struct slice record);
/* Called when a defragmentation of the log (log_store_ops.rewrite) has ended.  If `err` is
 * ERR_NO_SPACE, `shortage` says which resource ran out. */
typedef void log_rewritten_fn(void *arg, enum err err, enum shortage shortage);

struct log_store_ops {
    /* Queues the job for writing, and takes ownership of it. */
    void (*submit)(struct log_store *, struct log_job *job);
    /* Calls `done` for each job that has become durable, oldest first. */
    void (*drain)(struct log_store *, log_done_fn *done, void *arg);
    /* Calls `fn` for each durable entry from index `first` on, until `fn` returns false.  Returns
     * ERR_NOT_FOUND if the log has no entry `first`, and ERR_CORRUPT if a record does not match its
     * checksum.
     *
     * A long read can use much memory: records that are stored in several pieces must be copied,
     * and the copies are kept until `read` returns. */
    enum err (*read)(struct log_store *, raft_index first, log_read_fn *fn, void *arg);
    /* Reads the term, the vote and the bounds of the log.  Returns ERR_CORRUPT if the log is
     * damaged. */
    enum err (*boot)(struct log_store *, struct log_boot *out);
    /* Copies the text of the `meta` row `key` to `out`, which has META_TEXT_MAX bytes.  It sees
     * only rows that are durable.  Returns ERR_NOT_FOUND if the row does not exist.  A damaged row
     * ends the process. */
    enum err (*meta_get)(struct log_store *, const char *key, char *out);
    /* Defragments the log.  After the jobs that are already queued, the store replaces its file
     * with a packed copy, in a crash-safe way.
     *
     * A later call of `drain` reports the result to `done`.  Do not call `rewrite` again before
     * that.  If the result is ERR_NO_SPACE, ERR_IO or ERR_CORRUPT, the old file stays in use.
     *
     * This function pointer is NULL in the in-memory store, which has no file. */
    void (*rewrite)(struct log_store *, log_rewritten_fn *done, void *arg);
    /* Allocates disk blocks in the background until the store has `bytes` in total, and then wakes
     * the event loop.  `stats` reports the outcome, in `space.allocated_bytes` and
     * `space.was_refused`.  The call is ignored while the data file is being replaced. */
    void (*allocate)(struct log_store *, uint64_t bytes);
    /* Lets the store change to the format in which an append needs only one flush (log_slots.h).
     * The previous release cannot read that format.  Further calls do nothing.
     *
     * This function pointer is NULL in the in-memory store. */
    void (*upgrade)(struct log_store *);
    void (*stats)(struct log_store *, struct log_stats *out);
    /* Writes the queued jobs, and frees the store.  Jobs that do not fit on the disk are dropped.
     * No callbacks are called. */
    void (*close)(struct log_store *);
};

struct log_store { /* Each implementation of the log store has this struct as its first member. */
    const struct log_store_ops *ops;
    /* The total time that reads have waited for pages that were not in the page cache. */
    uint64_t waited_us;
};

#endif
