/* memory_disk.h - the simulated disk that the in-memory log, state and snapshot stores share.  It
 * holds the data that survives a restart. */
#ifndef STORAGE_MEMORY_MEMORY_DISK_H
#define STORAGE_MEMORY_MEMORY_DISK_H

#include <base/blob.h>
#include <base/err.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <storage/directory_identity.h>
#include <storage/meta_table.h>
#include <storage/snapshot/verify.h>
#include <storage/state_store.h>
#include <storage/storage.h>
#include <wire/row_stream.h>
#include <wire/snapshot_info.h>

#include <bsd/sys/tree.h>

/* The log's entries in a ring buffer.  The entry with index i is in slots[i & (capacity - 1)]. */
struct memory_log {
    struct blob **slots;
    size_t capacity; /* The length of `slots`, which is 0 or a power of two. */
    raft_index base; /* The index of the last entry that was compacted away, or 0. */
    raft_term base_term;
    /* The indexes of the stored entries.  An empty log has first == base + 1 and last == base. */
    raft_index first, last;
    size_t bytes;
};

struct memory_row {
    RB_ENTRY(memory_row) node;
    struct slice key; /* The key's bytes follow this struct in the same allocation. */
    /* The size of `stored`, which holds the value and then its checksum, as in LMDB. */
    size_t stored_size;
    unsigned char *stored;
};

RB_HEAD(memory_table, memory_row);

struct memory_incoming {
    bool begun, verified;
    struct snapshot_info info;
    unsigned char *bytes; /* A buffer of info.size bytes for the whole snapshot. */
    /* How many bytes have been received, and how many of them would survive a crash. */
    size_t size, synced;
};

struct memory_file {
    uint64_t allocated_bytes;
    /* The page size that the store reports.  The node uses it to compute how much space to
     * reserve. */
    uint32_t page_bytes;
};

struct log_memory;
struct state_memory;
struct snapshot_memory;

struct memory_disk {
    struct identity identity;
    /* A test sets this flag to keep submitted jobs queued.  The test then runs them one at a time,
     * with log_memory_write_one and the like. */
    bool held;
    bool full; /* A test sets this flag to make snapshots find no disk space. */
    /* True if a test has marked the state as damaged.  Its tables are then empty until a snapshot
     * is installed. */
    bool damaged;

    uint64_t free_bytes; /* The free space of the disk, or UINT64_MAX if it has no size limit. */
    struct memory_file log_file, state_file;

    struct memory_log log;
    raft_term term;
    raft_id vote;
    struct meta_put *meta;
    uint32_t n_meta;

    struct memory_table tables[STATE_TABLES];
    size_t state_bytes;
    struct memory_incoming incoming;

    /* The stores that are open on this disk.  Each pointer is NULL while its store is closed. */
    struct log_memory *log_store;
    struct state_memory *state_store;
    struct snapshot_memory *snapshot_store;
};

/* tests/storage/memory_faults.c controls the stores through these functions:
 *     *_write_one   carries out the oldest queued job, and returns false if there is none
 *     *_unwritten   returns the number of queued jobs
 *     *_crash       frees the store, after writing the first `kept` of its queued jobs */
bool log_memory_write_one(struct log_memory *store);
size_t log_memory_unwritten(const struct log_memory *store);
void log_memory_crash(struct log_memory *store, size_t kept);
bool state_memory_write_one(struct state_memory *store);
size_t state_memory_unwritten(const struct state_memory *store);
void state_memory_crash(struct state_memory *store, size_t kept);

bool snapshot_memory_write_one(struct snapshot_memory *store);
size_t snapshot_memory_unwritten(const struct snapshot_memory *store);
void snapshot_memory_crash(struct snapshot_memory *store);
/* Returns the bytes of the newest outgoing snapshot, or an empty slice if there is none. */
struct slice snapshot_memory_newest(struct snapshot_memory *store);

/* Returns a temporary state store for reading the disk's tables.  Release it with free(), not with
 * `close`. */
struct state_store *state_memory_view(struct memory_disk *disk);
/* Runs the verifier on the disk's state.  Returns ERR_CORRUPT if the state is damaged. */
MUST_CHECK enum err memory_verify_state(struct memory_disk *disk);
/* Writes the state's `meta` rows `format`, `incarnation` and `cluster`, which tie the state to this
 * disk's log. */
void memory_adopt_state(struct memory_disk *disk);
/* Verifies the incoming snapshot.  If `take` is not NULL, it is called for each row, with `disk` as
 * its argument. */
MUST_CHECK enum err memory_read_incoming(struct memory_disk *disk,
                                         const struct state_checks *checks, stream_row_fn *take);
void memory_incoming_drop(struct memory_disk *disk);

struct store_space memory_space(const struct memory_disk *disk, const struct memory_file *file,
                                uint64_t map_bytes);
void memory_allocate(struct memory_disk *disk, struct memory_file *file, uint64_t bytes,
                     const struct storage_options *options);

/* The functions below read and change the stored data directly, without a job. */
void memory_log_erase_from(struct memory_log *log, raft_index first);
void memory_log_move_base(struct memory_log *log, raft_index base, raft_term base_term);
void memory_log_append(struct memory_log *log, raft_index index, struct slice record);
/* Returns the entry with this index, without adding a reference, or NULL if the log does not have
 * it. */
struct blob *memory_log_at(const struct memory_log *log, raft_index index);

void memory_meta_put(struct memory_disk *disk, const struct meta_put *row);
const struct meta_put *memory_meta_get(const struct memory_disk *disk, const char *key);

void memory_table_set(struct memory_disk *disk, enum state_table table, struct slice key,
                      struct slice content);
void memory_table_delete(struct memory_disk *disk, enum state_table table, struct slice key);
void memory_tables_free(struct memory_table tables[STATE_TABLES]);
/* Returns the first row whose key is >= `key`, or NULL if there is none. */
struct memory_row *memory_table_seek(struct memory_table *table, struct slice key);
struct memory_row *memory_table_first(struct memory_table *table);
struct memory_row *memory_table_last(struct memory_table *table);
struct memory_row *memory_table_next(struct memory_row *row);
struct memory_row *memory_table_prev(struct memory_row *row);

#endif
