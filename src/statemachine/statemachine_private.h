/* statemachine_private.h - the fields of the state machine, which all files of this folder share.
 *
 *   statemachine.c    loads the state, and flushes it
 *   apply.c           decodes each log entry, and passes it to one of the modules below
 *   txn/              runs transactions ("programs" in command_program.h)
 *   charges.c         refuses writes that exceed the disk space
 *   quotas.c          refuses writes that exceed a quota
 *   mvcc/             stores the keys and their history, and has the write buffer for all tables
 *   key_reads.c       offers the reads of mvcc/ to the rest of the node
 *
 * The remaining modules (lease/, auth/, idempotency.c, members.c, configuration.c, revision_jump.c
 * and import_steps.c) each keep their state both in memory and as rows in a table. */
#ifndef STATEMACHINE_STATEMACHINE_PRIVATE_H
#define STATEMACHINE_STATEMACHINE_PRIVATE_H

#include <base/blob.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <statemachine/mvcc/mvcc.h>
#include <statemachine/mvcc/read_costs.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_charges.h>
#include <statemachine/statemachine_members.h>
#include <statemachine/statemachine_reads.h>
#include <storage/state_store.h>
#include <wire/checksum.h>
#include <wire/command/command.h>
#include <wire/command/command_idempotency.h>
#include <wire/command/command_program.h>
#include <wire/command/command_result.h>
#include <wire/configuration.h>
#include <wire/log_record.h>

#include <endian.h>

/* The most bytes that the gets and lists in an ordinary (NOT_EXPENSIVE) transaction may return in
 * total.  What happens to a read that would exceed this limit depends on its `deferrable` flag,
 * which the etcd API sets on its gets:
 *   - With the flag, the get returns a position in the history (struct kv_position) instead of the
 *     value.  The node that received the client's request then reads the key at that position.
 *   - Without the flag, the transaction changes nothing.  The leader retries it in a new log entry,
 *     with a higher limit (enum write_cost). */
enum { INLINE_BYTES_MAX = 64 * 1024 };

/* Returns the size limit for the data that the gets and lists of one log entry return, given how
 * expensive the entry is declared to be.  A result of 0 means no limit. */
static inline size_t returned_bytes_max(enum write_cost cost)
{
    if (cost == NOT_EXPENSIVE)
        return INLINE_BYTES_MAX;
    return cost == MODERATELY_EXPENSIVE ? MODERATE_RESULT_BYTES : 0;
}

static inline bool exceeds_result_limit(enum write_cost cost, size_t bytes)
{
    return returned_bytes_max(cost) > 0 && bytes > returned_bytes_max(cost);
}

/* An encoded command result has one header for the command, and one header for each operation.  No
 * header is larger than this. */
enum { RESULT_HEAD_BYTES = 64 };

/* The estimated processor time, in units of work, to change one record: a lease, a token, or a
 * result that is saved for retries.  Such a record is kept both in a table and in memory, so a
 * change takes two lookups. */
enum { WORK_RECORD = 2 * WORK_LOOKUP };

struct member {
    raft_id id;
    struct blob *announcement;
    /* The decoded form of `announcement`.  Its strings point into `announcement`. */
    struct member_info info;
};

/* The progress of an import from etcd (import_steps.c). */
struct import_state {
    /* Identifies the run of `holdfast etcd-import` that is in progress, or is 0. */
    uint64_t session;
    /* The cluster id of the etcd cluster that is being copied. */
    uint64_t source;
    /* A checksum of all keys and their values.  To verify the import, the import tool computes the
     * same checksum from etcd. */
    uint64_t digest;
    /* The etcd revision at which the import made its latest bulk copy of the keys.  Watches must
     * not report this revision's changes: they come from the copying, and differ from etcd's own
     * changes in that revision. */
    uint64_t loaded_revision;
    /* How many sub-revisions (kv_position.sub) the import has handed out, over all revisions.  An
     * imported key keeps its revision from etcd, and needs a number that is unique within that
     * revision.  The next one is IMPORT_SUB_FIRST + `subs_used`, far above those of ordinary
     * changes. */
    uint64_t subs_used;
    /* True if the imported keys exactly match those that etcd had at this state's current
     * revision. */
    bool is_exact;
};

struct statemachine {
    /* ---- replicated fields, which are equal on all nodes at the same applied index */

    raft_index applied;
    raft_term applied_term;
    struct mvcc mvcc;
    uint32_t n_members;
    struct member members[MEMBERS_MAX]; /* The members are sorted by id. */
    struct identities *identities;
    struct leases *leases;
    struct saved_results *saved_results;
    bool configured;
    raft_index configuration_index;
    struct configuration configuration;
    /* The checksum of the stored `configuration`.  It is part of the digest.  It is 0 until a log
     * entry has set the configuration. */
    uint64_t configuration_checksum;
    bool has_first;
    struct configuration first; /* The cluster's first configuration.  Valid if `has_first`. */
    uint64_t timeline;
    uint32_t n_removed;
    struct removed_member {
        raft_id id;
        enum removal cause;
    } removed[REMOVED_MAX]; /* In order of removal. */
    bool awaits_jump;
    /* A cluster that is restored from a backup first raises its revision above every revision of
     * the old cluster.  While that jump is pending (`awaits_jump`), this field holds the operator's
     * lower bound for the new revision (--min-revision), or 0 if there is none. */
    uint64_t jump_min_revision;
    uint64_t applied_time_ms; /* See statemachine_applied_time_ms. */
    uint64_t last_backup_ms;
    struct import_state import;
    uint64_t charge_limit, quota;
    /* If `quota` was set below the size of the data, and the data has been above it ever since, the
     * lowest size in that time.  Otherwise 0. */
    uint64_t quota_lowest;
    /* A checksum of `quota` and other values that must be equal on all nodes (see meta_digest_of),
     * as of the last completely applied entry. */
    uint64_t meta_digest;

    /* ---- fields that are local to this node, so no command's result may depend on them */

    bool is_flushing;          /* True while the store writes a batch of changes to the disk. */
    raft_index sealed_applied; /* The applied index that the flush in progress makes durable. */
    raft_index durable;
    /* Saved values of `mvcc.swept`, the revision up to which compacted versions have been deleted.
     * The flush in progress is writing `sealed_swept`, and the last completed flush wrote
     * `durable_swept`. */
    uint64_t sealed_swept, durable_swept;
    /* Saved results of charges_now(), which reports the used and reserved disk space.
     * `sealed_charges` dates from the start of the flush in progress, and `durable_charges` from
     * the start of the last completed flush. */
    struct charges sealed_charges, durable_charges;
    struct state_job job;
    /* This node's security settings: a bit mask of PROTECTED_BY_AUTH and PROTECTED_BY_PEER_TLS. */
    uint64_t protections;
    uint64_t
        stored_protections; /* The value of `protections` that was last written to the store. */
    enum state_divergence divergence;
    /* The log index at which the nodes' states were found to differ.  Meaningless while
     * `divergence` is DIVERGENCE_NONE. */
    raft_index divergence_index;
    bool divergence_unsaved;
    /* True after applying has failed, perhaps in the middle of an entry.  The state in memory may
     * then be inconsistent, so it is never flushed again. */
    bool failed;
    /* The first read error of a function that cannot return it, such as leases_move, or OK.  It is
     * never cleared. */
    enum err lease_error;
    bool urgent; /* True if the write buffer has a change that should be flushed without delay. */

    /* ---- fields for the log entry that is being applied */

    raft_term term;
    /* The lease clock at this entry.  It is the same on all nodes. */
    uint64_t entry_clock_ms;
    /* The part of `entry_clock_ms` that has passed in elections (statemachine_election_ms). */
    uint64_t entry_election_ms;
    struct program_state *program;
    /* The key count (mvcc.keys) and the checksum of the rows (mvcc.tables.sum) before the entry
     * began.  While the entry is half applied, the hash that nodes compare is computed from these
     * saved values instead of the current ones. */
    uint64_t applied_keys, applied_sum;
    /* The values of mvcc.charged (worst-case disk usage) and mvcc.data_bytes (size of the keys and
     * values) before the entry began.  Subtracting them from the current values gives the entry's
     * own usage so far. */
    uint64_t applied_charged, applied_data_bytes;
    /* A lower bound on the space that the entry needs in the state file.  0 unless the entry was
     * refused for lack of disk space. */
    uint64_t needed_bytes;
    /* A copy of the command's idempotency fields.  The slices in it point into the log entry. */
    struct idempotency idempotency;
    /* The command's token, and the team with which it shares its result, or 0. */
    uint64_t idempotency_owner, idempotency_team;
    uint64_t replayed_owner; /* The token whose stored result a retry gets. */
    /* A reference that keeps a stored result alive while the slices in the field `results` (below)
     * point into it.  NULL unless the current entry is a retry of an already applied command, which
     * is answered with the stored result of the first attempt. */
    struct blob *replayed;
    struct kv_op ops[PROGRAM_OPS_MAX];
    /* Scratch space for the per-operation results of commands other than transactions, and for
     * decoding the stored result that answers a retry.  A running transaction keeps its results in
     * the field `program` instead. */
    struct kv_result results[PROGRAM_OPS_MAX];
};

static inline bool is_store_error(enum err err)
{
    return err == ERR_CORRUPT || err == ERR_IO;
}

/* Ends the store's read transaction (tables_end_read), and returns `err`. */
static inline enum err end_read(struct statemachine *sm, enum err err)
{
    tables_end_read(&sm->mvcc.tables);
    return err;
}

/* Returns a checksum of the replicated state that is kept in fields of `sm` instead of in tables.
 * The checksum becomes part of the digest.  Add any new replicated field here. */
static inline uint64_t meta_digest_of(const struct statemachine *sm)
{
    const struct mvcc *mvcc = &sm->mvcc;
    const struct import_state *import = &sm->import;
    uint64_t values[] = {
        mvcc->data_bytes,   mvcc->charged,
        mvcc->prepaid,      mvcc->offset,
        mvcc->puts_sum,     mvcc->compacted_offset,
        mvcc->revision_ms,  mvcc->compacted_ms,
        sm->charge_limit,   sm->quota,
        sm->last_backup_ms, sm->configuration_checksum,
        import->session,    import->source,
        import->digest,     import->loaded_revision,
        import->subs_used,  import->is_exact,
        sm->timeline,
    };
    for (size_t i = 0; i < sizeof values / sizeof values[0]; i++)
        values[i] = htole64(values[i]);
    /* The terms that are added are 0 in cluster version 2. */
    return checksum(mvcc->steps.checksum, slice_of(values, sizeof values)) + mvcc->quotas.sum +
           sm->quota_lowest;
}

#endif
