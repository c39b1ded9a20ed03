/* statemachine.h - applies committed log entries to the replicated state, and flushes that state.
 *
 * The state consists of the keys with their history, and of the leases, members, roles and tokens.
 * The headers statemachine_*.h have the functions that read these parts.  The rules below apply to
 * those headers too.  docs/internals/MVCC.md explains the design.
 *
 * The state machine is deterministic.  It reads no clock and uses no randomness, so the same
 * entries give the same state and the same results on every node.  A flush writes the applied
 * changes to the state store, in one transaction with the index of the last applied entry.
 *
 * A function whose running time grows with the data takes a budget of processor time in `*work`,
 * which must not be 0.  The function subtracts what it uses and returns when the budget is spent,
 * so the caller continues it in a later iteration of the event loop.  Each call makes some
 * progress, and no result depends on the size of the budgets.  Between calls, no pointer into the
 * store or the write buffer is kept.
 *
 * ERR_CORRUPT and ERR_IO mean that the store has failed.  Call all functions on the event loop's
 * thread only. */
#ifndef STATEMACHINE_STATEMACHINE_H
#define STATEMACHINE_STATEMACHINE_H

#include <base/config/when.h>
#include <base/err.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <storage/state_store.h>
#include <wire/command/command_result.h>
#include <wire/log_record.h>

struct statemachine;

/* The time that a call may take is budgeted in units of work.  One unit is about 50 ns, the time
 * that it takes to count one key in a range.  Waiting for the disk costs WORK_PER_US units per
 * measured microsecond.  WORK_SLICE (about 1.6 ms) is a typical budget for one call into the state
 * machine. */
enum { WORK_SLICE = 32 * 1024, WORK_PER_US = 20 };
/* WORK_BUFFER_BYTES is a rough upper bound on how much the write buffer grows per unit of work.
 * The bound also holds while old history is being deleted, because deletes are buffered too. */
enum { WORK_BUFFER_BYTES = 32 };
/* Changing one table row costs at least this many units of work. */
enum { WORK_ROW_MIN = 8 };

/* Creates a state machine on top of `store`, which must outlive it.  Loads the parts of the state
 * that are kept in memory: counters, members, roles, tokens, leases, and the stored results of
 * writes with an idempotency key.  Sets *out to NULL after an error. */
MUST_CHECK enum err statemachine_new(struct state_store *store, struct statemachine **out);
/* Frees the state machine, or does nothing if `sm` is NULL.  A flush that is in progress uses the
 * state machine's memory.  So first wait for that flush to complete, or close the store, which
 * completes it. */
void statemachine_free(struct statemachine *sm);

/* ---- applying log entries */

/* Applies as much of `entry` as the budget in `*work` allows.  Call this function again with the
 * same entry until it sets *done.  `entry` must directly follow the last applied entry, so
 * RAFT_NOOP entries must be applied too.  `result` and the data that it points to are valid until
 * the next call.
 *
 * The state may be flushed while an entry is partly applied, but reads do not see the entry's
 * partial changes.  If the node restarts from such a flush, this function first rolls those changes
 * back.
 *
 * Returns ERR_FOREIGN, without applying the entry, if this release does not know the entry's format
 * (see record_unknown_part).  After ERR_FOREIGN, ERR_CORRUPT or ERR_IO the node must stop, and no
 * further flush can begin (statemachine_seal).
 *
 * A refused command still counts as applied.  Its error is in `result->err`. */
MUST_CHECK enum err statemachine_apply_part(struct statemachine *sm, const struct record *entry,
                                            uint64_t *work, struct command_result *result,
                                            bool *done);

/* These return the index and the term of the last entry that is completely applied. */
raft_index statemachine_applied(const struct statemachine *sm);
raft_term statemachine_applied_term(const struct statemachine *sm);
/* Returns true while the entry after statemachine_applied is partly applied. */
bool statemachine_is_applying(const struct statemachine *sm);
/* Returns the index of the last entry whose effect is visible to reads of keys.  This is normally
 * the applied index.
 *
 * The exception is an entry that deletes many keys (a key range, or a lease's keys), which takes
 * many steps to apply.  Once its outcome is decided and only the deletes remain, reads already
 * treat the keys as gone.  This function then returns the applied index + 1. */
raft_index statemachine_readable_index(const struct statemachine *sm);
/* Returns the latest revision that reads can see.  This is the revision at the log index that
 * statemachine_readable_index returns.  An empty store has revision 1. */
uint64_t statemachine_revision(const struct statemachine *sm);
/* Returns the revision of the last completely applied entry.  Watches (statemachine_changes) see
 * changes only up to this revision.  Reads may already see the next revision
 * (statemachine_revision), while its entry is still being applied. */
uint64_t statemachine_applied_revision(const struct statemachine *sm);
/* Returns statemachine_applied_revision together with the time of that revision. */
struct moment statemachine_applied_moment(const struct statemachine *sm);
/* Returns the number of keys that exist at the applied index. */
uint64_t statemachine_keys(const struct statemachine *sm);
/* Returns how many results are stored for retries of writes with an idempotency key. */
uint64_t statemachine_idempotency_keys(const struct statemachine *sm);
/* What decides whether a write repeats an earlier one.  `key` points into the command. */
struct write_name {
    uint64_t token, fingerprint;
    struct slice key;
    bool is_for_team; /* False for a write that only the same identity can repeat. */
};
struct command;
struct write_name statemachine_write_name(const struct command *command);
/* Returns true if the state holds a saved result for this write, provided that its client is
 * permitted to make it.  A result that has expired but is not yet removed counts too. */
bool statemachine_has_result(const struct statemachine *sm, struct write_name name);

/* Returns a checksum of the whole replicated state, which is equal on all nodes at the same applied
 * index.  Nodes compare it to detect diverged data (docs/internals/STORAGE.md, "The digest"). */
uint64_t statemachine_digest(const struct statemachine *sm);
/* Reads the whole state in one call, and checks its consistency.  Returns ERR_CORRUPT in these
 * cases:
 *   - The checksums of the rows do not add up to the state's digest.
 *   - A key lacks its value.
 *   - A quota's count differs from the keys under its prefix.
 *   - A change that is newer than the last compaction is missing.
 *   - A change does not link to the previous change of its key. */
MUST_CHECK enum err statemachine_verify(struct statemachine *sm);
/* Returns false if `table` is TABLE_KEYS, TABLE_DELETED or TABLE_REVISIONS, and the row is
 * malformed.  Returns true for any other table, without checking.  Tables that are kept in memory
 * are checked when statemachine_new loads them. */
bool statemachine_row_decodes(enum state_table table, struct slice key, struct slice row);

/* The outcome of comparing this node's state digest with those of the other nodes.  The outcome is
 * stored in the state, so snapshots and backups include it. */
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

/* ---- flushing the write buffer */

/* The size of one write buffer, and estimates of what it costs to flush that buffer to LMDB. */
struct buffer_usage {
    uint64_t bytes;          /* The memory that the buffer uses. */
    uint64_t appended_bytes; /* The part of `bytes` that holds new rows of TABLE_REVISIONS. */
    /* The most that the buffer's rows can add to the state's file, in bytes (state_row_charge). */
    uint64_t charge;
    /* The total number of fragments (KEY_FRAGMENT_SIZE) in the buffer's keys, except for rows that
     * are appended to TABLE_REVISIONS.  Writing one fragment changes a limited number of pages, so
     * this total bounds the pages that a flush rewrites. */
    uint64_t fragments;
    /* The estimated number of pages that flushing this buffer rewrites, in all tables except
     * TABLE_REVISIONS. */
    uint64_t index_pages;
    /* How many pages of TABLE_REVISIONS a flush probably rewrites, mostly to delete compacted
     * versions. */
    uint64_t swept_pages;
    /* About how many bytes a flush of this buffer frees by deleting compacted versions of keys. */
    uint64_t freed_bytes;
};
/* Estimates how many bytes of existing LMDB pages a flush of `buffer` will rewrite.  The estimate
 * never exceeds the size of the tables in `store`. */
uint64_t buffer_rewritten_bytes(const struct buffer_usage *buffer, const struct state_stats *store);
void statemachine_buffer_usage(const struct statemachine *sm, struct buffer_usage *open,
                               struct buffer_usage *sealed);
/* Returns the memory used by the changes that have not been flushed to the state store yet. */
size_t statemachine_unsaved_bytes(const struct statemachine *sm);
/* Returns the index of the last applied entry whose changes are durable in the state store. */
raft_index statemachine_durable_index(const struct statemachine *sm);
/* Returns true if the state has changes that are not durable in the store.  Once an entry has
 * failed to apply, always returns false, because the state must then not be flushed. */
bool statemachine_has_unflushed(const struct statemachine *sm);
/* Returns true while a flush is in progress, from statemachine_seal until statemachine_flushed. */
bool statemachine_is_flushing(const struct statemachine *sm);
/* Returns true if the node should flush now, however small the write buffer is.  There are two
 * possible reasons.  Either a change must become durable soon, such as enabling authentication, or
 * reads are wasting much time on skipping deleted keys in the buffer. */
bool statemachine_needs_flush_now(const struct statemachine *sm);

/* Begins a flush: seals the write buffer, and starts an empty one for later changes.  Returns a job
 * with the sealed changes, or NULL if there is nothing to flush.  No other flush may be in
 * progress.
 *
 * With a job, sets *applied to the index of the last applied entry.  The caller submits the job to
 * the state store once the log is durable up to that index, and later passes the job to
 * statemachine_flushed. */
struct state_job *statemachine_seal(struct statemachine *sm, raft_index *applied);
/* Completes a flush after the store has made `job` durable, and frees the flushed rows. */
void statemachine_flushed(struct statemachine *sm, struct state_job *job);

/* ---- facts that are stored with the state */

/* Returns the time at which a client last reported a verified backup, or 0 if none ever did. */
uint64_t statemachine_last_backup_ms(const struct statemachine *sm);

/* These bits record the security settings of the node that last flushed this state.  Backups
 * include the bits, so that a restored node can notice if it is started with weaker settings
 * (src/server/directory/protections.c).  The bits are not replicated, and are not part of the
 * state's digest. */
enum recorded_protection {
    PROTECTED_BY_AUTH = 1,
    PROTECTED_BY_PEER_TLS = 2,
    PROTECTED_BY_CLIENT_CERT = 4, /* Release 0.2.0 ignores this bit. */
};
uint64_t statemachine_protections(const struct statemachine *sm);
/* Sets the recorded security settings, as bits of enum recorded_protection.  The bits are saved
 * whenever the state is next flushed to disk.  This call does not cause a flush. */
void statemachine_set_protections(struct statemachine *sm, uint64_t protections);

#endif
