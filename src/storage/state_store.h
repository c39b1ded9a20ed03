/* state_store.h - stores the tables of the state machine, and changes them in atomic batches.
 *
 * A read sees only the batches that are already durable.  The store verifies the checksum of each
 * row that it returns.  storage.h has the rules that all stores share. */
#ifndef STORAGE_STATE_STORE_H
#define STORAGE_STATE_STORE_H

#include <base/err.h>
#include <base/job_queue.h>
#include <base/limits.h>
#include <base/slice.h>
#include <storage/storage.h>

/* Each table maps byte strings to byte strings.  docs/internals/STORAGE_FORMATS.md describes their
 * rows. */
enum state_table {
    TABLE_META, /* Rows of readable text, such as the applied index and the current revision. */

    /* The next six tables are equal on all nodes that have applied the same entries.  They are part
     * of the digest. */
    TABLE_KEYS,    /* Maps each live key to its latest change in TABLE_REVISIONS. */
    TABLE_MEMBERS, /* Maps a member's id to the name and addresses that it announced. */
    TABLE_AUTH,    /* Holds roles, tokens, and the clock by which tokens expire. */
    TABLE_LEASES,
    TABLE_LEASE_KEYS,  /* Has a row for each pair of a lease and a key that is bound to it. */
    TABLE_IDEMPOTENCY, /* Holds the results of writes with an idempotency key, for retries. */

    /* The tables from here on hold the history of the keys.  They may differ between nodes, because
     * each node deletes the compacted history at its own pace. */

    /* Maps each deleted key to the position at which it was deleted. */
    TABLE_DELETED,
    /* A sparse index of each key's history: every 32nd version (VERSION_STRIDE), and every put that
     * recreates the key after a delete.  It is sorted by key and then by revision.  A read of an
     * old revision uses it to skip most of a long history. */
    TABLE_VERSIONS,
    /* Maps a position to the change made there, with its value.  New rows go to the end of this
     * table. */
    TABLE_REVISIONS,
    STATE_TABLES
};

static inline bool state_table_is_replicated(enum state_table table)
{
    return table >= TABLE_KEYS && table <= TABLE_IDEMPOTENCY;
}

/* A key in any table has 1 to STATE_KEY_MAX bytes.  That is enough for a client's key together with
 * the ids or positions that some tables add to it. */
enum { STATE_KEY_MAX = KEY_SIZE_MAX + 32 };

/* A row of at most this many bytes (key, value and checksum) is stored whole.  Two such rows just
 * fit into an LMDB page of 4 KiB.  The store cuts a larger row into parts of at most one page. */
enum { STATE_WHOLE_ROW_MAX = 2030 };

struct state_change {
    enum state_table table;
    struct slice key;
    struct slice value; /* If `value.data` is NULL, the change deletes the key. */
};

/* A batch of changes that is written in one transaction.  The submitter must keep the job, its keys
 * and its values alive until `drain` returns the job. */
struct state_job {
    struct job_link link;
    /* The `n` changes are sorted by table and then by key, and no key occurs twice. */
    struct state_change *changes;
    size_t n;
    void *owner; /* The submitter may store any pointer here.  The store ignores it. */
};

struct state_stats {
    uint64_t commits, changes_written, commit_us_total, commit_us_max;
    uint64_t map_bytes, used_bytes;
    /* The part of `used_bytes` that TABLE_REVISIONS and the large values take up together.  A large
     * value is one that is stored in several parts.  0 means unknown. */
    uint64_t revisions_bytes;
    struct store_space space;
};

struct state_store;
/* A cursor iterates over one table in key order.  It must be closed before `read_end` is called. */
struct state_cursor;

typedef void state_done_fn(void *arg, struct state_job *job);
/* Reports that a snapshot has been installed.  It has no error argument, because a failed
 * installation ends the process. */
typedef void state_installed_fn(void *arg);

struct state_store_ops {
    /* Queues the job for writing.  The store borrows the job until `drain` returns it. */
    void (*submit)(struct state_store *, struct state_job *job);
    /* Calls `done` for each job that has become durable, oldest first. */
    void (*drain)(struct state_store *, state_done_fn *done, void *arg);

    /* All gets and cursors between `read_begin` and `read_end` see one consistent state.  The
     * slices that they return stay valid until `read_end`, except that a cursor keeps only its last
     * two rows valid.  Reads cannot be nested.  End a read before returning to the event loop,
     * because an open read keeps LMDB from reusing freed pages. */
    enum err (*read_begin)(struct state_store *);
    void (*read_end)(struct state_store *);
    /* A read returns each large row as a copy on the heap, and the store's field `copies` counts
     * those copies.  To free copies early, save the value of that field, and later pass it to
     * `release`.  All copies made in between are freed, and their slices become invalid.  Rows that
     * open cursors hold stay valid.
     *
     * `release` is NULL in a store that makes no copies. */
    void (*release)(struct state_store *, size_t copies);
    /* Looks up `key`.  Returns ERR_NOT_FOUND if the table does not have it. */
    enum err (*get)(struct state_store *, enum state_table, struct slice key, struct slice *value);
    struct state_cursor *(*cursor_open)(struct state_store *, enum state_table);
    void (*cursor_close)(struct state_cursor *);
    /* Moves the cursor to the first key >= `key`, or with `backward` to the last key <= `key`.  An
     * empty `key` means the first or the last key of the table.  Returns ERR_NOT_FOUND if there is
     * no such key.  If `value` is NULL, a large row's value is neither read nor verified. */
    enum err (*seek)(struct state_cursor *, struct slice key, bool backward,
                     struct slice *found_key, struct slice *value);
    /* Moves the cursor to the next key, or with `backward` to the previous key.  Returns
     * ERR_NOT_FOUND at the end of the table.  `value` may be NULL. */
    enum err (*move)(struct state_cursor *, bool backward, struct slice *found_key,
                     struct slice *value);
    /* Skips rows in order to count them, which is faster than calling `move` for each.  Moves the
     * cursor forward by at most *n_rows rows, and only over keys below `bound`.  An empty `bound`
     * means no limit.  The function may stop early, and sets *n_rows to the number of rows actually
     * skipped.  It verifies the checksum only of the row where it stops, because the contents of
     * the skipped rows do not affect the count.  A store may leave this function pointer NULL. */
    enum err (*skip)(struct state_cursor *, struct slice bound, uint64_t *n_rows,
                     struct slice *found_key);

    /* Replaces the whole state with the incoming snapshot, which a SNAPSHOT_VERIFY job must have
     * accepted.  The caller must first store the snapshot's "<index> <term>" durably in the log's
     * `meta` table, under the key "install", so that the node can finish the installation after a
     * crash.
     *
     * When the installation has finished, the store's next `drain` calls `done`.  Until then, reads
     * see the old state, and the caller must not submit write jobs.
     *
     * A write job that is already queued is written before the installation.  But if that job would
     * have to wait for disk space, it is dropped, and is never reported as finished. */
    void (*install)(struct state_store *, state_installed_fn *done, void *arg);

    /* Allocates disk blocks in the background until the store has at least `bytes` in total, and
     * then wakes the event loop.  `stats` reports the outcome, in `space.allocated_bytes` and
     * `space.was_refused`.  The call is ignored while the data file is being replaced. */
    void (*allocate)(struct state_store *, uint64_t bytes);
    void (*stats)(struct state_store *, struct state_stats *out);
    void (*close)(struct state_store *);
};

struct state_store {
    const struct state_store_ops *ops;
    /* True if the state's file was found damaged at startup.  The store then appears empty until a
     * snapshot is installed. */
    bool damaged;
    /* True if this node has deleted its own state, to make disk space for an incoming snapshot.
     * `damaged` is then set too. */
    bool discarded;
    /* The number of large rows that the current read has copied to the heap, and not yet freed with
     * the store's `release` function. */
    size_t copies;
    /* True if the state was too large to stay in the page cache when the last read began. */
    bool exceeds_memory;
    /* The total time that reads have waited for pages that were not in the page cache. */
    uint64_t waited_us;
    /* Measures the extra work of reading long keys.  A long key is stored in several fragments,
     * each with a checksum to verify (long_keys.h).  Reading a key of N fragments adds N - 1 to
     * this counter. */
    uint64_t verified_fragments;

    /* While `no_wait` is true, a get that needs a page from the disk may return ERR_OVERLOADED
     * instead of waiting.  The store then loads the page in the background.
     *
     * `pages_requested` counts those background loads.  `pages_fetched` counts the loads that have
     * finished, and is updated by `drain`.  Loads finish in the order in which they were
     * requested. */
    bool no_wait;
    uint64_t pages_requested, pages_fetched;
};

#endif
