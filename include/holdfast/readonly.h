/* readonly.h - read-only inspection of a data directory, whether or not its node is running.
 *
 * Does not lock the directory or change data; LMDB registers the reader in lock.mdb, as for its own
 * tools.  Damaged records are reported, and the walk continues.  Single-threaded. */
#ifndef HOLDFAST_READONLY_H
#define HOLDFAST_READONLY_H

#include <holdfast/blob.h>
#include <holdfast/err.h>
#include <holdfast/raft.h>
#include <holdfast/storage.h>
#include <holdfast/verify.h>
#include <holdfast/wire.h>

/* ---- the directory */

struct directory_scan {
    bool exists, lock, log, state;      /* the last two: with a data file in it */
    bool creating, old_state, incoming; /* temporary files and directories */
    bool restoring;                     /* RESTORING_FILE */
    bool entries_set_aside;             /* see struct set_aside */
    char other[256];                    /* one unexpected file name, or "" */
    bool running;                       /* a process holds the lock */
    long holder;                        /* its pid; 0: it runs in another pid namespace */
    bool incoming_known;                /* the incoming snapshot's info could be read */
    bool incoming_verified;
    struct snapshot_info incoming_info;
    uint64_t disk_free_bytes, disk_bytes; /* of the file system; disk_bytes 0: it has no size */
    bool disk_is_quota;                   /* the sizes above are those of a quota */
};

/* ERR_NOT_FOUND (there is no such directory), ERR_IO, with details in `message`. */
MUST_CHECK enum err directory_scan(const char *path, struct directory_scan *out, char *message);

/* ---- an LMDB environment */

enum readonly_env { READONLY_LOG, READONLY_STATE };

struct readonly;

/* ERR_FOREIGN, with advice: the library, or the file, is of an LMDB version that this program does
 * not know.  Comes before any check for damage.  A file that cannot be opened passes;
 * a failed read is ERR_IO. */
MUST_CHECK enum err lmdb_version_check_file(const char *file, char *message);
MUST_CHECK enum err lmdb_version_check_directory(const char *path, char *message);

/* Opens `<path>/log` or `<path>/state`.  ERR_NOT_FOUND: it does not exist; ERR_FOREIGN: not ours,
 * or of another format; ERR_CORRUPT, ERR_IO; each with details in `message`
 * (STORAGE_MESSAGE_MAX). */
MUST_CHECK enum err readonly_open(const char *path, enum readonly_env which, struct readonly **out,
                                  char *message);
void readonly_close(struct readonly *readonly); /* NULL is fine */

/* A read sees one consistent state from begin to end, and pins its pages.  On a running node, keep
 * reads short and resume in a new one. */
MUST_CHECK enum err readonly_begin(struct readonly *readonly);
void readonly_end(struct readonly *readonly);

/* Each callback returns false to stop.  Its arguments are valid until readonly_end. */
typedef bool readonly_row_fn(void *arg, struct slice key, struct slice text);
/* The rows of `meta`, in the order of their keys. */
MUST_CHECK enum err readonly_rows(struct readonly *readonly, readonly_row_fn *fn, void *arg);
/* The same without LMDB, for a file that may be damaged: the sound rows that can be reached.  They
 * live only during the call. */
void directory_scan_rows(const char *path, enum readonly_env which, readonly_row_fn *fn, void *arg);
/* ERR_FOREIGN, with advice in `message`: a sound row of the log or the state names a format or a
 * cluster version that this program does not support.  Reads as directory_scan_rows does. */
MUST_CHECK enum err directory_scan_versions(const char *path, char *message);
/* ERR_CORRUPT, with details in `message`: such a row is damaged or missing. */
MUST_CHECK enum err readonly_verify_meta(struct readonly *readonly, char *message);
/* One such row; false if absent, or not text shorter than `size` bytes. */
bool readonly_row(struct readonly *readonly, const char *key, char *out, size_t size);
bool readonly_number(struct readonly *readonly, const char *key, uint64_t *out); /* decimal */

struct readonly_entry {
    raft_index index;
    struct slice bytes;   /* as stored; valid only during the callback */
    enum err err;         /* OK, or ERR_CORRUPT: it does not match its checksum */
    struct record record; /* if OK */
};
typedef bool readonly_entry_fn(void *arg, const struct readonly_entry *entry);
/* Visits the log entries from `first` on, in order, continuing past gaps.  A malformed row
 * is reported once, as damage to its last entry. */
MUST_CHECK enum err readonly_entries(struct readonly *readonly, raft_index first,
                                     readonly_entry_fn *fn, void *arg);
/* 0 and 0: there are none.  ERR_CORRUPT: some are missing in between. */
MUST_CHECK enum err readonly_bounds(struct readonly *readonly, raft_index *first, raft_index *last);

struct readonly_item {
    enum state_table table;
    struct slice key;
    struct slice content; /* the stored bytes; a matching checksum is removed */
    enum err err;         /* OK, ERR_CORRUPT */
};
typedef bool readonly_item_fn(void *arg, const struct readonly_item *item);
/* Visits the state's items, starting at `first` (after it, if `exclusive`). */
MUST_CHECK enum err readonly_items(struct readonly *readonly, enum state_table table,
                                   struct slice first, bool exclusive, readonly_item_fn *fn,
                                   void *arg);
/* The state as a store for a state machine that only reads.  Call it after each readonly_begin; it
 * is the same store every time, and has the same contents if *transaction is the same. */
struct state_store *readonly_store(struct readonly *readonly, uint64_t *transaction);
/* Checks the structure of all pages of the log, in a separate read transaction. */
MUST_CHECK enum err readonly_check_pages(struct readonly *readonly);
/* Runs the verifier on the state, in one read of its own. */
MUST_CHECK enum err readonly_verify(struct readonly *readonly, struct verifier *verifier);

struct readonly_stats {
    uint64_t map_bytes, file_bytes, used_bytes, page_bytes;
    uint64_t transaction; /* the last one */
    /* LMDB's rows: of the state, by table; of the log: [0] meta, [1] log.  Long keys that share
     * their first 448 bytes count as one. */
    uint64_t entries[STATE_TABLES];
};
MUST_CHECK enum err readonly_stats(struct readonly *readonly, struct readonly_stats *out);

struct readonly_reader {
    long id;  /* of its process in LMDB's table */
    long pid; /* 0: it is dead, or runs in another pid namespace */
    bool alive;
    bool reads; /* false: it holds a slot but is idle */
    uint64_t transaction;
};
/* Called for each reader in another process. */
typedef void readonly_reader_fn(void *arg, const struct readonly_reader *reader);
void readonly_readers(struct readonly *readonly, readonly_reader_fn *fn, void *arg);

#endif
