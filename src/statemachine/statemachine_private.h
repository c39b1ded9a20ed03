/* statemachine_private.h - the fields of the state machine, which all files of this folder share.
 *
 *   statemachine.c    loads the state, and flushes it
 *   apply.c           decodes each log entry, and passes it to one of the modules below
 *   txn/              runs transactions ("programs" in wire.h)
 *   charges.c         refuses writes that exceed the disk space or the quota
 *   mvcc/             stores the keys and their history, and has the write buffer for all tables
 *   key_reads.c       offers the reads of mvcc/ to the rest of the node
 *
 * The remaining modules (lease/, auth/, idempotency.c, members.c, configuration.c, revision_jump.c
 * and import_steps.c) each keep their state both in memory and as rows in a table. */
#ifndef STATEMACHINE_STATEMACHINE_PRIVATE_H
#define STATEMACHINE_STATEMACHINE_PRIVATE_H

#include "mvcc/mvcc.h"
#include "mvcc/rows.h"

#include <holdfast/auth.h>
#include <holdfast/blob.h>
#include <holdfast/checksum.h>
#include <holdfast/command.h>
#include <holdfast/command_idempotency.h>
#include <holdfast/command_import.h>
#include <holdfast/command_lease.h>
#include <holdfast/command_program.h>
#include <holdfast/command_result.h>
#include <holdfast/configuration.h>
#include <holdfast/err.h>
#include <holdfast/limits.h>
#include <holdfast/log_record.h>
#include <holdfast/raft.h>
#include <holdfast/state_store.h>
#include <holdfast/statemachine.h>

#include <endian.h>

/* The most bytes that the gets and lists of an ordinary log entry may return.  Beyond that, a get
 * returns only the revision at which the requesting node reads the value itself.  If the request
 * does not allow that, the leader must propose the entry again, marked as EXPENSIVE_RESULTS. */
enum { INLINE_BYTES_MAX = 64 * 1024 };

/* An encoded command result has one header, and one more for each operation.  No header exceeds
 * this size. */
enum { RESULT_HEAD_BYTES = 64 };

/* The cost, in units of processor time (WORK.md in docs/internals), of changing one lease, token or
 * stored result.  It covers two searches: for the row, and for its copy in memory. */
enum { WORK_RECORD = 2 * WORK_LOOKUP };

struct member {
    raft_id id;
    struct blob *announcement;
    struct member_info info; /* The decoded `announcement`, into which its strings point. */
};

/* The progress of an import from etcd (import_steps.c). */
struct import_state {
    /* Identifies the run of `holdfast etcd-import` that is in progress, or is 0. */
    uint64_t session;
    /* The cluster id of the etcd cluster that is being copied. */
    uint64_t source;
    /* The sum of import_digest over all keys.  The import tool compares it with etcd's keys. */
    uint64_t digest;
    /* The last revision that was copied from etcd without its history of changes. */
    uint64_t loaded_revision;
    /* Each copied change needs a unique number within its revision (kv_position.sub).  This counts
     * the numbers that all imports so far have used. */
    uint64_t subs_used;
    bool is_exact; /* True if the keys equal those that etcd had at the state's current revision. */
};

struct statemachine {
    /* The first group of fields is replicated: equal on all nodes at the same applied index. */
    raft_index applied;
    raft_term applied_term;
    struct mvcc mvcc;
    uint32_t n_members;
    struct member members[MEMBERS_MAX]; /* Sorted by id. */
    struct identities *identities;
    struct leases *leases;
    struct saved_results *saved_results;
    bool configured;
    raft_index configuration_index;
    struct configuration configuration;
    /* The checksum of the stored `configuration`, for the state's digest.  It is 0 until a log
     * entry has set the configuration. */
    uint64_t configuration_checksum;
    bool first_known;
    struct configuration first;
    uint64_t timeline;
    uint32_t n_removed;
    raft_id removed[REMOVED_MAX]; /* The ids of removed members, in order of removal. */
    bool awaits_jump;
    /* While `awaits_jump` is set after a restore, this is the least revision at which the cluster
     * may continue (--min-revision), or 0. */
    uint64_t jump_min_revision;
    uint64_t last_backup_ms;
    /* The node's security settings as bits of enum recorded_protection: the current ones, and those
     * that were last written to the store. */
    uint64_t protections, stored_protections;
    struct import_state import;
    uint64_t charge_limit, quota;
    /* The result of meta_digest_of after the last completely applied entry. */
    uint64_t meta_digest;

    /* The next group of fields is local to this node, so no command's result may depend on it. */
    bool is_flushing;          /* True while the store writes the sealed write buffer. */
    raft_index sealed_applied; /* The applied index that the flush in progress makes durable. */
    raft_index durable;
    /* The revision up to which compacted versions are deleted (mvcc.swept), as recorded by the
     * flush in progress and by the last completed flush. */
    uint64_t sealed_swept, durable_swept;
    /* The disk space accounted to writes, as recorded by the flush in progress and by the last
     * completed flush. */
    struct charges sealed_charges, durable_charges;
    struct state_job job;
    enum state_divergence divergence;
    /* The log index at which the nodes' digests were found to differ. */
    raft_index divergence_index;
    bool divergence_unsaved;
    /* True after applying has failed, perhaps in the middle of an entry.  The state in memory may
     * then be inconsistent, so it is never flushed again. */
    bool failed;
    bool urgent; /* True if the write buffer has a change that should be flushed without delay. */

    /* The last group of fields belongs to the log entry that is being applied. */
    raft_term term;
    struct program_run *run;
    /* These four fields keep the values that mvcc.keys, mvcc.tables.sum, mvcc.charged and
     * mvcc.data_bytes had before the entry began. */
    uint64_t applied_keys, applied_sum;
    uint64_t applied_charged, applied_data_bytes;
    /* If the entry was refused for lack of space, the least number of bytes that it needs. */
    uint64_t needed_bytes;
    /* The command's idempotency key, which points into the entry. */
    struct idempotency idempotency;
    uint64_t idempotency_owner;
    /* If the entry is a retry, this reference keeps alive the stored result that `results` points
     * into.  Otherwise it is NULL. */
    struct blob *replayed;
    struct kv_op ops[PROGRAM_OPS_MAX];
    /* Holds the result of a retry, and of any command other than a transaction.  A transaction
     * keeps its results in `run`. */
    struct kv_result results[PROGRAM_OPS_MAX];
};

static inline bool is_store_error(enum err err)
{
    return err == ERR_CORRUPT || err == ERR_IO;
}

/* Returns a checksum of the replicated fields that are not rows of a replicated table.  It becomes
 * part of the digest, by which nodes compare their states.  Add any new replicated field here. */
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
    return checksum(0, slice_of(values, sizeof values));
}

/* ---- refuses writes that would exceed the charge limit or the quota.
 *
 * The *charge* of a change is the most that it can add to the state's file, and the leader limits
 * the total of all charges.  The quota limits the size of the current keys and values.
 *
 * Each check returns OK or ERR_NO_SPACE.  It returns ERR_KEYS_FULL instead if the write itself
 * fits, but the result that would be stored for its idempotency key does not. */

/* Checks that there is space for a command before it starts.  For a transaction, this covers only
 * the stored result, because charges_check is called for each of its puts. */
enum err charges_begin(struct statemachine *sm, const struct command *command);
/* Checks that puts which add `growth` stay within the quota and the limit on disk space. */
enum err charges_check(struct statemachine *sm, struct growth growth);
/* Like charges_check, for the key with which a worker claims a job in a queue (KV_POP).  A claim
 * may exceed the limits a little, so that a queue in a full store can still be emptied. */
enum err charges_check_claim(struct statemachine *sm, struct growth growth);
/* If the current entry has an idempotency key, checks that there is space to store a result with
 * `ops` operations and `value_bytes` of returned data. */
enum err charges_check_result(struct statemachine *sm, uint32_t ops, size_t value_bytes);
/* Must be called after each command.  Accounts for the disk space of its rows other than keys, such
 * as leases and roles.  If the command has changed nothing and there is no space to store its
 * result for retries, this function replaces the result by ERR_KEYS_FULL. */
void charges_end(struct statemachine *sm, const struct command *command, bool changed_keys,
                 struct command_result *result);
struct charges charges_now(const struct statemachine *sm);

/* ---- stores the name and addresses that each member has announced. */

MUST_CHECK enum err members_load(struct statemachine *sm);
void members_fini(struct statemachine *sm);
/* Stores `command`, an encoded COMMAND_ANNOUNCE whose decoded content is `member`.  Returns
 * ERR_TOO_LARGE if MEMBERS_MAX other members are stored already. */
enum err members_announce(struct statemachine *sm, const struct member_info *member,
                          struct slice command);
void members_forget(struct statemachine *sm, raft_id id);

/* ---- applies commands about roles and tokens, and checks the permissions of other commands. */

MUST_CHECK enum err auth_store_load(struct statemachine *sm);
void auth_store_fini(struct statemachine *sm);
/* Applies a command that changes roles or tokens.  Also accepts COMMAND_TIME, which does nothing
 * here. */
void auth_store_apply(struct statemachine *sm, const struct record *entry,
                      const struct command *command, uint64_t *work, struct command_result *result);
/* Checks that the token named in `command` may run the command.  Returns ERR_UNAUTHENTICATED if the
 * token does not exist, or has expired by `time_ms` or by the state's clock.  Returns ERR_FORBIDDEN
 * if a permission is missing, and for a transaction sets *failed_op to the operation's index.
 *
 * Ending a lease also needs write access to the lease's keys, which leases_authorize checks
 * later. */
enum err auth_store_authorize(const struct statemachine *sm, uint64_t time_ms,
                              const struct command *command, uint32_t *failed_op);
/* Sets *out to the permissions of `token`, which are valid until the next entry is applied.  An
 * unknown token has no permissions. */
void auth_store_rights(const struct statemachine *sm, uint64_t token, struct auth_rights *out);
/* Must be called after each applied entry.  Advances the replicated clock by which tokens expire to
 * the entry's time stamp. */
void auth_store_applied(struct statemachine *sm, const struct record *entry);
/* Puts the replicated clock by which tokens expire into the write buffer.  Must be called before
 * each flush. */
void auth_store_save_clock(struct statemachine *sm);

/* ---- changes the leases, and the bindings of keys to leases, while entries are applied. */

MUST_CHECK enum err leases_load(struct statemachine *sm);
void leases_fini(struct statemachine *sm);
void leases_grant(struct statemachine *sm, const struct command *command,
                  struct command_result *result);
/* Applies a COMMAND_RENEW_LEASE, which records that the current leader may answer keepalives for
 * this lease.  Returns ERR_NO_LEASE if the lease does not exist. */
enum err leases_renew(struct statemachine *sm, uint64_t id);
/* Applies a COMMAND_LEASE_TIME.  Adds the leader's elapsed time to statemachine_lease_clock, and
 * starts measuring the time without a keepalive for leases that have had none in this term. */
void leases_advance_clock(struct statemachine *sm, const struct command *command, uint64_t *work);
/* Treats all leases as renewed in the current term, so that each gets its full time to live
 * again. */
void leases_forget_silence(struct statemachine *sm);
/* Restarts the lease of each key that a KV_TOUCH in `command` names.  This cannot be rolled back,
 * so call it only after the whole transaction has succeeded. */
void leases_touch(struct statemachine *sm, const struct command *command,
                  const struct command_result *result);
/* Checks whether a COMMAND_END_LEASE may proceed.  Returns ERR_NO_LEASE if the lease does not
 * exist, or was granted again since the command was made.  Returns ERR_CONDITION_FAILED if the
 * command ends only an unused lease, and the lease has keys. */
enum err leases_check_end(const struct statemachine *sm, const struct command *command);
/* Returns true if `key` has the form NAME/LEASE of a lock's key (lock_key.h), and that lease
 * exists. */
bool leases_is_lock_key(const struct statemachine *sm, struct slice key);
/* Removes a lease, whose keys must be gone already.  Does nothing if the lease does not exist. */
void leases_drop(struct statemachine *sm, uint64_t id);

/* Prepares the lease op->lease before a put binds a key to it.  `as` is the id of the requester's
 * token, or 0 to check no permissions.
 *
 * If `op` has a time to live, creates the lease for this key alone.  That fails with
 * ERR_BAD_REQUEST if the id is in use, and with ERR_TOO_LARGE if there are too many leases.
 *
 * Otherwise returns ERR_NO_LEASE unless the lease exists and accepts further keys.  The requester
 * must be allowed to write all keys of the lease, which leases_authorize checks. */
enum err leases_prepare(struct statemachine *sm, const struct kv_op *op, uint64_t as,
                        uint64_t *work, int64_t *read_left);
/* Returns ERR_FORBIDDEN unless `token` is 0 or has `access` to every key of lease `id`.  Subtracts
 * the cost of the check from the time budget `*work`, and from `*read_left`, the amount that the
 * transaction may still read.  Returns ERR_TOO_LARGE if `*read_left` becomes negative. */
MUST_CHECK enum err leases_authorize(struct statemachine *sm, uint64_t id, uint64_t token,
                                     enum auth_access access, uint64_t *work, int64_t *read_left);
/* Unbinds `key` from the lease `from`, and binds it to the lease `to`.  An id of 0 means no
 * lease. */
void leases_move(struct statemachine *sm, struct slice key, uint64_t from, uint64_t to);
/* A callback for mvcc_undo, with the state machine as its `arg`.  It binds a key to its previous
 * lease again when a change is rolled back. */
lease_undo_fn leases_undo_move;
/* Like leases_undo_move, for a restore that rolls back committed revisions.  If the key's previous
 * lease has ended in the meantime, this callback creates the lease again. */
lease_undo_fn leases_undo_past_move;
/* Like leases_move, for a key that is imported from etcd.  If the lease `to` is unknown, creates a
 * placeholder, which lasts as long as it has keys.  Does not check LEASES_MAX. */
void leases_move_imported(struct statemachine *sm, struct slice key, uint64_t from, uint64_t to);
/* Creates a lease that is imported from etcd, or turns its placeholder into an ordinary lease.  The
 * lease gets its full time to live.  Does not check LEASES_MAX. */
void leases_set_imported(struct statemachine *sm, const struct lease_info *info);
/* Turns all leases back into placeholders, which last only as long as they have keys.  An import
 * does this before it copies etcd's current leases. */
void leases_reset_imported(struct statemachine *sm);
/* Lists a page of at most `bytes_max` bytes of the keys that are bound to lease `id`.  Starts after
 * result->last if that is set, and otherwise after the key `after`.  Call it again until
 * result->complete is set. */
MUST_CHECK enum err leases_list_keys(struct statemachine *sm, uint64_t id, struct slice after,
                                     size_t bytes_max, struct list_result *result, uint64_t *work);
/* Must be called after each applied entry.  Removes the leases that were created for a single key
 * with a time to live, and whose key has been deleted or has left the lease. */
void leases_applied(struct statemachine *sm, uint64_t *work);

/* ---- stores the result of each write that has an idempotency key, so that a retry gets the same
 * result and is not applied twice. */

MUST_CHECK enum err idempotency_load(struct statemachine *sm);
void idempotency_fini(struct statemachine *sm);
/* Must be called before a command that has or acknowledges an idempotency key is applied.  Returns
 * true if the command must not run.  `result` then has the stored result of the first attempt, or
 * an error. */
bool idempotency_find(struct statemachine *sm, const struct record *entry,
                      const struct command *command, struct command_result *result);
bool idempotency_has_result(const struct statemachine *sm, const struct command *command);
/* Returns the total size of the rows, with their keys, that hold the results stored for retries. */
uint64_t idempotency_stored_bytes(const struct statemachine *sm);
/* Returns true if a command that ends with `err` has its result stored for retries.  Returns false
 * for refusals such as ERR_NO_SPACE, after which a retry must be able to run the command. */
bool idempotency_stores(enum err err);
/* Must be called after each applied entry.  Stores the result if the command has an idempotency
 * key. Drops the stored results that the command acknowledges, and some that have expired. */
void idempotency_applied(struct statemachine *sm, const struct record *entry,
                         const struct command_result *result, uint64_t *work);
/* Drops the stored results of all writes after `revision`, because a restore has rolled them
 * back. */
void idempotency_drop_after(struct statemachine *sm, uint64_t revision);

/* ---- raises the revision of a restored or recovered cluster above all revisions that the old
 * cluster can have issued. */

MUST_CHECK enum err jump_load(struct statemachine *sm);
/* Raises the revision to the one that jump_target computes for `time_ms`, and compacts all earlier
 * history.  No revision may be partly applied. */
void jump_apply(struct statemachine *sm, uint64_t min_revision, uint64_t time_ms);

/* ---- applies the log entries by which `holdfast etcd-import` copies an etcd cluster. */

MUST_CHECK enum err import_load(struct statemachine *sm);
/* Applies one COMMAND_IMPORT.  Returns an error only if the store fails.  If the command is
 * refused, the reason is in result->err. */
MUST_CHECK enum err import_apply(struct statemachine *sm, const struct import_step *step,
                                 uint64_t time_ms, uint64_t *work, struct command_result *result);

/* ---- keeps the Raft configuration as of the applied index. */

MUST_CHECK enum err configuration_load(struct statemachine *sm);
/* Applies the RAFT_MEMBERS entry at `index`.  Returns ERR_FOREIGN, and changes nothing, if this
 * release cannot decode the payload. */
enum err configuration_apply(struct statemachine *sm, raft_index index, struct slice payload);
/* Changes the Raft address of member `id`.  Returns ERR_BAD_REQUEST if the configuration has no
 * such member.  Does nothing if no configuration is known yet. */
enum err configuration_move(struct statemachine *sm, raft_id id, struct slice raft_addr);

#endif
