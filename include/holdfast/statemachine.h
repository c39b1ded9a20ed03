/* statemachine.h - applies committed log entries to the replicated state, and flushes that state.
 *
 * The state consists of the keys with their history, and of the leases, members, roles and tokens.
 * The headers statemachine_*.h have the functions that read these parts.  The rules below apply to
 * those headers too.  docs/internals/MVCC.md explains the design.
 *
 * The state machine is deterministic.  It reads no clock and uses no randomness, so the same
 * entries give the same state and the same results on every node.  Applied changes collect in
 * memory, in the write buffer.  A flush later writes them to the state store (an LMDB file), in one
 * transaction with the index of the last applied entry.
 *
 * A function whose running time grows with the data takes a budget of processor time in `*work`,
 * which must not be 0.  The function subtracts what it uses and returns when the budget is spent,
 * so the caller continues it in a later iteration of the event loop.  Each call makes some
 * progress, and no result depends on the size of the budgets.  Between calls, no pointer into the
 * store or the write buffer is kept.
 *
 * ERR_CORRUPT and ERR_IO mean that the store has failed.  Call all functions on the event loop's
 * thread only. */
#ifndef HOLDFAST_STATEMACHINE_H
#define HOLDFAST_STATEMACHINE_H

#include <holdfast/auth.h>
#include <holdfast/blob.h>
#include <holdfast/command.h>
#include <holdfast/command_lease.h>
#include <holdfast/command_program.h>
#include <holdfast/command_result.h>
#include <holdfast/configuration.h>
#include <holdfast/err.h>
#include <holdfast/kv.h>
#include <holdfast/limits.h>
#include <holdfast/log_record.h>
#include <holdfast/raft.h>
#include <holdfast/state_store.h>
#include <holdfast/when.h>

struct statemachine;

/* Processor time is budgeted in units of work.  One unit is about 50 ns, the time to count one key.
 * A measured wait for the disk costs WORK_PER_US units for each microsecond.  WORK_SLICE, about 1.6
 * ms, is a typical budget for one call. */
enum { WORK_SLICE = 32 * 1024, WORK_PER_US = 20 };
/* One unit of work that is spent on applying entries, or on deleting compacted versions, adds at
 * most about this many bytes to the write buffer. */
enum { WORK_BUFFER_BYTES = 32 };
enum { WORK_ROW_MIN = 8 }; /* Changing one row of a table costs at least this many units of work. */

/* All reads between these two calls share one read transaction of the state store, so LMDB need not
 * look up its tables again for each read.  Such pairs of calls may nest.  Do not call the store's
 * `drain` between them. */
void statemachine_begin_batch(struct statemachine *sm);
void statemachine_end_batch(struct statemachine *sm);

/* Creates a state machine on top of `store`, which must outlive it.  Loads the parts of the state
 * that are kept in memory: counters, members, roles, tokens, leases, and the stored results of
 * writes with an idempotency key.  Sets *out to NULL after an error. */
MUST_CHECK enum err statemachine_new(struct state_store *store, struct statemachine **out);
/* Frees the state machine, or does nothing if `sm` is NULL.  A flush that is in progress uses the
 * state machine's memory.  So first wait for that flush to complete, or close the store, which
 * completes it. */
void statemachine_free(struct statemachine *sm);

/* ---- applying log entries */

/* Applies as much of `entry` as the budget `*work` allows.  Call it again with the same entry until
 * it sets *done.  `entry` must directly follow the last applied entry, so RAFT_NOOP entries must be
 * applied too.  `result` and the data that it points to are valid until the next call.
 *
 * A COMMAND_ANNOUNCE gets the result ERR_BAD_REQUEST if a configuration is known and does not
 * include the sender.  It gets ERR_TOO_LARGE if MEMBERS_MAX other members have announced
 * themselves.
 *
 * The state may be flushed while an entry is partly applied, but reads do not see that part.  If a
 * loaded state contains part of an entry, this function first rolls that part back.
 *
 * Returns ERR_FOREIGN if this release does not know the entry's format (see record_unknown_part),
 * and then has not applied the entry.  After ERR_FOREIGN, ERR_CORRUPT or ERR_IO the node must stop,
 * and statemachine_seal returns no further batch. */
MUST_CHECK enum err statemachine_apply_part(struct statemachine *sm, const struct record *entry,
                                            uint64_t *work, struct command_result *result,
                                            bool *done);

/* These return the index and the term of the last entry that is completely applied. */
raft_index statemachine_applied(const struct statemachine *sm);
raft_term statemachine_applied_term(const struct statemachine *sm);
/* Returns true while the entry after statemachine_applied is partly applied. */
bool statemachine_is_applying(const struct statemachine *sm);
/* Returns the index of the last entry whose effect is visible to reads of keys.  This is normally
 * the applied index.  It is one higher while the next entry has nothing left to do but delete a
 * range of keys, or the keys of a lease: reads then leave out those keys, and need not wait. */
raft_index statemachine_readable(const struct statemachine *sm);
/* Returns the latest revision that reads can see, which is the revision at the index
 * statemachine_readable.  An empty store has revision 1. */
uint64_t statemachine_revision(const struct statemachine *sm);
/* Returns the revision at the applied index.  Watches (statemachine_changes) see changes up to this
 * revision, which may be one less than statemachine_revision. */
uint64_t statemachine_applied_revision(const struct statemachine *sm);
/* Returns the number of keys that exist at the applied index. */
uint64_t statemachine_keys(const struct statemachine *sm);
/* Returns how many results are stored for retries of writes with an idempotency key. */
uint64_t statemachine_idempotency_keys(const struct statemachine *sm);

/* Returns a checksum of the whole replicated state, which is equal on all nodes at the same applied
 * index.  Nodes compare it to detect diverged data (docs/internals/STORAGE.md, "The digest"). */
uint64_t statemachine_digest(const struct statemachine *sm);
/* Reads the whole state in one call, and checks its consistency.  Returns ERR_CORRUPT if the rows
 * do not add up to the digest, a key lacks its value, a change after the compaction revision is
 * missing, or a change does not link to the previous change of its key. */
MUST_CHECK enum err statemachine_verify(struct statemachine *sm);
/* Returns false if a row of TABLE_KEYS, TABLE_DELETED or TABLE_REVISIONS is malformed.  Returns
 * true for all other tables; statemachine_new checks the tables that it loads into memory. */
bool statemachine_row_decodes(enum state_table table, struct slice key, struct slice row);

/* The outcome of comparing this node's state digest (a checksum of its data) with those of the
 * other nodes.  The outcome is stored in the state, so snapshots and backups include it. */
enum state_divergence {
    DIVERGENCE_NONE,
    DIVERGENCE_UNDECIDED, /* The digests differ, and no digest has a majority. */
    /* A majority of the nodes agrees on a digest that differs from this node's. */
    DIVERGENCE_CONFIRMED,
};
enum state_divergence statemachine_divergence(const struct statemachine *sm);
/* Returns the log index at which the nodes' digests were found to differ. */
raft_index statemachine_divergence_index(const struct statemachine *sm);
/* Records the outcome of comparing the digests at `index`.  The next flush makes it durable. */
void statemachine_set_divergence(struct statemachine *sm, enum state_divergence divergence,
                                 raft_index index);

/* ---- accounting for disk space (src/statemachine/charges.c)
 *
 * The *charge* of a change is the most that it can add to the state's file, in bytes.  The leader
 * sets a limit on the total of all charges, so that no committed write can overfill a disk.  A put
 * that creates a key is also charged for the key's later delete. */

/* The limit on the bytes that writes may add to the state's file has this value until the cluster
 * applies its first COMMAND_LIMITS. */
#define CHARGE_LIMIT_UNSET UINT64_MAX

/* Totals of charges, in bytes.  A charge is the most that a change can add to the state's file. */
struct charges {
    uint64_t charged; /* The sum of the charges of all changes that were ever made. */
    /* The bytes that were charged in advance for deleting all keys that now exist. */
    uint64_t prepaid;
    /* The bytes to keep free so that deletes with an idempotency key can store their results even
     * in a full store.  This is not part of `charged`.  Instead, each member subtracts it from the
     * charge limit that it reports to the leader. */
    uint64_t result_reserve;
};
/* How much space the writes have used, and the limits at which further writes are refused. */
struct state_account {
    uint64_t charged;
    /* A write is refused if it would raise `charged`, the bytes accounted to all writes so far,
     * above this limit. */
    uint64_t charge_limit;
    /* A write is refused if it would raise `data_bytes`, the size of the current keys and values,
     * above `quota`.  A quota of 0 means no limit. */
    uint64_t data_bytes, quota;
    struct charges durable; /* The totals as they were at the last completed flush. */
};
struct state_account statemachine_account(const struct statemachine *sm);
/* Estimates how many bytes the data in `command` can add to the state's file.  Returns 0 if some
 * branch of the command only deletes, or if the command is a retry whose result is stored.  The
 * actual amount may be lower.  It may also be higher, as for a revert, whose data is not in the
 * command. */
uint64_t statemachine_expected_charge(const struct statemachine *sm, const struct command *command);

/* ---- flushing the write buffer
 *
 * New changes go to the *open* write buffer.  A flush *seals* that buffer, which makes it
 * read-only, and starts an empty open one.  The sealed buffer is freed when the store has written
 * its rows. */

/* The size of one write buffer, and estimates of what it costs to flush that buffer to LMDB. */
struct buffer_usage {
    uint64_t bytes;          /* The memory that the buffer uses. */
    uint64_t appended_bytes; /* The part of `bytes` that holds new rows of TABLE_REVISIONS. */
    /* The most that the buffer's rows can add to the state's file, in bytes (state_row_charge). */
    uint64_t charge;
    /* LMDB stores a long key in segments of KEY_SEGMENT_SIZE bytes.  This counts the segments of
     * all buffered keys, except those that are appended to the end of TABLE_REVISIONS. */
    uint64_t segments;
    /* How many pages a flush probably rewrites in all tables other than TABLE_REVISIONS. */
    uint64_t index_pages;
    /* How many pages of TABLE_REVISIONS a flush probably rewrites, mostly to delete compacted
     * versions. */
    uint64_t swept_pages;
    /* The approximate size of the compacted versions that a flush of this buffer deletes. */
    uint64_t freed_bytes;
};
/* Estimates the bytes of the existing pages that a flush of `buffer` rewrites.  The estimate is
 * capped at the size that the tables have in `store`. */
uint64_t buffer_rewritten_bytes(const struct buffer_usage *buffer, const struct state_stats *store);
void statemachine_buffer_usage(const struct statemachine *sm, struct buffer_usage *open,
                               struct buffer_usage *sealed);
/* Returns the memory that all changes use which are not yet flushed to the state store. */
size_t statemachine_unsaved_bytes(const struct statemachine *sm);
/* Returns the index of the last applied entry whose changes are durable in the state store. */
raft_index statemachine_durable(const struct statemachine *sm);
/* Returns true while a flush is in progress, from statemachine_seal until statemachine_flushed. */
bool statemachine_sealed(const struct statemachine *sm);
/* Returns true if the node should flush now, however small the write buffer is.  The reason is a
 * change that must soon be durable, such as enabling authentication, or that reads waste much time
 * on skipping buffered deletes. */
bool statemachine_urgent(const struct statemachine *sm);

/* Begins a flush.  Makes the open write buffer read-only, and returns its rows as a job for the
 * state store.  Returns NULL if nothing has changed since the previous flush.  The state machine
 * owns the job.  Sets *applied to the applied index that the job makes durable.  The previous flush
 * must have completed. */
struct state_job *statemachine_seal(struct statemachine *sm, raft_index *applied);
/* Completes a flush after the store has made `job` durable, and frees the flushed rows. */
void statemachine_flushed(struct statemachine *sm, struct state_job *job);

/* ---- reads keys, ranges, changes and histories from the state machine.
 *
 * Each read names a *view* (kv.h): a position in the history, which sees all changes before it.
 * kv_view_at(R) is the state at revision R.  The data in a view never changes, so a long read can
 * pause and continue while later entries are applied.
 *
 * A view must not be later than kv_view_at(statemachine_revision).  A view in the middle of a
 * partly applied revision is valid only if an operation of that revision has returned it
 * (kv_result.view).
 *
 * These functions return ERR_COMPACTED only once this node has begun to delete the versions that
 * the view needs (statemachine_horizon).  That moment differs between nodes.  So the caller must
 * itself refuse a new read of a revision before statemachine_compacted, which is equal on all
 * nodes. */

/* Asks the store to load, in the background, the pages with the keys that `entry` names.  Applying
 * the entry later then need not wait for the disk.  Stops when the budget `*work` is spent. */
void statemachine_prefetch(struct statemachine *sm, const struct record *entry, uint64_t *work);

/* Looks up `key` as of `view`, a position in the history.  Returns ERR_KEY_NOT_FOUND if the key
 * does not exist there.  out->key points to the caller's `key`.  out->value points into *buffer,
 * which the caller must release.  A value larger than `value_max` is left out, and *buffer is then
 * NULL. */
MUST_CHECK enum err statemachine_get(struct statemachine *sm, struct kv_position view,
                                     struct slice key, size_t value_max, struct kv_item *out,
                                     struct blob **buffer);
/* Returns the total processor time that reading rows has cost so far, in units of work (about 50 ns
 * each).  statemachine_get and statemachine_resolve cannot pause, and so take no budget.  To learn
 * the cost of such a call, compare this total before and after it. */
uint64_t statemachine_rows_work(const struct statemachine *sm);

/* What the `filter` callback of a list_query decides for one key. */
enum list_choice {
    LIST_ADD,
    LIST_SKIP,
    LIST_STOP, /* Leave out this key and end the list, without looking at any further key. */
};
struct version;
/* A list calls this filter for each key, before it reads the key's value.  *choice is LIST_ADD when
 * the filter is called.  If the filter returns an error, the list ends with that error. */
typedef enum err list_filter_fn(const void *arg, struct slice key, struct version *version,
                                enum list_choice *choice);

/* Selects the keys for statemachine_list.  No slice may be longer than KEY_SIZE_MAX bytes, except
 * that `end` may have one byte more. */
struct list_query {
    struct slice start; /* The range begins with this key.  If empty, it has no lower bound. */
    struct slice end;   /* The range ends just before this key.  If empty, it has no upper bound. */
    struct slice prefix; /* If not empty, only keys with this prefix are listed. */
    /* If not empty, the list continues after this key, which is the last one of the previous page.
     * A descending list continues with the keys below it. */
    struct slice after;
    /* If not empty, only keys that match this pattern are listed.  It must be valid (pattern.h). */
    struct slice match;
    /* If not empty, groups keys into folders, as in a directory listing.  With the prefix "a/" and
     * the delimiter "/", the keys "a/b/1" and "a/b/2" yield the single item "a/b/", whose revision
     * is 0.  If `after` lies in a folder, the list continues behind that whole folder. */
    struct slice delimiter;
    /* If not NULL, the list visits only the keys that these permissions allow to be read. */
    const struct auth_rights *reader;
    bool descending;
    bool keys_only; /* Return the items without their values, which then need not be read. */
    /* Only count the matching keys, and return no items.  `limit` and `bytes_max` do not apply. */
    bool count_only;
    /* List the keys that were put or deleted after the revision being read, instead of the keys
     * that existed at that revision.  This requires `keys_only`, and each item has only its `key`
     * set. */
    bool changed_only;
    /* List only the keys that hold or wait for a lock: those named NAME/LEASE whose lease still
     * exists (lock_key.h).  If this is set, `filter` is ignored. */
    bool locks_only;
    uint32_t limit; /* The most items to return, or 0 for no limit. */
    /* The most bytes of encoded items to return, or 0 for PAGE_BYTES_MAX.  The first item is
     * returned even if it is larger. */
    uint32_t bytes_max;
    /* If not 0, the list fails with ERR_TOO_LARGE instead of reading a value above this size. */
    uint64_t value_max;
    /* If not NULL, this function is called with `arg` for each key, and may skip the key. */
    list_filter_fn *filter;
    const void *arg;
};

/* Computes the range of keys that the query's `start`, `end` and `prefix` allow together.  *lower
 * is included and *upper is excluded, and an empty slice means no bound.  The bounds point into the
 * query's keys or into `buf`, which must have KEY_SIZE_MAX bytes. */
void list_query_range(const struct list_query *query, unsigned char *buf, struct slice *lower,
                      struct slice *upper);
/* Returns a query for the keys that `op` covers.  Its scope must be SCOPE_PREFIX or SCOPE_RANGE. */
struct list_query list_query_of(const struct kv_op *op);

/* One page of a list, and the progress of the calls that fill it.  Zero it before the first
 * call. */
struct list_result {
    struct kv_page items;
    uint64_t n; /* The number of items, or for a `count_only` query the number of keys. */
    /* How many keys a `changed_only` query has passed over because they did not change.  This
     * number differs between nodes, because they remove compacted deletes at different times. */
    uint64_t unchanged;
    /* True if the page is finished.  False if the work budget ran out first: then call
     * statemachine_list again with the same arguments. */
    bool complete;
    bool more; /* True if the page is complete and the range has further keys. */
    /* The key after which the list continues.  If `more` is set, this is the page's last key. */
    struct blob *last;
    /* Used only by statemachine_list.  After the list has skipped a folder or a range that the
     * client may not read, this is the key where the remaining range begins. */
    struct blob *bound;
};
/* Frees the memory that `result` holds, and zeroes it for reuse. */
void list_result_clear(struct list_result *result);

/* Lists or counts the keys that `query` selects, as of `view`, a position in the history.  Stops
 * when the time budget `*work` is spent, so call it again until result->complete is set. */
MUST_CHECK enum err statemachine_list(struct statemachine *sm, struct kv_position view,
                                      const struct list_query *query, struct list_result *result,
                                      uint64_t *work);

/* Selects the changes that statemachine_changes returns, which are the events of a watch. */
struct changes_query {
    /* Only changes of keys from `lower` up to, but not including, `upper` are returned.  An empty
     * slice means no bound. */
    struct slice lower, upper;
    /* Changes in this revision and later ones also carry the version that they replaced, unless
     * this node may already have deleted that version after a compaction.  If 0, no change carries
     * it. */
    uint64_t previous_from;
    bool keys_only;
    /* Once the output has this many bytes, the call stops at the end of the current revision. */
    size_t bytes_max;
    /* The call stops in the middle of a revision once it has examined this many bytes of it. */
    size_t revision_bytes_max;
    struct slice match; /* If not empty, only keys that match this pattern (pattern.h) count. */
    /* If not 0, the call stops at the end of a revision once it has spent this many units of its
     * time budget `*work`.  Passing a smaller `*work` would stop it too.  But `*work` cannot drop
     * below 0, so the caller would not learn how much the last revision really cost. */
    uint64_t work_max;
};
/* Appends to `out` the changes that `query` selects, oldest first, starting at the position *at.
 * Advances *at past all changes that it has examined, at most to the end of
 * statemachine_applied_revision.  The time budget `*work` is checked only between revisions.
 *
 * Returns ERR_COMPACTED if this node may have deleted the changes at *at, or if *at lies in a
 * revision that an import from etcd has copied without its history. */
MUST_CHECK enum err statemachine_changes(struct statemachine *sm, const struct changes_query *query,
                                         struct kv_position *at, struct kv_page *out,
                                         uint64_t *work);

/* Selects the changes that statemachine_history returns.  The history consists of the changes after
 * the compaction revision, and of the versions that were current at that revision. */
struct history_query {
    struct slice key;    /* The key whose history is wanted.  If it is empty, `prefix` applies. */
    struct slice prefix; /* If `key` is empty, the history covers all keys with this prefix. */
    /* Only changes before this position are returned, which lets a client ask for the next page.
     * If its revision is 0, the page begins with the newest change. */
    struct kv_position before;
    bool keys_only;
    /* The most changes to return, at least 1.  A page also ends at PAGE_BYTES_MAX bytes. */
    uint32_t limit;
    /* The history of a prefix has to scan the changes of all keys.  Its page ends after scanning
     * this many bytes, however few changes have matched. */
    uint64_t examined_max;
};

/* One page of a history, and the progress of the calls that fill it.  Zero it before the first
 * call. */
struct history_result {
    struct kv_page changes; /* The changes, newest first.  Read them with kv_page_next_change. */
    /* The wall-clock time of each of the `n` changes, or 0 where it is unknown. */
    uint64_t *times_ms;
    uint32_t n;
    /* True if the page is finished.  False if the work budget ran out first: then call
     * statemachine_history again with the same arguments. */
    bool complete;
    bool more; /* True if the page is complete and older changes may exist. */
    /* If `more` is set, pass this position as history_query.before to get the next page. */
    struct kv_position before;
    /* The history is complete from this revision on.  Older changes are lost to compaction. */
    struct moment oldest;
    uint64_t examined_bytes;
};
/* Frees the memory that `result` holds, and zeroes it for reuse. */
void history_result_clear(struct history_result *result);

/* Reads one page of the history of a key or a prefix, from statemachine_applied_revision or
 * query->before backward.  Call it again until result->complete is set.  A compaction between two
 * calls is not an error; it only shortens the history. */
MUST_CHECK enum err statemachine_history(struct statemachine *sm, const struct history_query *query,
                                         struct history_result *result, uint64_t *work);

/* The progress and the results of a transaction that only reads (command_is_readonly).  Such a
 * transaction does not go through the log.  It reads the revision that was the latest when it
 * began, and may even continue on a new state machine after a snapshot was installed. */
struct program_run;
struct program_run *program_run_new(void);
void program_run_free(struct program_run *run); /* Does nothing if `run` is NULL. */
/* Runs the read-only transaction `command` until the time budget `*work` is spent.  Call it again
 * with the same arguments until it sets *done.  `result` is what applying the command from the log
 * would give, and points into `run`.  Returns ERR_COMPACTED if this node has meanwhile begun to
 * delete versions that the transaction needs (see program_run_oldest). */
MUST_CHECK enum err statemachine_query(struct statemachine *sm, struct program_run *run,
                                       struct slice command, uint64_t *work,
                                       struct command_result *result, bool *done);
/* Returns the revision at which the transaction began, or 0 if it is not in progress. */
uint64_t program_run_revision(const struct program_run *run);
/* Returns the oldest revision that the transaction reads. */
uint64_t program_run_oldest(const struct program_run *run);
/* Returns the size of the results that the transaction has collected so far. */
size_t program_run_bytes(const struct program_run *run);

/* ---- the times of revisions (src/statemachine/mvcc/times.c)
 *
 * A revision has the time stamp of its log entry.  If the previous revision has a later time and is
 * not compacted, the revision gets that time instead, so times do not go backward. */

/* Returns the oldest revision that a new read can see, with its time. */
struct moment statemachine_oldest(const struct statemachine *sm);
/* Finds the revision that `when` refers to, and its time.  For a time, this is the last revision at
 * or before that time.  An age, such as 15m, counts back from `now_ms`.
 *
 * Returns ERR_COMPACTED, with the oldest readable revision in *out, if `when` is older than that
 * revision.  Returns ERR_OUT_OF_RANGE, with the latest revision in *out, for a future revision. */
MUST_CHECK enum err statemachine_resolve(struct statemachine *sm, struct when when, uint64_t now_ms,
                                         struct moment *out);

/* ---- drops the old history of the keys.
 *
 * This takes two steps.  First, a COMMAND_COMPACT in the log moves the *compaction revision* on all
 * nodes, after which no new read may ask for an earlier revision.  Later, each node at its own pace
 * deletes the versions that were replaced up to that revision.  This deletion is the *sweep*, and
 * the revision up to which it deletes is the *horizon*.  At all times
 *
 *     swept <= horizon <= compacted <= revision
 *
 * A read that began before a compaction can continue until the horizon passes its revision. */

/* Returns the compaction revision, which is the oldest revision that a new read or watch may ask
 * for.  Returns 0 if nothing has been compacted. */
uint64_t statemachine_compacted(const struct statemachine *sm);
/* Returns the oldest revision that a read already in progress can still use.  This node has
 * deleted, or is deleting, the versions that only older revisions need. */
uint64_t statemachine_horizon(const struct statemachine *sm);
/* Returns the approximate size of all changes after the compaction revision. */
uint64_t statemachine_history_bytes(const struct statemachine *sm);
/* Returns the approximate size of the changes that were compacted since this node last began to
 * delete compacted versions (statemachine_begin_sweep). */
uint64_t statemachine_unswept_bytes(const struct statemachine *sm);
/* Finds the latest revision at which a compaction would either keep at least `bytes` of changes, or
 * drop only revisions from before `time_ms`.  A `time_ms` of 0 disables the second rule.  Sets
 * *revision to statemachine_compacted if no later revision qualifies. */
MUST_CHECK enum err statemachine_find_compaction(struct statemachine *sm, uint64_t bytes,
                                                 uint64_t time_ms, uint64_t *revision);
/* Begins a sweep, which deletes the versions that no read of `revision` or later needs.  `revision`
 * is capped at the compaction revision.  The previous sweep must have finished. */
void statemachine_begin_sweep(struct statemachine *sm, uint64_t revision);
/* Returns true if a sweep (the deletion of compacted versions) has begun and not finished.  This
 * includes a sweep that a restart has interrupted. */
bool statemachine_is_sweeping(const struct statemachine *sm);
/* Continues to delete compacted versions, until none is left or the time budget `*work` is
 * spent. */
MUST_CHECK enum err statemachine_sweep(struct statemachine *sm, uint64_t *work);
/* Returns the revision up to which the compacted versions are completely deleted.  The deletes may
 * still be in the write buffer. */
uint64_t statemachine_swept(const struct statemachine *sm);
/* Like statemachine_swept, but counts only deletes that were flushed to the state store. */
uint64_t statemachine_durable_swept(const struct statemachine *sm);

/* Returns the time at which a client last reported a verified backup, or 0 if none ever did. */
uint64_t statemachine_last_backup_ms(const struct statemachine *sm);

/* Returns the cluster version at the applied index.  This version selects the rules by which the
 * next entry is applied, so that different releases get the same result. */
uint16_t statemachine_version(const struct statemachine *sm);

/* Returns the timeline, a number that identifies this cluster's sequence of revisions.  A cluster
 * that is rebuilt from an empty store issues the same revision numbers again, but has another
 * timeline, so clients can detect the rebuild.  Returns 0 until the first entry is applied. */
uint64_t statemachine_timeline(const struct statemachine *sm);

/* ---- starts a new cluster from an old state, for `holdfast restore` and `holdfast recover`.
 *
 * Clients may still hold revisions that the old cluster issued after the state was saved.  So the
 * new cluster's revision *jumps* above any revision that the old cluster can have reached, and all
 * history before the jump is compacted.  src/statemachine/revision_jump.c explains how the target
 * is chosen. */

/* The facts from which a restored or recovered cluster computes its new, much higher revision. */
struct jump {
    struct moment latest; /* The last revision of the old state, with its time. */
    uint64_t now_ms;
    /* The operator's --min-revision, below which the new revision must not lie; or 0. */
    uint64_t min_revision;
};
enum jump_fault { JUMP_SAFE, JUMP_CLOCK_BEHIND, JUMP_TOO_HIGH };
/* Returns the revision at which a restored or recovered cluster continues.  The revision is
 * normally derived from jump->now_ms.  If that time is implausible, *fault says why, and the result
 * is a fixed distance above the old revision instead. */
uint64_t jump_target(const struct jump *jump, enum jump_fault *fault);

/* The revision to which statemachine_restore rolls the state back, and the facts from which the
 * restored cluster later computes its new, higher revision. */
struct restore_point {
    uint64_t revision;
    struct moment latest; /* The state's last revision and its time, from before any rollback. */
    uint64_t min_revision;
};
/* Prepares a restored state while no node runs on it.  Rolls back all revisions after
 * point->revision, and marks the state so that the next applied entry raises the revision
 * (jump_target).  Call it again until it sets *done; the state may be flushed between calls.
 * Returns ERR_OUT_OF_RANGE if point->revision is compacted or does not exist yet. */
MUST_CHECK enum err statemachine_restore(struct statemachine *sm, const struct restore_point *point,
                                         uint64_t *work, bool *done);
/* Returns true if the state was restored and has applied no entry since.  Its revision has then not
 * been raised above those of the old cluster, so clients must not see the state yet. */
bool statemachine_awaits_jump(const struct statemachine *sm);

/* Bits for the security settings of the node that last flushed this state.  Backups include them,
 * so that a restored node can notice if it is started with weaker settings
 * (src/server/protections.c). They are not replicated, and not part of the digest. */
enum recorded_protection { PROTECTED_BY_AUTH = 1, PROTECTED_BY_PEER_TLS = 2 };
uint64_t statemachine_protections(const struct statemachine *sm);
/* Sets the bits of enum recorded_protection.  The next flush stores them, but this call alone does
 * not make a flush necessary. */
void statemachine_set_protections(struct statemachine *sm, uint64_t protections);

/* ---- what a node must know about an import from etcd (`holdfast etcd-import`).
 *
 * The import itself arrives as log entries, which src/statemachine/import_steps.c applies. */

/* Returns true while an import from etcd is in progress.  Until it finishes, clients must not see
 * keys or leases, and no lease may expire. */
bool statemachine_is_importing(const struct statemachine *sm);
/* Returns the oldest revision at which a new watch may begin.  This is normally the compaction
 * revision.  If an import from etcd has copied that revision, its deletes are unknown, so the
 * result is the next revision. */
uint64_t statemachine_oldest_changes(const struct statemachine *sm);

/* ---- looks up roles and tokens in the replicated state, and checks permissions.
 *
 * A token is an identity with a list of roles.  A user of etcd's API is stored as a token too.
 *
 * Tokens expire by the *state's clock*, which is the latest time stamp of all entries applied since
 * the first role or token was created.  So every node authorizes an entry in the same way, whatever
 * its own clock says.  src/statemachine/auth/auth_store.c has the implementation. */

/* Returns the replicated time by which tokens expire, in milliseconds since 1970.  Returns 0 if no
 * role or token was ever created. */
uint64_t statemachine_clock(const struct statemachine *sm);
/* Returns the time at which the next token expires, or 0 if no token will expire. */
uint64_t statemachine_next_expiry(const struct statemachine *sm);

/* Returns a counter that changes whenever a role or token changes or a token expires, so that
 * callers know when to check permissions again.  Its value differs between nodes. */
uint64_t statemachine_auth_version(const struct statemachine *sm);

/* An authenticated client's token, and the combined permissions of that token's roles. */
struct auth_identity {
    const struct auth_token *token;
    struct auth_rights rights;
};
/* Authenticates a CREDENTIAL_TOKEN or CREDENTIAL_CERTIFICATE.  Returns false if the token is
 * unknown or expired, or if the secret is wrong.  *out is valid until the next entry is applied. */
bool statemachine_identify(const struct statemachine *sm, const struct credential *credential,
                           struct auth_identity *out);
/* Returns the token with this id, or NULL.  The pointer is valid until the next entry is
 * applied. */
const struct auth_token *statemachine_token(const struct statemachine *sm, uint64_t id);

/* Returns true if at least one role or token exists. */
bool statemachine_has_identities(const struct statemachine *sm);
/* Returns true if a client has switched authentication on, as with `etcdctl auth enable`. */
bool statemachine_auth_enabled(const struct statemachine *sm);
/* Returns true if the token named in `command` exists, has not expired, and has had no change of
 * password since the command was accepted.  For a command that names no token, returns true if the
 * command needs none.  Does not check permissions. */
bool statemachine_admits(const struct statemachine *sm, const struct command *command);
/* Returns true if the command's token is valid (statemachine_admits), and its roles allow every
 * operation of the command.  Reads no keys. */
bool statemachine_permits(const struct statemachine *sm, const struct command *command);

/* A list of roles and tokens.  Each is encoded as the command that creates it, so decode them with
 * role_decode and token_decode (wire.h). */
struct auth_list {
    /* The caller sets this to list only the requester's own token, if any, and that token's
     * roles. */
    bool own;
    /* With `own`, the caller may name a token here to list instead of the requester's.  Only a node
     * (CREDENTIAL_NODE) may ask for this, never a client. */
    struct slice user;
    uint32_t n_roles, n_tokens;
    /* The roles are sorted by name, and the tokens by id. */
    struct blob *roles[ROLES_MAX], *tokens[TOKENS_MAX];
};
/* Fills `list` with roles and tokens.  `token` is the id of the requester's token, or 0, and
 * matters only if list->own is set.  The caller must release the list with auth_list_clear. */
void statemachine_list_auth(const struct statemachine *sm, uint64_t token, struct auth_list *list);
/* Releases the roles and tokens in `list`, but does not free `list` itself. */
void auth_list_clear(struct auth_list *list);

/* ---- looks up the leases in the replicated state.
 *
 * A lease has a time to live, and the keys that are bound to it are deleted when it ends.  The
 * state machine stores the leases and their keys (src/statemachine/lease/lease_store.c), but never
 * expires a lease by itself.  The leader does that by its own clock, with a log entry
 * (src/node/requests/leases.c).
 *
 * The leader keeps its deadline for each lease here too, because the leases are indexed here.
 * Deadlines are not replicated, and no command's result depends on them. */

/* Keepalives are not logged, so a new leader cannot know how much time a lease has left.  The field
 * `renewal` of a lease records what the log does know about its keepalives:
 *
 *   LEASE_NEW     The lease has had no keepalive since it was granted.
 *   a Raft term   The leader of that term may have answered keepalives, but no later leader has.
 *   LEASE_TIMED   The lease has had no keepalive since statemachine_lease_clock had the value
 *                 `silent_since_ms`.  A new leader subtracts that silence from the time to live. */
#define LEASE_TIMED 0
#define LEASE_NEW UINT64_MAX

struct lease {
    struct lease_info info;
    /* How many keys are bound to the lease, including the changes of a partly applied entry. */
    uint64_t n_keys;
    uint64_t renewal, silent_since_ms;
    /* The remaining fields are not replicated.  The node sets them while it is the leader. */
    /* When the leader next checks the lease for expiry.  Set it only with
     * statemachine_lease_due. */
    uint64_t due_ms;
    raft_term term;   /* The Raft term in which `due_ms` was set, or 0 if it is not set. */
    raft_term ending; /* The Raft term in which this node proposed to expire the lease, or 0. */
};
/* Returns the lease with this id, or NULL.  The pointer is valid until the next entry is
 * applied. */
struct lease *statemachine_lease(const struct statemachine *sm, uint64_t id);
/* Describes how a key that is bound to a lease expires. */
struct key_lease {
    uint64_t ttl_ms; /* The lease's full time to live, or 0 if the key has no lease. */
    bool single;     /* True if the lease was created for this key alone, by a put with a TTL. */
};
/* Describes the lease `id` of a key, where 0 means that the key has no lease.  An old version of a
 * key may name a lease that has since ended.  The time to live is then LEASE_TTL_UNKNOWN_MS. */
struct key_lease statemachine_key_lease(const struct statemachine *sm, uint64_t id);
/* Returns the number of leases, and sets *keys to the number of keys that are bound to them. */
uint64_t statemachine_count_leases(const struct statemachine *sm, uint64_t *keys);
/* Returns the lease with the smallest id above `id`, or NULL if there is none. */
struct lease *statemachine_next_lease(const struct statemachine *sm, uint64_t id);
/* Returns the lease clock: a replicated total of the milliseconds for which leaders have reported
 * being in office.  It tells a new leader how long a lease has certainly gone without a keepalive
 * (src/node/requests/leases.c). */
uint64_t statemachine_lease_clock(const struct statemachine *sm);
/* Returns the shortest time to live among the leases that have had no keepalive in `term`, or
 * UINT64_MAX if there is no such lease.  The leader derives from this how often it must log a
 * COMMAND_LEASE_TIME, which measures for how long those leases have been without a keepalive.
 *
 * Returns 0 if such a command is needed soon, because leases from earlier terms, or thousands of
 * new leases, are still waiting for that measurement to start. */
uint64_t statemachine_silent_ttl_ms(const struct statemachine *sm, raft_term term);
/* Returns the log index that identifies the current grant of `lease`.  A command that expires the
 * lease carries this index, and fails if the lease was granted again or touched in the meantime.
 * The result is never 0, because 0 in that command would disable the check. */
raft_index lease_grant_index(const struct lease *lease);
/* Returns the lease that the leader must check for expiry first, or NULL if there are no leases.
 * Leases whose deadline was set in an earlier term come first, and then the earliest `due_ms`. */
struct lease *statemachine_first_due(const struct statemachine *sm);
/* Sets the time at which the leader of `term` next checks `lease` for expiry. */
void statemachine_lease_due(struct statemachine *sm, struct lease *lease, raft_term term,
                            uint64_t due_ms);
/* Lists one page of the keys that are bound to lease `id`, starting after the key `after`, or at
 * the first key if `after` is empty.  Call it again until result->complete is set.  The items have
 * only their `key` set.  The list includes the changes of an entry that is only partly applied. */
MUST_CHECK enum err statemachine_lease_keys(struct statemachine *sm, uint64_t id,
                                            struct slice after, struct list_result *result,
                                            uint64_t *work);
/* Returns OK if `token` has `access` to every key of lease `id`, or if `token` is 0.  Otherwise
 * returns ERR_FORBIDDEN or an error of the store.  Subtracts its cost from the time budget `*work`,
 * but finishes even if the budget runs out. */
MUST_CHECK enum err statemachine_authorize_lease(struct statemachine *sm, uint64_t id,
                                                 uint64_t token, enum auth_access access,
                                                 uint64_t *work);

/* ---- the cluster's members, as of the applied index.
 *
 * Each RAFT_MEMBERS entry replaces the configuration, which says who the members are.  In addition,
 * each member *announces* its name and addresses with a COMMAND_ANNOUNCE.  Applying a configuration
 * that is not joint deletes the announcements of removed members, and records their ids.
 *
 * src/statemachine/configuration.c and members.c have the implementation. */

/* Copies the applied Raft configuration to *out, or returns false if none is known yet.  Sets
 * *index to the index of its log entry, or to 0 if it is the configuration from
 * statemachine_bootstrap. */
bool statemachine_configuration(const struct statemachine *sm, struct configuration *out,
                                raft_index *index);
/* Sets the configuration with which the cluster was first started.  It must be the same on every
 * node, including a node that joins later and replays the whole log.  It applies until a log entry
 * replaces it, and remains available for joining nodes (statemachine_first_configuration).  The
 * next flush stores it.  Call this only if no configuration is known yet. */
void statemachine_bootstrap(struct statemachine *sm, const struct configuration *configuration);
/* Encodes the configuration and the members' announced names and addresses as a `struct roster`
 * (wire.h), to be sent to a witness.  The caller must release the result.  Returns NULL before the
 * first configuration entry is applied, and while the configuration is joint. */
struct blob *statemachine_roster(const struct statemachine *sm);
/* A witness stores no data and applies no entries, so it learns the members from the list that
 * statemachine_roster has encoded on another node.  This function stores that list.  Returns false
 * if the list is invalid, or older than the stored configuration. */
bool statemachine_adopt_roster(struct statemachine *sm, struct slice roster);
/* Copies to *out the configuration with which the cluster was first started.  Returns false if this
 * state does not have it. */
bool statemachine_first_configuration(const struct statemachine *sm, struct configuration *out);
/* The state remembers the ids of this many of the most recently removed members. */
enum { REMOVED_MAX = 64 };
bool statemachine_was_removed(const struct statemachine *sm, raft_id id);
/* Returns true if the state has changes that are not durable in the store.  Always returns false
 * after applying has failed, because such a state must not be flushed. */
bool statemachine_unsaved(const struct statemachine *sm);

/* Returns the name and addresses that member `id` has announced, or NULL if it has announced none.
 * The pointer is valid until the next entry is applied. */
const struct member_info *statemachine_member(const struct statemachine *sm, raft_id id);
/* Copies the announced names and addresses of all members to `out`, which must have MEMBERS_MAX
 * elements, and returns their number.  The strings are valid until the next entry is applied. */
uint32_t statemachine_members(const struct statemachine *sm, struct member_info *out);

#endif
