/* storage.h - durable storage: the log store, the state store and the snapshot store.
 *
 * Each store is a table of functions with two implementations.  One uses LMDB and has a writer
 * thread.  The other keeps its data in memory, and can simulate crashes.  Call the stores only on
 * the event loop's thread: `submit` queues a job, and `drain` returns the finished jobs in order.
 * In between, the job belongs to the store.
 *
 * A failed commit ends the process with EXIT_STATUS_IO.  The exception is a full disk or a full
 * LMDB map that is found before any fdatasync has begun: the job then waits for space.  Reading a
 * record that does not match its checksum returns ERR_CORRUPT, and the caller must stop serving. */
#ifndef HOLDFAST_STORAGE_H
#define HOLDFAST_STORAGE_H

#include <holdfast/blob.h>
#include <holdfast/err.h>
#include <holdfast/job_queue.h>
#include <holdfast/limits.h>
#include <holdfast/node_identity.h>
#include <holdfast/raft.h>
#include <holdfast/shortage.h>
#include <holdfast/snapshot_info.h>

/* This is LMDB's usual page size.  Use it only for estimates, because a file may have another. */
enum { PAGE_BYTES = 4096 };

/* How much disk space a store holds, and how much more it could get.  An allocated page that is
 * neither in use nor pinned by a reader can hold a part of any row, however large the row is. */
struct store_space {
    /* The disk blocks that the store holds, used or not.  This excludes a small reserve for LMDB's
     * list of free pages. */
    uint64_t allocated_bytes;
    /* The size of LMDB's map allows `allocated_bytes` to grow up to this value. */
    uint64_t limit_bytes;
    /* The free space of the file system.  It includes the blocks of a replaced data file that is
     * still being closed.  UINT64_MAX means that the file system has no size limit. */
    uint64_t disk_bytes;
    /* The size of the largest snapshot that would fit in place of this store. */
    uint64_t snapshot_bytes;
    /* The size of the freed pages that LMDB cannot reuse yet, because an open read transaction may
     * still need them. */
    uint64_t pinned_bytes;
    /* The pid of the process with the oldest read transaction.  It is 0 if no pages are pinned, or
     * if that process is this one or runs in another container. */
    long pinned_by;
    uint64_t file_bytes; /* The length of the data file. */
    uint32_t page_bytes;
    /* True if the file system needs new blocks to overwrite old ones, as btrfs does.  The store
     * then keeps its spare blocks in a separate file, and a snapshot of the file system can prevent
     * it from releasing them. */
    bool copies_on_write;
    bool blocked;           /* True while a job cannot be written for lack of space. */
    enum shortage shortage; /* Why the file system refused the store's last allocation. */
    /* True for a second after the file system has refused an allocation.  `disk_bytes` cannot be
     * trusted during that time, because some quotas do not show in it. */
    bool was_refused;
};

/* Returns the free disk space that the store can count on for growing. */
static inline uint64_t store_usable_disk_bytes(const struct store_space *space)
{
    return space->was_refused ? 0 : space->disk_bytes;
}

/* The state and snapshots must leave this many bytes of the disk free, so that the log can still
 * grow. */
enum { DISK_RESERVE_BYTES = 16 * 1024 * 1024 };

/* ---- The log store holds Raft's entries, term and vote, and a table of text rows named `meta`. */

struct log_entry {
    struct slice record; /* The entry's header and payload, as record_encode writes them. */
    struct blob *owner; /* The buffer that contains `record`.  The job holds one reference to it. */
};

enum { META_KEY_MAX = 64, META_TEXT_MAX = 512 };

/* One row of the `meta` table.  Both strings end with a NUL. */
struct meta_put {
    char key[META_KEY_MAX];
    char text[META_TEXT_MAX];
};

/* Installing a snapshot erases a node's own data.  If the snapshot is not known to include all of
 * that data, the node first sets the data aside: it keeps a copy in a folder, for the operator. */
struct set_aside {
    enum {
        SET_ASIDE_NOTHING,
        /* Keep the log entries.  They replace any entries that were set aside earlier. */
        SET_ASIDE_ENTRIES,
        SET_ASIDE_STATE, /* Keep the log entries, and also the state that the snapshot replaces. */
    } what;
    struct raft_position after; /* Only the log entries after this position are kept. */
};

/* Data that was set aside is in subfolders of the data directory.  Each subfolder has the layout of
 * a data directory itself, so that the offline tools can read it. */
#define SET_ASIDE_ENTRIES_DIRECTORY "set-aside.log"
enum { SET_ASIDE_STATES_MAX = 8 };
/* Returns the name of the folder for a state that was set aside: "set-aside" for slot 0,
 * "set-aside.2" for slot 1, and so on.  `slot` must be below SET_ASIDE_STATES_MAX. */
const char *set_aside_folder(unsigned slot);
/* Returns how many states have been set aside in the data directory `path`. */
unsigned set_aside_states(const char *path);
/* Returns true if the data directory `path` contains SET_ASIDE_ENTRIES_DIRECTORY. */
bool set_aside_has_entries(const char *path);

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
    /* A job that installs a snapshot may ask for a copy of the entries that it erases.  The store
     * makes that copy durable before it writes the job. */
    struct set_aside set_aside;
    /* The submitter may note its clock here, for its own statistics.  The store ignores the
     * field. */
    uint64_t submitted_us;
};

/* Returns a zeroed job, with `n` and `n_meta` set and both arrays allocated. */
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
    struct raft_run *runs;
    uint32_t n_runs;
};

struct log_stats {
    uint64_t commits, entries_written, bytes_written;
    /* The sum and the maximum of the times that LMDB's commits took. */
    uint64_t commit_us_total, commit_us_max;
    /* `map_bytes` is the size of LMDB's map.  `used_bytes` counts only the pages in use, so the
     * file may be larger. */
    uint64_t map_bytes, used_bytes;
    struct store_space space;
};

struct log_store;

/* Receives a job that is durable, and takes ownership of it. */
typedef void log_done_fn(void *arg, struct log_job *job);
/* Receives the log's entries one by one, and returns false to stop.  `record` stays valid until the
 * store's `read` returns, so a long read may hold many copied records in memory. */
typedef bool log_read_fn(void *arg, raft_index index, struct slice record);
/* Receives the result of the log store's `rewrite`.  `shortage` explains ERR_NO_SPACE. */
typedef void log_rewritten_fn(void *arg, enum err err, enum shortage shortage);

struct log_store_ops {
    /* Queues the job for writing, and takes ownership of it. */
    void (*submit)(struct log_store *, struct log_job *job);
    /* Calls `done` for each job that has become durable, oldest first. */
    void (*drain)(struct log_store *, log_done_fn *done, void *arg);
    /* Calls `fn` for each durable entry from index `first` on, until `fn` returns false.  Returns
     * ERR_NOT_FOUND if the log has no entry `first`, and ERR_CORRUPT if a record does not match its
     * checksum. */
    enum err (*read)(struct log_store *, raft_index first, log_read_fn *fn, void *arg);
    /* Reads the term, the vote and the bounds of the log.  Returns ERR_CORRUPT if the log is
     * damaged. */
    enum err (*boot)(struct log_store *, struct log_boot *out);
    /* Copies the text of the `meta` row `key` to `out`, which has META_TEXT_MAX bytes.  It sees
     * only rows that are durable.  Returns ERR_NOT_FOUND if the row does not exist.  A damaged row
     * ends the process. */
    enum err (*meta_get)(struct log_store *, const char *key, char *out);
    /* Defragments the log: after the jobs that are already queued, replaces its file by a packed
     * copy.  This is safe against crashes.  A later `drain` calls `done`, and no second rewrite may
     * begin before that.  If the result is ERR_NO_SPACE, ERR_IO or ERR_CORRUPT, the old file stays
     * in use.  The in-memory store has no file, so there this pointer is NULL. */
    void (*rewrite)(struct log_store *, log_rewritten_fn *done, void *arg);
    /* Allocates disk blocks in the background, until the store's `allocated_bytes` is at least
     * `bytes`, and then wakes the event loop.  If the file system refuses, the store reports
     * `was_refused` for a second.  The call is ignored while the data file is being replaced.
     * A new file may report fewer allocated bytes than it uses, because it does not have the
     * reserve for LMDB's free list yet. */
    void (*allocate)(struct log_store *, uint64_t bytes);
    void (*stats)(struct log_store *, struct log_stats *out);
    /* Writes the queued jobs, unless they lack space, and frees the store.  It calls no
     * callbacks. */
    void (*close)(struct log_store *);
};

struct log_store { /* Each implementation of the log store has this struct as its first member. */
    const struct log_store_ops *ops;
    /* The total time that reads have waited for pages that were not in the page cache. */
    uint64_t waited_us;
};

/* ---- The state store holds the tables of the state machine, and changes them in atomic
 * batches. */

/* Each table maps byte strings to byte strings.  docs/internals/STORAGE.md describes their rows. */
enum state_table {
    TABLE_META, /* Rows of readable text, such as the applied index and the current revision. */

    /* The next six tables are equal on all nodes that have applied the same entries.  They are part
     * of the digest, the checksum by which nodes compare their states. */
    TABLE_KEYS,    /* Maps each live key to its latest change in TABLE_REVISIONS. */
    TABLE_MEMBERS, /* Maps a member's id to the name and addresses that it announced. */
    TABLE_AUTH,    /* Holds roles, tokens, and the clock by which tokens expire. */
    TABLE_LEASES,
    TABLE_LEASE_KEYS,  /* Has a row for each pair of a lease and a key that is bound to it. */
    TABLE_IDEMPOTENCY, /* Holds the results of writes with an idempotency key, for retries. */

    /* The last three tables hold the history of the keys.  They may differ between nodes, because
     * each node deletes the compacted history at its own pace. */
    TABLE_DELETED, /* Maps each deleted key to the position of its tombstone. */
    /* Has a row for some of the changes of a key, so that a search need not follow a long history
     * change by change. */
    TABLE_VERSIONS,
    /* Maps a position (a revision, and a number within it) to the change made there, with its
     * value.  New rows go to the end of this table. */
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

/* This is the largest row (key, value and checksum) of which two fit into an LMDB page of 4 KiB.
 * The store cuts a larger row into parts of at most one page. */
enum { STATE_WHOLE_ROW_MAX = 2030 };

/* Returns a new row's "charge": the most bytes that the row can add to the state's pages in use,
 * with any page size.  That includes LMDB's overhead, the extra rows that a long key needs, and a
 * share of the unused space in pages.  The charge decides whether a write is refused for lack of
 * space, so all nodes must compute the same one.
 *
 * For TABLE_REVISIONS, the result holds only if the row goes to the end of the table.  For a row in
 * the middle of that table, pass TABLE_KEYS.  A row in the middle of a table is charged as if its
 * page had just been split in half.  One transaction may still split more pages than its rows are
 * charged for, and STATE_ROW_REWRITE_PAGES allows for those. */
uint64_t state_row_charge(enum state_table table, size_t key_size, size_t value_size);

/* LMDB copies each page that it changes.  This is the most pages that a transaction copies for one
 * row in the middle of a table: the leaf, its neighbour or its other half, the branches above them,
 * and the same for an old value that was stored in parts.  The number applies again for each
 * further segment of a long key.  It excludes the top and the end of each tree, which are copied
 * only once for all rows. */
enum { STATE_ROW_REWRITE_PAGES = 8 };
/* The state keeps this many spare pages allocated, because LMDB copies each page that it
 * changes. */
enum { STATE_RESERVE_PAGES = 1024 };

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
    /* The share of `used_bytes` that belongs to TABLE_REVISIONS and to large rows of any table.  It
     * is 0 if it is not known. */
    uint64_t revisions_bytes;
    struct store_space space;
};

struct state_store;
/* A cursor iterates over one table in key order.  It must be closed before its read ends. */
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
    /* A read returns each large row as a copy in the heap, and counts the copies in the store's
     * `copies`.  This function frees the copies made since that counter had the given value, which
     * invalidates their slices.  The rows that open cursors hold stay valid.  The pointer is NULL
     * in a store that makes no copies. */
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
    enum err (*step)(struct state_cursor *, bool backward, struct slice *found_key,
                     struct slice *value);
    /* Counts rows faster than `step` does.  Moves the cursor forward by at most *steps rows, but
     * only over keys below `bound`; an empty `bound` means no limit.  It may stop earlier, and sets
     * *steps to the number of rows that it moved.  It verifies only the row where it stops, because
     * damage in the others would not change their number.  This pointer may be NULL. */
    enum err (*skip)(struct state_cursor *, struct slice bound, uint64_t *steps,
                     struct slice *found_key);

    /* Replaces the whole state by the incoming snapshot that SNAPSHOT_VERIFY has accepted.  The
     * log's `meta` row `install` must already be durable, with the snapshot's "<index> <term>", so
     * that a start after a crash finishes the installation.
     *
     * A later `drain` calls `done`.  Until then, reads see the old state, and no job may be
     * submitted.  A job that is already queued is written first.  If that job has to wait for
     * space, it is dropped, and `drain` never returns it. */
    void (*install)(struct state_store *, state_installed_fn *done, void *arg);

    /* Allocates disk blocks in the background, until the store's `allocated_bytes` is at least
     * `bytes`.  The details are the same as for log_store_ops.allocate. */
    void (*allocate)(struct state_store *, uint64_t bytes);
    void (*stats)(struct state_store *, struct state_stats *out);
    void (*close)(struct state_store *);
};

struct state_store {
    const struct state_store_ops *ops;
    /* True if the state's file was found damaged at startup.  The store then appears empty until a
     * snapshot is installed. */
    bool damaged;
    /* True if `damaged` is set only because this node removed its own state, to get disk space for
     * a snapshot. */
    bool discarded;
    /* The number of large rows that the current read has copied to the heap, and that `release` has
     * not freed. */
    size_t copies;
    /* True if the state was too large to stay in the page cache when the last read began. */
    bool exceeds_memory;
    /* The total time that reads have waited for pages that were not in the page cache. */
    uint64_t waited_us;
    /* Counts the extra work that long keys have caused.  Each time a read verifies a key's
     * checksum, it adds the key's segments (of KEY_SEGMENT_SIZE bytes) beyond the first.  A caller
     * cannot compute that itself, because a search for an absent key also verifies the two
     * neighbouring keys. */
    uint64_t verified_segments;

    /* While the caller sets `no_wait`, a get that needs a page from the disk may return
     * ERR_OVERLOADED instead of waiting.  The store then reads the page in the background, and
     * counts it in `pages_requested`.  Pages arrive in the order of the requests, and `drain`
     * counts them in `pages_fetched`. */
    bool no_wait;
    uint64_t pages_requested, pages_fetched;
};

/* ---- The snapshot store turns the state into a stream of rows, and such a stream into a new
 * state.
 *
 * To send a snapshot, submit SNAPSHOT_COPY.  It fixes the current state as a stream, which can be
 * read at any offset until it is dropped.  At most SNAPSHOT_FILES_MAX outgoing snapshots exist at a
 * time, and none outlives the process.
 *
 * To receive a snapshot, submit SNAPSHOT_BEGIN, a SNAPSHOT_WRITE for each chunk, and
 * SNAPSHOT_VERIFY.  Then call state_store_ops.install.  There is only one incoming snapshot at a
 * time, in the folder `snapshot.incoming`.  Beginning the same snapshot again resumes its transfer,
 * even after a restart.  Once the log job with the `meta` row `install` is submitted, do not submit
 * BEGIN or ABORT until the installation is complete. */

enum {
    SNAPSHOT_FILES_MAX = 10,
    CONFIGURATION_TEXT_MAX = 8 * 1024,
};

/* This row of the state's `meta` table holds the cluster version of the last applied
 * configuration. */
#define META_CLUSTER_VERSION "cluster_version"
/* This row of the state's `meta` table holds a hash of the other replicated rows in `meta`.  That
 * hash is added to the digest, the checksum of the whole state.  A missing row means 0. */
#define META_DIGEST "meta_digest"
/* A large log entry may be written to the state in several transactions.  While the tables hold
 * only a part of an entry, these two `meta` rows have the tables' actual key count and digest. */
#define META_UNFINISHED_KEYS "unfinished_keys"
#define META_UNFINISHED_DIGEST "unfinished_digest"

enum snapshot_job_type {
    /* Verifies the current state and makes it an outgoing snapshot.  Sets `info`, and sets `file`
     * to a number that identifies the snapshot in later jobs.  Fails with ERR_CORRUPT if the state
     * is damaged. */
    SNAPSHOT_COPY,
    /* Reads up to `size` bytes at `offset` of the outgoing snapshot `file` into `bytes`. */
    SNAPSHOT_READ,
    /* Writes the outgoing snapshot `file` to a temporary file, if the disk has space, so that it no
     * longer pins pages of the state.  Submit this at most once successfully, and only if
     * SNAPSHOT_COPY has set `streamed`. */
    SNAPSHOT_SPOOL,
    SNAPSHOT_DROP, /* Frees the outgoing snapshot `file`. */
    /* Begins to receive the snapshot that `info` describes, and drops any other incoming snapshot.
     * Sets `offset` to the number of its bytes that were received earlier, which may be all of
     * them. */
    SNAPSHOT_BEGIN,
    /* Appends `bytes` to the incoming snapshot.  Fails with ERR_OUT_OF_RANGE if `offset` is not the
     * end of the last write, or if the bytes go beyond info.size; BEGIN then tells where to resume.
     * After ERR_CORRUPT, ERR_NO_SPACE or ERR_IO, the snapshot has been dropped. */
    SNAPSHOT_WRITE,
    /* Checks that the incoming snapshot is complete and as announced, and prepares it for
     * installation.  If the check fails, the snapshot is dropped. */
    SNAPSHOT_VERIFY,
    SNAPSHOT_ABORT, /* Drops the incoming snapshot, and removes its files. */
    /* Verifies the whole state file, slowly.  Fails with ERR_CORRUPT if the state is damaged.
     * Submitting any other job cancels the scrub, which then fails with ERR_OVERLOADED. */
    SNAPSHOT_SCRUB,
    SNAPSHOT_END_SCRUB, /* Cancels a running scrub, as every job does, and does nothing else. */
    /* Defragments the state: a packed copy of it becomes the verified incoming snapshot, in place
     * of any other.  The copy gets `size` spare bytes allocated.  Sets `info`.  Do not write to the
     * state until the copy is installed. */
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
    /* An option of SNAPSHOT_BEGIN, for a disk that cannot hold both the snapshot and the current
     * state.  If true, the store removes the state and ends the process.  The next start treats the
     * state as damaged, and so fetches a snapshot. */
    bool may_discard_state;
    /* An option of SNAPSHOT_BEGIN: the installation will keep the old state in a folder.  The job
     * fails with ERR_LOCKED if SET_ASIDE_STATES_MAX such folders exist already. */
    bool sets_state_aside;
    /* SNAPSHOT_COPY sets this if the snapshot is read directly from the state's file.  LMDB then
     * cannot reuse any page that the state frees, until SNAPSHOT_SPOOL or SNAPSHOT_DROP. */
    bool streamed;
    /* The state machine's checks of the rows, for COPY, BEGIN, VERIFY and REWRITE.  If NULL, rows
     * may have any contents. */
    const struct state_checks *checks;
    void *user; /* The submitter may store any pointer here.  The store ignores it. */
    /* The progress of a SNAPSHOT_REWRITE, which any thread may read.  The total is 0 until it is
     * known. */
    atomic_uint_fast64_t done_bytes, total_bytes;
};

/* Returns why a job has failed, as words for a log line or an error message. */
static inline const char *snapshot_job_failure(const struct snapshot_job *job)
{
    if (job->err == ERR_LOCKED)
        return "all folders for a state that is set aside are taken";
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

/* ---- The stores on LMDB, and the data directory that holds their files */

/* Wakes the event loop, so that it calls the stores' `drain`.  A writer thread calls this function
 * when a job has finished. */
typedef void storage_wake_fn(void *arg);

/* Says which node of which cluster a data directory belongs to.  It is stored when the directory is
 * created, and must match at each later start. */
struct identity {
    uint64_t cluster;
    raft_id id;
    /* A random id for this data directory, generated at its creation.  It lets other nodes notice
     * that a member's directory was wiped. */
    unsigned char incarnation[INCARNATION_SIZE];
    /* True if a joining node has generated `incarnation` before creating the directory.  This flag
     * is not stored. */
    bool incarnation_chosen;
    bool witness; /* True for a member that votes but stores no data.  This never changes. */
    char name[NODE_NAME_MAX + 1];
    /* The node's address for its peers.  It is empty after `holdfast recover`, until the node
     * starts. */
    char raft_addr[ADDRESS_MAX + 1];
    /* The raft addresses of the cluster's first members, sorted and separated by commas. */
    char members[META_TEXT_MAX];
    /* The id of the cluster that this node was in before `holdfast recover`, or 0 if the node was
     * never recovered. */
    uint64_t recovered_from;
    raft_index recovered_at; /* The index of the last log entry that `holdfast recover` wrote. */
    /* Names the cluster from which this one was restored or recovered.  The field is all 0 in a
     * cluster that began empty, so read it through identity_lineage. */
    struct lineage lineage;
};

/* Returns the identity's `lineage`, but with the cluster's own id as the origin if the cluster was
 * never restored or recovered. */
static inline struct lineage identity_lineage(const struct identity *identity)
{
    return identity->lineage.founded_ms != 0 ? identity->lineage
                                             : (struct lineage){ .origin = identity->cluster };
}

/* A node is fenced, which means that it stops serving, when it meets a cluster that was restored or
 * recovered from its own.  This row of the log's `meta` table then holds a raft address of that
 * newer cluster.  The row is empty after the fence has ended. */
#define SUPERSEDED_ROW "superseded"
/* This row of the log's `meta` table holds the data directory's secret key, as DIRECTORY_KEY_SIZE
 * bytes in hexadecimal.  With this key, the node signs receipts for the entries that it has
 * acknowledged. */
#define DIRECTORY_KEY_ROW "receipt_key"

/* Each `message` parameter points to a buffer of this size.  A function that fails writes an
 * explanation for the operator there. */
enum { STORAGE_MESSAGE_MAX = 512 };

/* An open data directory, with the LMDB environments `log/` and `state/`.  It is locked against
 * other processes until it is closed. */
struct data_directory {
    char *path;
    int lock_fd;
    bool created; /* True if data_directory_open has just created the node's files. */
    struct identity identity;
    /* Describes damage that was found in the state, such as "has 1 damaged row".  It is empty if
     * none was found. */
    char damage[STORAGE_MESSAGE_MAX];
    /* True if the state counts as damaged only because this node removed it, to get disk space for
     * a snapshot. */
    bool discarded;
};

/* How much of a data directory is verified at startup, before LMDB opens the files and trusts their
 * pages. */
enum startup_check {
    CHECK_NONE, /* Skip the check, because the state is too large to verify at every start. */
    /* Verify the state, and also the page structure of the log if the log is small. */
    CHECK_ROUTINE,
    CHECK_REQUESTED, /* Verify the state and the whole log, including every entry's checksum. */
};
/* Returns the check that this start should make on the data directory `path`. */
enum startup_check data_directory_check_due(const char *path);
/* Makes each later start verify the whole directory, until one finds it undamaged.  Returns false
 * if the request could not be stored.  This function may be called in a signal handler. */
bool data_directory_request_check(const char *path);
/* Opens and locks the data directory `path`, and creates it if necessary.  `identity` describes
 * this node, and receives the directory's incarnation.
 *
 * Fails with ERR_LOCKED, ERR_FOREIGN, ERR_IO, ERR_NO_SPACE or ERR_CORRUPT, and `message` then says
 * what to do.  A damaged log is ERR_CORRUPT.  A damaged state is not an error, because peers can
 * replace it: the result's `damage` reports it. */
MUST_CHECK enum err data_directory_open(const char *path, struct identity *identity,
                                        enum startup_check check, struct data_directory **out,
                                        char *message);
/* Unlocks the directory and frees `dir`, which may be NULL. */
void data_directory_close(struct data_directory *dir);
/* If this process runs as root, makes it access files with the rights of the directory's owner, so
 * that it creates no files that belong to root.  For a new directory, the parent's owner counts.
 * Call this before using the directory or starting a thread. */
MUST_CHECK enum err data_directory_act_as_owner(const char *path, char *message);
/* Returns true if the last storage failure that gave this thread a `message` may go away by itself:
 * a lock was held, or a disk was full, read-only or unreachable. */
bool storage_failure_may_pass(void);
/* Prepares for a start on a full disk, where even opening the existing files may need new blocks.
 * Call this before reading the directory. */
void data_directory_prepare_start(const char *path);
/* Reads the identity of the data directory `path` without locking it.  Returns ERR_NOT_FOUND if the
 * directory holds no node yet.  The errors ERR_IO, ERR_CORRUPT and ERR_FOREIGN come with a
 * `message`. */
MUST_CHECK enum err data_directory_identity(const char *path, struct identity *out, char *message);

/* Removes the log and the state from `path` if its node has never voted or stored an entry, so that
 * another node can safely use the directory.  Otherwise returns ERR_NOT_FOUND, and changes
 * nothing. */
MUST_CHECK enum err data_directory_clear_unused(const char *path, char *message);

/* Returns the version of the loaded LMDB library, such as "0.9.24".  The text is in a static
 * buffer, so call this only on the main thread, at startup. */
const char *storage_version(void);

struct storage_options {
    /* The sizes of LMDB's maps, which limit the files and take only address space.  0 selects the
     * default size. */
    uint64_t log_map_bytes, state_map_bytes;
    storage_wake_fn *wake;
    void *wake_arg;
};

/* Checks that LMDB's maps fit into the address space that `ulimit -v` allows, including the extra
 * map that installing a snapshot needs later.  Returns ERR_IO with advice in `message` if they do
 * not. */
MUST_CHECK enum err storage_check_maps(const struct storage_options *options, char *message);

/* These two functions open a store in `dir` and start its writer thread.  Close the store before
 * `dir`. */
MUST_CHECK enum err log_lmdb_open(struct data_directory *dir, const struct storage_options *options,
                                  struct log_store **out, char *message);
MUST_CHECK enum err state_lmdb_open(struct data_directory *dir,
                                    const struct storage_options *options, struct state_store **out,
                                    char *message);
/* Opens the snapshot store for `state`, which must be in the same directory.  Close the snapshot
 * store before `state`. */
MUST_CHECK enum err snapshot_lmdb_open(struct data_directory *dir, struct state_store *state,
                                       const struct storage_options *options,
                                       struct snapshot_store **out, char *message);

/* ---- Operations on the data directory of a stopped node.  readonly.h has those that only read. */

/* A backup file that snapshot_file_open has verified and mapped into memory. */
struct snapshot_file {
    struct snapshot_info info;
    struct state_store *store; /* The backup's contents, as a state store that can only be read. */
    void *map;
    size_t map_bytes;
};

/* Says how `holdfast restore` adapts a backup's state for the new cluster. */
struct adoption {
    /* Changes the restored state before the new directory becomes valid.  It must wait until the
     * jobs that it submits are durable.  This pointer may be NULL. */
    enum err (*edit)(void *arg, struct state_store *state);
    void *arg;
    /* The size of LMDB's map while `edit` runs.  0 selects the default size. */
    uint64_t state_map_bytes;
};

/* These empty files mark a data directory that is about to get its data from a backup, or from a
 * running cluster.  If the process crashes first, the marker keeps the next start from creating an
 * empty cluster there.  The markers are removed once the directory holds a node. */
#define RESTORING_FILE "RESTORING"
#define JOINING_FILE "JOINING"

/* Records what data_directory_announce_restore has created, so that it can be removed again. */
struct restore_announcement {
    bool has_made_marker;
    /* How many directories at the end of the path did not exist before. */
    unsigned directories_made;
};
/* Creates the directory `path` with the marker RESTORING_FILE in it.  Call this before verifying a
 * backup, which can take long.  It also calls data_directory_act_as_owner.  Returns ERR_FOREIGN if
 * `path` already holds a node. */
MUST_CHECK enum err
data_directory_announce_restore(const char *path, struct restore_announcement *out, char *message);
/* Removes what data_directory_announce_restore has created, for a backup that turned out to be
 * unusable.  A marker that an earlier restore left stays. */
void data_directory_withdraw_restore(const char *path, const struct restore_announcement *made);

/* Atomically creates the data directory `path` from the backup `file`.  The new log is empty, and
 * begins after the backup's index and term.  `identity` describes the new node, and receives a new
 * incarnation.  The state drops the backup's list of members, and from now on belongs to the
 * cluster in `identity`.
 *
 * Returns ERR_FOREIGN if `path` already holds a node.  After any other failure, and after a crash,
 * the marker RESTORING_FILE remains in the directory. */
MUST_CHECK enum err data_directory_restore(const char *path, struct identity *identity,
                                           const struct snapshot_file *file,
                                           const struct adoption *adopt, char *message);

/* What data_directory_recover has found in a data directory. */
struct recovery {
    /* The node's identity before the recovery, as far as it could be read. */
    struct identity identity;
    /* The state's applied index and term, its revision and its number of keys.  All four are 0 if
     * the state is unusable. */
    raft_index applied;
    raft_term applied_term;
    uint64_t revision, keys;
    /* The index of the last log entry that the recovery keeps.  It is at least `applied`. */
    raft_index last;
    raft_term last_term;
    /* How many entries after `last` a damaged log loses.  It is 0 if the number is unknown. */
    uint64_t lost;
    /* The wall-clock time of the newest data that is kept, or 0 if it is unknown. */
    uint64_t last_ms;
    /* Why the log or the state cannot be used in full, such as "is missing".  The recovery moves
     * such a file aside.  The text is empty for an intact file. */
    char log_fault[STORAGE_MESSAGE_MAX], state_fault[STORAGE_MESSAGE_MAX];
    /* True if the state is marked as differing from the states of the other members. */
    bool diverged;
    bool done; /* True if an earlier recovery has already done the work, so nothing is changed. */
};
struct recovery_request {
    const char *name;
    /* The node's address in the new configuration, if the old log does not name one. */
    const char *raft_addr;
    uint64_t min_revision; /* The new cluster's revision jumps forward to at least this number. */
    /* If not 0, the recovery fails unless the node is in the cluster with this id. */
    uint64_t from_cluster;
    /* The state machine's checks of the state's rows.  This pointer may be NULL. */
    const struct state_checks *checks;
    /* Called before the new cluster is created, and returns false to cancel the recovery.  This
     * pointer may be NULL. */
    bool (*confirm)(void *arg, const struct recovery *found);
    void *arg;
};
/* Makes the node in `path` the only member of a new cluster.  The node keeps its state, and the log
 * entries that continue the state.  Returns ERR_CORRUPT if neither the state nor the log is usable.
 * After a crash, the call can be repeated. */
MUST_CHECK enum err data_directory_recover(const char *path, const struct recovery_request *request,
                                           struct recovery *out, char *message);

/* ---- The in-memory stores serve --storage=memory, the tests and the simulator. */

/* A simulated disk.  It keeps its contents when the stores on it are closed, so a test can restart
 * a node. */
struct memory_disk;

struct memory_disk *memory_disk_new(const struct identity *identity);
/* Frees the disk, which may be NULL.  All its stores must be closed. */
void memory_disk_free(struct memory_disk *disk);

/* These functions open a store on `disk`, at most one of each kind.  `options` may be NULL. */
struct log_store *log_memory_open(struct memory_disk *disk, const struct storage_options *options);
struct state_store *state_memory_open(struct memory_disk *disk,
                                      const struct storage_options *options);
struct snapshot_store *snapshot_memory_open(struct memory_disk *disk,
                                            const struct storage_options *options);

#endif
