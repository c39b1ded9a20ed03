/* storage.h - durable storage: the log store and the state store.
 *
 * Each is a small table of functions with two implementations: LMDB, with a writer thread of its
 * own, and an in-memory one that models crashes.  The loop thread calls everything here; submit
 * queues jobs, and drain returns them in order.  A job belongs to the store from submit until its
 * completion is delivered.
 *
 * A failed commit ends the process (panic, EXIT_STATUS_IO), except a full disk or map, found before
 * any flush has begun: the job waits.  A record that does not match its checksum gives ERR_CORRUPT
 * when read; the caller stops serving. */
#ifndef HOLDFAST_STORAGE_H
#define HOLDFAST_STORAGE_H

#include <holdfast/blob.h>
#include <holdfast/err.h>
#include <holdfast/job_queue.h>
#include <holdfast/limits.h>
#include <holdfast/raft.h>
#include <holdfast/shortage.h>
#include <holdfast/wire.h>

enum { PAGE_BYTES = 4096 }; /* the usual size, for estimates */

/* A store's allocated and available space.  Allocated pages that are neither in use nor pinned can
 * hold rows of any size. */
struct store_space {
    uint64_t allocated_bytes; /* blocks that it holds, less a tail for LMDB's own records */
    uint64_t limit_bytes;     /* the most that the map allows `allocated_bytes` to become */
    uint64_t disk_bytes;     /* free on the file system, once a replaced file is closed; UINT64_MAX:
                              * it has no size */
    uint64_t snapshot_bytes; /* the largest snapshot that could replace this store */
    uint64_t pinned_bytes;   /* freed pages that an open reader still pins */
    long pinned_by;          /* pid of the oldest reader; 0: none, ours, or in another container */
    uint64_t file_bytes;     /* its length */
    uint32_t page_bytes;
    bool copies_on_write;   /* a ballast file holds its spare blocks, and a snapshot may pin them */
    bool blocked;           /* a job waits for space */
    enum shortage shortage; /* why its last allocation was refused */
};

/* The state and snapshots leave this much of the disk to the log. */
enum { DISK_RESERVE_BYTES = 16 * 1024 * 1024 };

/* ---- the log: entries, term and vote, and readable meta */

struct log_entry {
    struct slice record; /* as encoded by wire.h: header and payload */
    struct blob *owner;  /* a reference that keeps `record` alive; the job holds it */
};

enum { META_KEY_MAX = 64, META_TEXT_MAX = 512 };

struct meta_put {
    char key[META_KEY_MAX];
    char text[META_TEXT_MAX];
};

/* What a node keeps of its own data when a snapshot is not known to include it. */
struct set_aside {
    enum {
        SET_ASIDE_NOTHING,
        SET_ASIDE_ENTRIES, /* replaces the entries that were set aside before */
        SET_ASIDE_STATE,   /* the entries, and the state that the installation replaces */
    } what;
    struct raft_position after; /* the entries are those after this one */
};

/* Folders of a data directory, each with the layout of one. */
#define SET_ASIDE_ENTRIES_DIRECTORY "set-aside.log"
enum { SET_ASIDE_STATES_MAX = 8 };
/* "set-aside", "set-aside.2" and so on, for slots below SET_ASIDE_STATES_MAX. */
const char *set_aside_folder(unsigned slot);
/* Looks for those folders in the data directory `path`. */
unsigned set_aside_states(const char *path);
bool set_aside_has_entries(const char *path);

/* One durable write: everything in it is one transaction.  For example, on a log with entries 1..7:
 *
 *     first = 8, n = 2    appends 8 and 9
 *     first = 6, n = 1    erases 6 and 7, then stores a new 6 (a conflict with the leader)
 *     base = 4            compacts the log to 5..7 */
struct log_job {
    struct job_link link; /* private to the store while it owns the job */
    raft_ticket ticket;   /* 0: a meta-only job */
    bool save_vote;
    raft_term term;
    raft_id vote;
    raft_index base; /* not 0: erases all entries up to base, whose term is remembered
                      * with it; done before `first`.  Never goes back: a lower one is
                      * ignored */
    raft_term base_term;
    raft_index first;          /* 0: leaves entries alone; else erases the log from `first` on, */
    uint32_t n;                /* then stores n entries at first, first + 1, ... */
    struct log_entry *entries; /* array owned by the job */
    uint32_t n_meta;
    struct meta_put *meta;      /* array owned by the job */
    struct set_aside set_aside; /* with the row `install`; durable before the job begins */
    uint64_t submitted_us;      /* the submitter's clock, for its own statistics */
};

struct log_job *log_job_new(uint32_t n_entries, uint32_t n_meta);
void log_job_free(struct log_job *job); /* drops the owners' references; NULL is fine */

/* What the log held when it was opened. */
struct log_boot {
    raft_term term;
    raft_id vote;
    raft_index base; /* the log begins after it; 0 if nothing was ever compacted */
    raft_term base_term;
    raft_index first, last; /* first > last: empty; then last == base */
    struct raft_run *runs;  /* malloc'ed; the caller frees it */
    uint32_t n_runs;
};

struct log_stats {
    uint64_t commits, entries_written, bytes_written;
    uint64_t commit_us_total, commit_us_max; /* time in the transactions' commits */
    uint64_t map_bytes, used_bytes;          /* pages in use, not file size */
    struct store_space space;
};

struct log_store;

typedef void log_done_fn(void *arg, struct log_job *job /* takes */);
/* Called for consecutive entries; `record` is valid until read returns, and may take memory until
 * then.  Return false to stop. */
typedef bool log_read_fn(void *arg, raft_index index, struct slice record);
typedef void log_rewritten_fn(void *arg, enum err err, enum shortage shortage);

struct log_store_ops {
    void (*submit)(struct log_store *, struct log_job *job /* takes */);
    /* Delivers the finished jobs, oldest first. */
    void (*drain)(struct log_store *, log_done_fn *done, void *arg);
    /* Entries from `first` up to the last durable one or until fn says stop. ERR_NOT_FOUND if
     * `first` is not there, ERR_CORRUPT if a record's checksum does not match. */
    enum err (*read)(struct log_store *, raft_index first, log_read_fn *fn, void *arg);
    enum err (*boot)(struct log_store *, struct log_boot *out);
    /* Durable text; `out` has META_TEXT_MAX bytes. ERR_NOT_FOUND if there is no such key.  A
     * damaged row ends the process. */
    enum err (*meta_get)(struct log_store *, const char *key, char *out);
    /* Replaces the log's file by a compacted copy, crash-safe, in order with the jobs; `done` is
     * called through drain.  One at a time.  After ERR_NO_SPACE, ERR_IO or ERR_CORRUPT the old file
     * stays.  NULL in the in-memory store, which has no files to defragment. */
    void (*rewrite)(struct log_store *, log_rewritten_fn *done, void *arg);
    /* Raises `allocated_bytes` to at least `bytes` in the background, and then wakes the loop.  If
     * the file system refuses, `disk_bytes` is 0 for a second.  Ignored while the file is being
     * replaced.  A new file may own less than it uses, because it has no tail yet. */
    void (*allocate)(struct log_store *, uint64_t bytes);
    void (*stats)(struct log_store *, struct log_stats *out);
    void (*close)(struct log_store *); /* finishes what was submitted, frees the store */
};

struct log_store { /* embedded first in each implementation */
    const struct log_store_ops *ops;
    uint64_t waited_us; /* by all reads so far, for pages that were not in memory */
};

/* ---- the state: tables of bytes, written in atomic batches */

/* docs/internals/STORAGE.md has the layout of each. */
enum state_table {
    TABLE_META, /* readable text: applied index and term, revision, ... */

    /* Equal on all nodes, and part of the digest: */
    TABLE_KEYS,    /* the index: each live key -> its latest change */
    TABLE_MEMBERS, /* id -> what the member announced */
    TABLE_AUTH,    /* roles, tokens and their clock */
    TABLE_LEASES,
    TABLE_LEASE_KEYS,  /* (lease, key) */
    TABLE_IDEMPOTENCY, /* results for retries, and their clock */

    /* Each node sweeps these at its own pace: */
    TABLE_DELETED,   /* each deleted key -> its tombstone */
    TABLE_VERSIONS,  /* (key, position) of some changes: shortcuts into long histories */
    TABLE_REVISIONS, /* position -> the change, with its value; new rows are appended */
    STATE_TABLES
};

static inline bool state_table_is_replicated(enum state_table table)
{
    return table >= TABLE_KEYS && table <= TABLE_IDEMPOTENCY;
}

/* Keys of every table have 1..STATE_KEY_MAX bytes: a client's key, and some bytes around it. */
enum { STATE_KEY_MAX = KEY_SIZE_MAX + 32 };

/* A row whose key, value and checksum exceed this is stored in parts: two would not fit in a page
 * of 4 KiB. */
enum { STATE_WHOLE_ROW_MAX = 2030 };

/* The most that a new row adds to the pages in use, with its links and its share of unused space in
 * pages, whatever their size.  Part of the replicated rules: all nodes must agree on it.
 *
 * In TABLE_REVISIONS the row must be appended; charge one that is inserted there as TABLE_KEYS.
 * The share of an inserted row is that in a page which was split in half.  One flush may split more
 * pages than its rows pay for; STATE_ROW_REWRITE_PAGES covers those. */
uint64_t state_row_charge(enum state_table table, size_t key_size, size_t value_size);

/* The most pages that a flush takes in addition, for each key segment of a row that it does not
 * append: the leaf, its neighbour or other half, and the branches above them; and the same for the
 * parts of its old value.  The top and the end of each tree are rewritten once for all rows. */
enum { STATE_ROW_REWRITE_PAGES = 8 };
/* Spare pages that a state keeps allocated, because a flush copies the pages that it changes. */
enum { STATE_RESERVE_PAGES = 1024 };

struct state_change {
    enum state_table table;
    struct slice key;
    struct slice value; /* data NULL: delete the key */
};

/* One batch: one transaction.  The bytes are borrowed from the submitter until done. */
struct state_job {
    struct job_link link;
    struct state_change *changes; /* sorted by table, then key; no key twice */
    size_t n;
    void *owner; /* the submitter's */
};

struct state_stats {
    uint64_t commits, changes_written, commit_us_total, commit_us_max;
    uint64_t map_bytes, used_bytes;
    uint64_t revisions_bytes; /* of used_bytes: TABLE_REVISIONS and all parts; 0: not known */
    struct store_space space;
};

struct state_store;
struct state_cursor; /* an ordered iterator over one table within one read */

typedef void state_done_fn(void *arg, struct state_job *job);
/* OK; a failure ends the process. */
typedef void state_installed_fn(void *arg);

struct state_store_ops {
    void (*submit)(struct state_store *, struct state_job *job /* until done */);
    void (*drain)(struct state_store *, state_done_fn *done, void *arg);

    /* A read sees one consistent state from begin to end; slices live until end.  Not nested;
     * to be ended within the same call of a handler, since an open read pins pages.
     * Only the slices of a cursor's last two rows stay valid. */
    enum err (*read_begin)(struct state_store *);
    void (*read_end)(struct state_store *);
    /* Frees the copies made of rows in parts since the store's counter was at `copies`, except
     * those of open cursors.  Their slices become invalid.  NULL if the store makes no copies. */
    void (*release)(struct state_store *, size_t copies);
    enum err (*get)(struct state_store *, enum state_table, struct slice key, struct slice *value);
    struct state_cursor *(*cursor_open)(struct state_store *, enum state_table);
    void (*cursor_close)(struct state_cursor *);
    /* Places the cursor on the first key >= `key` (forward) or the last key <= `key` (backward);
     * `key` of size 0: the first, or the last, of all.  ERR_NOT_FOUND: no such key. `value` NULL:
     * only the key is returned, and the checksum of a value in parts is not verified; the same
     * for `step`. */
    enum err (*seek)(struct state_cursor *, struct slice key, bool backward,
                     struct slice *found_key, struct slice *value);
    enum err (*step)(struct state_cursor *, bool backward, struct slice *found_key,
                     struct slice *value);
    /* For counting; may be NULL.  Steps forward at most *steps times, as long as the keys are below
     * `bound` (size 0: none), and may stop earlier.  Sets *steps to the number taken.  Only the row
     * where it stops is verified: damage in the others would not change their number. */
    enum err (*skip)(struct state_cursor *, struct slice bound, uint64_t *steps,
                     struct slice *found_key);

    /* Replaces the whole state by the received snapshot that SNAPSHOT_VERIFY has accepted, on the
     * writer thread, crash-safe (docs/internals/STORAGE.md).  No job may be submitted until the
     * completion comes through drain; reads see the old state before, the new one after.  A job in
     * flight completes first; if it has to wait for space, it is dropped and never delivered.
     * The log's meta row `install` must already be durable: "<index> <term>". */
    void (*install)(struct state_store *, state_installed_fn *done, void *arg);

    void (*allocate)(struct state_store *, uint64_t bytes); /* as for the log */
    void (*stats)(struct state_store *, struct state_stats *out);
    void (*close)(struct state_store *);
};

struct state_store {
    const struct state_store_ops *ops;
    bool damaged;        /* found at opening; the store reads as empty until a snapshot is
                          * installed */
    bool discarded;      /* `damaged` only because it made way for a snapshot */
    size_t copies;       /* that the current read holds; see `release` */
    bool exceeds_memory; /* as of the last read: it is too large to stay in the page cache */
    uint64_t waited_us;  /* by all reads so far, for pages that were not in memory */
    /* Of the long keys that reads have verified so far, beyond each key's first segment.  A search
     * for an absent key also verifies its neighbours, which its caller cannot foresee. */
    uint64_t verified_segments;

    /* While its user sets this, a get may fail with ERR_OVERLOADED instead of waiting for the disk.
     * It has then requested pages.  They arrive in order, and are counted by drain. */
    bool no_wait;
    uint64_t pages_requested, pages_fetched;
};

/* ---- snapshots: the state as a stream of rows, created and verified by the snapshot thread
 *
 * Outgoing: SNAPSHOT_COPY fixes a consistent view of the state, whose stream can be read at any
 * offset.  It stays until dropped; at most SNAPSHOT_FILES_MAX at a time, and none outlives the
 * process.  Incoming: one at a time, written chunk by chunk at `snapshot.incoming`, verified, then
 * installed (state_store_ops.install).  One that was begun with the same info resumes where it
 * stopped, also after a restart.  From the log job with the row `install` on, until the
 * installation is complete, no BEGIN and no ABORT. */

enum {
    SNAPSHOT_FILES_MAX = 10,
    CONFIGURATION_TEXT_MAX = 8 * 1024,
};

/* Rows of a state's `meta`.  In `format` the word identifies our files, the number the layout. */
#define META_CLUSTER_VERSION "cluster_version"
/* The part of `digest` that covers other rows of `meta`, not the tables.  Absent: 0. */
#define META_DIGEST "meta_digest"
/* The tables' key count and digest, if they include a partly applied entry. */
#define META_UNFINISHED_KEYS "unfinished_keys"
#define META_UNFINISHED_DIGEST "unfinished_digest"

enum snapshot_job_type {
    SNAPSHOT_COPY,  /* -> info, file (a number that names it until SNAPSHOT_DROP).  Verifies the
                     * state.  ERR_CORRUPT: it is damaged */
    SNAPSHOT_READ,  /* file, offset, size -> bytes */
    SNAPSHOT_SPOOL, /* file, which is `streamed`: moves it to a temporary file, if there is space */
    SNAPSHOT_DROP,  /* file */
    SNAPSHOT_BEGIN, /* info -> offset: bytes of this snapshot already received (all, if it was
                     * verified).  Any other incoming snapshot is dropped */
    SNAPSHOT_WRITE, /* offset (the end of the last write), bytes.  ERR_OUT_OF_RANGE: wrong
                     * offset, or beyond info.size; BEGIN returns where to resume.
                     * ERR_CORRUPT, ERR_NO_SPACE, ERR_IO: dropped */
    SNAPSHOT_VERIFY,    /* checks the rows against `info` and adopts it.  ERR_CORRUPT: dropped */
    SNAPSHOT_ABORT,     /* drops the incoming one */
    SNAPSHOT_SCRUB,     /* verifies the state, slowly.  ERR_CORRUPT: it is damaged; ERR_OVERLOADED:
                         * was cancelled by another job */
    SNAPSHOT_END_SCRUB, /* does nothing, but cancels a scrub */
    SNAPSHOT_REWRITE,   /* size -> info.  A copy of the state, which owns `size` more bytes, becomes
                         * the verified incoming snapshot, replacing any other.  Do not flush until
                         * it is installed */
};

struct snapshot_job {
    struct job_link link;
    enum snapshot_job_type type;
    uint64_t file, offset;
    size_t size;
    struct blob *bytes; /* WRITE: the job's reference; READ: the result, the submitter's */
    struct snapshot_info info;
    enum err err;           /* OK, ERR_IO, ERR_NO_SPACE, ERR_CORRUPT, ERR_NOT_FOUND (no such
                             * file), ERR_FOREIGN (VERIFY: of another cluster; dropped),
                             * ERR_OVERLOADED (SNAPSHOT_FILES_MAX): none of them ends the
                             * process */
    enum shortage shortage; /* the cause of ERR_NO_SPACE */
    /* BEGIN: if it fits only in place of the state, removes that and ends the process as if the
     * state were damaged, so that the next start repairs it. */
    bool may_discard_state;
    /* BEGIN: the state will be set aside.  ERR_LOCKED if all folders for that are taken. */
    bool sets_state_aside;
    /* COPY: the snapshot is read from the state, and so pins all pages that the state frees until
     * it is spooled or dropped. */
    bool streamed;
    const struct state_checks *checks; /* COPY, BEGIN, VERIFY, REWRITE: see verifier_init */
    void *user;                        /* the submitter's */
    /* REWRITE: its progress, which any thread may read.  The total is 0 until it is known. */
    atomic_uint_fast64_t done_bytes, total_bytes;
};

static inline const char *snapshot_job_failure(const struct snapshot_job *job)
{
    if (job->err == ERR_LOCKED)
        return "all folders for a state that is set aside are taken";
    return job->err == ERR_NO_SPACE ? shortage_cause(job->shortage) : err_text(job->err);
}

struct snapshot_store;
typedef void snapshot_done_fn(void *arg, struct snapshot_job *job);

struct snapshot_store_ops {
    void (*submit)(struct snapshot_store *, struct snapshot_job *job /* until done */);
    void (*drain)(struct snapshot_store *, snapshot_done_fn *done, void *arg);
    void (*close)(struct snapshot_store *); /* waits for the job under way; drops outgoing files */
};

struct snapshot_store {
    const struct snapshot_store_ops *ops;
};

/* ---- LMDB */

/* Called from a writer thread when a completion waits: wakes the loop, which then drains. */
typedef void storage_wake_fn(void *arg);

/* Written to a new directory; an existing directory must match it. */
struct identity {
    uint64_t cluster;
    raft_id id;
    unsigned char incarnation[INCARNATION_SIZE]; /* random; generated at creation */
    bool incarnation_chosen; /* a joining node has generated it already.  Not stored */
    bool witness;            /* for good: a member never changes its kind */
    char name[NODE_NAME_MAX + 1];
    char raft_addr[ADDRESS_MAX + 1]; /* "": recovered, and not started since */
    char members[META_TEXT_MAX];     /* initial raft addresses, sorted and comma-separated */
    uint64_t recovered_from; /* the cluster that `holdfast recover` took this node out of; 0:
                              * none */
    raft_index recovered_at; /* the last entry that it wrote */
    struct lineage lineage;  /* all 0 in a cluster that began empty; see identity_lineage */
};

static inline struct lineage identity_lineage(const struct identity *identity)
{
    return identity->lineage.founded_ms != 0 ? identity->lineage
                                             : (struct lineage){ .origin = identity->cluster };
}

/* A row of the log's `meta`: the raft address of the cluster that has fenced this node.  Empty
 * after the fence has ended. */
#define SUPERSEDED_ROW "superseded"
/* A row of the log's `meta`: the directory's secret key (DIRECTORY_KEY_SIZE), in hexadecimal. */
#define DIRECTORY_KEY_ROW "receipt_key"

enum { STORAGE_MESSAGE_MAX = 512 };

/* A data directory, created atomically and locked while open.  Holds `log/` and `state/`. */
struct data_directory {
    char *path;
    int lock_fd;
    bool created; /* by this call: it was absent or empty before */
    struct identity identity;
    char damage[STORAGE_MESSAGE_MAX]; /* of the state: "has 1 damaged row"; "": none was found */
    bool discarded;                   /* see state_store */
};

/* Verifying a directory at startup, before LMDB trusts its pages. */
enum startup_check {
    CHECK_NONE,      /* it is too large for a check at every start */
    CHECK_ROUTINE,   /* the state, and the pages of the log */
    CHECK_REQUESTED, /* also every entry of the log */
};
enum startup_check data_directory_check_due(const char *path);
/* Requests a check, which each start repeats until the directory is sound.  Safe in a signal
 * handler.  False: the request could not be stored. */
bool data_directory_request_check(const char *path);
/* Opens or creates.  `identity` describes this node; its incarnation is filled in.  On failure
 * (ERR_LOCKED, ERR_FOREIGN, ERR_IO, ERR_NO_SPACE, ERR_CORRUPT) `message` (STORAGE_MESSAGE_MAX)
 * names the directory and says what to do.  A damaged log is ERR_CORRUPT.  A damaged state is not
 * an error: see `damage`, and state_store.damaged. */
MUST_CHECK enum err data_directory_open(const char *path, struct identity *identity,
                                        enum startup_check check, struct data_directory **out,
                                        char *message);
void data_directory_close(struct data_directory *dir);
/* Makes root access files as the directory's owner (file_user.h), or as the parent's owner for a
 * new directory.  Call it before using the directory or starting a thread. */
MUST_CHECK enum err data_directory_act_as_owner(const char *path, char *message);
/* Time may cure the cause of this thread's last failure with a message: a lock is held, or a disk
 * is full, read-only or unreachable. */
bool storage_failure_may_pass(void);
/* Lets a node start on a full disk, where even opening its files may need blocks.  Call it before
 * reading the directory. */
void data_directory_prepare_start(const char *path);
/* Reads a directory's identity without opening it for use.  ERR_NOT_FOUND: not initialised yet;
 * ERR_IO, ERR_CORRUPT or ERR_FOREIGN with a message. */
MUST_CHECK enum err data_directory_identity(const char *path, struct identity *out, char *message);

/* Clears a directory whose node has never voted or stored anything, so that another node can safely
 * reuse it.  ERR_NOT_FOUND: it has been used, and is left unchanged. */
MUST_CHECK enum err data_directory_clear_unused(const char *path, char *message);

/* LMDB's runtime version: "0.9.24".  Main thread, at start. */
const char *storage_version(void);

struct storage_options {
    uint64_t log_map_bytes, state_map_bytes; /* address space, not disk; 0: the default */
    storage_wake_fn *wake;
    void *wake_arg;
};

/* ERR_IO with advice in `message`: under `ulimit -v`, a node with these maps would fail later. */
MUST_CHECK enum err storage_check_maps(const struct storage_options *options, char *message);

MUST_CHECK enum err log_lmdb_open(struct data_directory *dir, const struct storage_options *options,
                                  struct log_store **out, char *message);
MUST_CHECK enum err state_lmdb_open(struct data_directory *dir,
                                    const struct storage_options *options, struct state_store **out,
                                    char *message);
/* Of the same directory; closed before the state store that it copies from. */
MUST_CHECK enum err snapshot_lmdb_open(struct data_directory *dir, struct state_store *state,
                                       const struct storage_options *options,
                                       struct snapshot_store **out, char *message);

/* ---- offline operations on a data directory (to read one, see readonly.h) */

/* A verified backup; see snapshot_file_open (verify.h). */
struct snapshot_file {
    struct snapshot_info info;
    struct state_store *store; /* can only be read */
    void *map;
    size_t map_bytes;
};

/* How a restored state moves to a new cluster. */
struct adoption {
    /* Changes the state before the directory is complete, and waits for its jobs.  Or NULL. */
    enum err (*edit)(void *arg, struct state_store *state);
    void *arg;
    uint64_t state_map_bytes; /* as in struct storage_options */
};

/* Empty files that mark a directory whose node is not complete yet, and is meant to get data from a
 * backup or from a running cluster.  They survive a crash, so that the next start does not create
 * an empty cluster there instead.  They are removed once the directory holds a node. */
#define RESTORING_FILE "RESTORING"
#define JOINING_FILE "JOINING"

/* What data_directory_announce_restore has changed. */
struct restore_announcement {
    bool has_made_marker;
    unsigned directories_made; /* the last parts of the path */
};
/* Creates `path` with RESTORING_FILE, before the long verification of a backup.  From then on this
 * process acts as the directory's owner.  ERR_FOREIGN: `path` holds a node already. */
MUST_CHECK enum err
data_directory_announce_restore(const char *path, struct restore_announcement *out, char *message);
/* Undoes the announcement if the backup is refused.  An earlier restore's marker stays. */
void data_directory_withdraw_restore(const char *path, const struct restore_announcement *made);

/* Atomically creates the data directory `path` from `file`.  The log starts after the snapshot's
 * index, with its term.  `identity` is as for a new node; its incarnation is generated.  The state
 * moves to identity's cluster: the file's members no longer apply, and later opens take the cluster
 * id from the directory.  ERR_FOREIGN: `path` holds a node already.  After any other failure, and
 * after a crash, RESTORING_FILE remains. */
MUST_CHECK enum err data_directory_restore(const char *path, struct identity *identity,
                                           const struct snapshot_file *file,
                                           const struct adoption *adopt, char *message);

/* What data_directory_recover has found. */
struct recovery {
    struct identity identity; /* before the recovery, as far as it is known */
    raft_index applied;       /* of the state, like the next three; 0 with a `state_fault` */
    raft_term applied_term;
    uint64_t revision, keys;
    raft_index last; /* the last entry that is kept; at least `applied` */
    raft_term last_term;
    uint64_t lost;    /* entries after `last`, with a `log_fault`; 0: unknown */
    uint64_t last_ms; /* the time of the newest data; 0: unknown */
    /* Why a part is incomplete and will be set aside, such as "is missing"; "" if it is intact. */
    char log_fault[STORAGE_MESSAGE_MAX], state_fault[STORAGE_MESSAGE_MAX];
    bool diverged; /* the state is marked as different from other members' */
    bool done;     /* already recovered, and unchanged since */
};
struct recovery_request {
    const char *name;
    const char *raft_addr;             /* until the node starts, if the log has none */
    uint64_t min_revision;             /* of the COMMAND_JUMP */
    uint64_t from_cluster;             /* the only one that the node may leave; 0: any */
    const struct state_checks *checks; /* as for verifier_init */
    bool (*confirm)(void *arg, const struct recovery *found); /* false: change nothing; or NULL */
    void *arg;
};
/* Makes the node in `path` the only member of a new cluster, with its state and the entries that
 * continue it.  After a crash it can be repeated.  ERR_CORRUPT: neither part is usable. */
MUST_CHECK enum err data_directory_recover(const char *path, const struct recovery_request *request,
                                           struct recovery *out, char *message);

/* ---- the in-memory stores: --storage=memory, tests, the simulator */

/* A simulated disk; it outlives the stores opened on it. */
struct memory_disk;

struct memory_disk *memory_disk_new(const struct identity *identity);
void memory_disk_free(struct memory_disk *disk);

struct log_store *log_memory_open(struct memory_disk *disk, const struct storage_options *options);
struct state_store *state_memory_open(struct memory_disk *disk,
                                      const struct storage_options *options);
struct snapshot_store *snapshot_memory_open(struct memory_disk *disk,
                                            const struct storage_options *options);

#endif
