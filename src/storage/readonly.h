/* readonly.h - reads a data directory for `holdfast inspect` and `doctor`, whether or not its node
 * is running.
 *
 * These functions neither lock the directory nor change its data.  LMDB only registers the reader
 * in lock.mdb, as it does for its own tools.  A scan reports each damaged record and continues.
 * Use each handle on one thread only. */
#ifndef STORAGE_READONLY_H
#define STORAGE_READONLY_H

#include <base/err.h>
#include <base/error_text.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <storage/snapshot/verify.h>
#include <storage/state_store.h>
#include <wire/log_record.h>

enum readonly_env { READONLY_LOG, READONLY_STATE };

struct readonly;

/* Opens `<path>/log` or `<path>/state`.  Returns ERR_NOT_FOUND if it does not exist, ERR_FOREIGN if
 * it is not Holdfast's or has another format, or ERR_CORRUPT or ERR_IO.  `why` has the
 * details. */
MUST_CHECK enum err readonly_open(const char *path, enum readonly_env which, struct readonly **out,
                                  struct error_text *why);
/* Ends any open read, and frees `readonly`, which may be NULL. */
void readonly_close(struct readonly *readonly);

/* Begins a read transaction, which sees one consistent state until readonly_end.  While the
 * transaction is open, a node running on the same directory cannot reuse freed pages.  So keep each
 * transaction short, and split a long scan into several. */
MUST_CHECK enum err readonly_begin(struct readonly *readonly);
void readonly_end(struct readonly *readonly);

/* The type of a scan's callback.  Like every callback in this header, it returns false to stop the
 * scan, and the slices passed to it stay valid until readonly_end. */
typedef bool readonly_row_fn(void *arg, struct slice key, struct slice text);
/* Calls `fn` for each row of the `meta` table, in key order. */
MUST_CHECK enum err readonly_rows(struct readonly *readonly, readonly_row_fn *fn, void *arg);
/* Verifies all rows of the `meta` table.  Returns ERR_CORRUPT, with details in `why`, if a row
 * is damaged or missing. */
MUST_CHECK enum err readonly_verify_meta(struct readonly *readonly, struct error_text *why);
/* Copies the text of the `meta` row `key` to `out`.  Returns false if the row is absent, or does
 * not fit into `size` bytes with its NUL. */
bool readonly_row(struct readonly *readonly, const char *key, char *out, size_t size);
/* Reads the `meta` row `key` as a decimal number.  Returns false if it is absent or not a
 * number. */
bool readonly_number(struct readonly *readonly, const char *key, uint64_t *out);

struct readonly_entry {
    raft_index index;
    /* The entry as it is stored.  These bytes are valid only during the callback. */
    struct slice bytes;
    enum err err; /* ERR_CORRUPT if the entry does not match its checksum, and otherwise OK. */
    struct record record; /* The decoded entry, which is valid only if `err` is OK. */
};
typedef bool readonly_entry_fn(void *arg, const struct readonly_entry *entry);
/* Calls `fn` for each log entry from index `first` on, in order.  Missing entries do not stop the
 * scan.  Like readonly_bounds, it includes entries that a power loss has left only in the log's
 * slots, and returns ERR_CORRUPT if damage may hide such entries.
 *
 * One LMDB row holds several entries.  If a row is malformed, `fn` gets one call for the whole row,
 * with ERR_CORRUPT and the index of the row's last entry. */
MUST_CHECK enum err readonly_entries(struct readonly *readonly, raft_index first,
                                     readonly_entry_fn *fn, void *arg);
/* Finds the indexes of the first and the last log entry.  Both are 0 if the log is empty.  Returns
 * ERR_CORRUPT if entries are missing in between. */
MUST_CHECK enum err readonly_bounds(struct readonly *readonly, raft_index *first, raft_index *last);

/* Returns true if one of those two functions has returned ERR_CORRUPT because of the slots. */
bool readonly_has_unusable_slots(const struct readonly *readonly);
#define UNUSABLE_SLOTS "has damaged slots, and may have lost its last commits"

struct readonly_item {
    enum state_table table;
    struct slice key;
    /* The row's value without its checksum.  For a damaged row, these are all the stored bytes. */
    struct slice content;
    enum err err; /* ERR_CORRUPT if the row does not match its checksum, and otherwise OK. */
};
typedef bool readonly_item_fn(void *arg, const struct readonly_item *item);
/* Calls `fn` for each row of a table of the state, from the key `first` on.  If `exclusive` is
 * true, it leaves out `first` itself. */
MUST_CHECK enum err readonly_items(struct readonly *readonly, enum state_table table,
                                   struct slice first, bool exclusive, readonly_item_fn *fn,
                                   void *arg);
/* Returns the state as a store that a state machine can read but not write.  Call this again after
 * each readonly_begin, to bind the store to the new read; the returned pointer stays the same.
 * Sets *transaction to LMDB's transaction id, which changes whenever the contents do. */
struct state_store *readonly_store(struct readonly *readonly, uint64_t *transaction);
/* Checks the structure of every page of the log.  The function uses its own read transaction, so do
 * not call it between readonly_begin and readonly_end. */
MUST_CHECK enum err readonly_check_pages(struct readonly *readonly);
/* Runs `verifier` on the whole state.  This function opens its own read transaction, so do not
 * call it between readonly_begin and readonly_end. */
MUST_CHECK enum err readonly_verify(struct readonly *readonly, struct verifier *verifier);

struct readonly_stats {
    uint64_t map_bytes, file_bytes, used_bytes, page_bytes;
    uint64_t transaction; /* The id of LMDB's last committed transaction. */
    /* The number of LMDB rows in each database.  For the state's file, the array is indexed by enum
     * state_table.  For the log's file, element 0 is the database `meta` and element 1 is the
     * database `log`.
     *
     * There may be more keys than rows: keys that are too long for LMDB share one row if their
     * first 448 bytes (KEY_FRAGMENT_SIZE) are equal. */
    uint64_t entries[STATE_TABLES];
};
MUST_CHECK enum err readonly_stats(struct readonly *readonly, struct readonly_stats *out);

struct readonly_reader {
    /* The id of the reading process in LMDB's reader table.  Normally LMDB uses the pid.  A
     * Holdfast process uses a random number instead, because pids are not unique across
     * containers. */
    long id;
    /* The pid of the reading process, or 0 if it is dead or runs in another pid namespace. */
    long pid;
    bool alive;
    bool reads; /* False if the reader holds a slot in the table, but has no open transaction. */
    uint64_t transaction;
};
/* readonly_readers calls this function for each slot of LMDB's reader table that belongs to another
 * process. */
typedef void readonly_reader_fn(void *arg, const struct readonly_reader *reader);
void readonly_readers(struct readonly *readonly, readonly_reader_fn *fn, void *arg);

#endif
