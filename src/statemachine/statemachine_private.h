/* statemachine_private.h - what the files of src/statemachine share.
 *
 *   apply.c        entries to commands, commands to the modules below
 *   txn/           runs programs
 *   charges.c      enforces the charge limit and the quota
 *   lease/, auth/, idempotency.c, members.c, configuration.c, revision_jump.c, import_steps.c
 *                  each keeps its state in memory, and as rows in a table of its own
 *   mvcc/          keys and their history; the write buffer under all tables */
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

/* What the gets and lists of an ordinary entry may return.  Further gets are deferred, or else the
 * entry needs EXPENSIVE_RESULTS. */
enum { INLINE_BYTES_MAX = 64 * 1024 };

/* The largest size of a stored result's header, and of each operation's header in that result. */
enum { RESULT_HEAD_BYTES = 64 };

/* To change a lease, a token or a stored result: both its row and its copy in memory. */
enum { WORK_RECORD = 2 * WORK_LOOKUP };

struct member {
    raft_id id;
    struct blob *announcement;
    struct member_info info; /* slices of the announcement */
};

struct import_state {
    uint64_t session; /* 0: no import is under way */
    uint64_t source;
    uint64_t digest;          /* sum of import_digest over the keys */
    uint64_t loaded_revision; /* the last revision with incomplete history */
    uint64_t subs_used;       /* by all imports so far */
    bool is_exact;            /* the keys are those of the source at this revision */
};

struct statemachine {
    /* replicated: equal on all nodes at the same applied index */
    raft_index applied;
    raft_term applied_term;
    struct mvcc mvcc;
    uint32_t n_members;
    struct member members[MEMBERS_MAX]; /* by id */
    struct identities *identities;
    struct leases *leases;
    struct saved_results *saved_results;
    bool configured;
    raft_index configuration_index;
    struct configuration configuration;
    uint64_t configuration_checksum; /* of its row; 0 until an entry has set it */
    bool first_known;
    struct configuration first;
    uint64_t timeline;
    uint32_t n_removed;
    raft_id removed[REMOVED_MAX]; /* the latest last */
    bool awaits_jump;
    uint64_t jump_min_revision; /* for that jump */
    uint64_t last_backup_ms;
    uint64_t protections, stored_protections; /* see statemachine_protections */
    struct import_state import;
    uint64_t charge_limit, quota;
    uint64_t meta_digest; /* meta_digest_of the state at the applied index */

    /* local to this node: no result may depend on it */
    bool is_flushing;          /* the sealed buffer's batch is in flight */
    raft_index sealed_applied; /* that it carries */
    raft_index durable;
    uint64_t sealed_swept, durable_swept;           /* mvcc.swept in that batch, and in the store */
    struct charges sealed_charges, durable_charges; /* the same */
    struct state_job job;
    enum state_divergence divergence;
    raft_index divergence_index; /* at which it arose */
    bool divergence_unsaved;
    bool failed; /* the store failed, perhaps mid-entry: no more batches are sealed */
    bool urgent; /* the open buffer is to be flushed immediately */

    /* the entry that is being applied */
    raft_term term;
    struct program_run *run;
    uint64_t applied_keys, applied_sum; /* as they were before it, like the next two */
    uint64_t applied_charged, applied_data_bytes;
    uint64_t needed_bytes;          /* see struct command_result */
    struct idempotency idempotency; /* borrowed from the entry */
    uint64_t idempotency_owner;
    struct blob *replayed; /* the saved result that `results` points into; or NULL */
    struct kv_op ops[PROGRAM_OPS_MAX];
    struct kv_result results[PROGRAM_OPS_MAX]; /* of a command that is not a program */
};

static inline bool is_store_error(enum err err)
{
    return err == ERR_CORRUPT || err == ERR_IO;
}

/* What the replicated values outside the tables add to the digest.  A new one belongs here. */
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

/* ---- charges.c.  Each check returns OK or ERR_NO_SPACE; or ERR_KEYS_FULL, if what does not fit
 * is the result that would be stored for an idempotency key. */

enum err charges_begin(struct statemachine *sm, const struct command *command);
enum err charges_check(struct statemachine *sm, struct growth growth); /* before a program puts */
/* Before a pop creates a claim.  A claim may exceed the quota and the charge limit a little. */
enum err charges_check_claim(struct statemachine *sm, struct growth growth);
/* For the entry's result, if it has an idempotency key. */
enum err charges_check_result(struct statemachine *sm, uint32_t ops, size_t value_bytes);
/* Charges the rows that are not keys.  May still refuse a command that has changed nothing. */
void charges_end(struct statemachine *sm, const struct command *command, bool changed_keys,
                 struct command_result *result);
struct charges charges_now(const struct statemachine *sm);

/* ---- members.c */

MUST_CHECK enum err members_load(struct statemachine *sm);
void members_fini(struct statemachine *sm);
/* ERR_TOO_LARGE: MEMBERS_MAX others are known already. */
enum err members_announce(struct statemachine *sm, const struct member_info *member,
                          struct slice command);
void members_forget(struct statemachine *sm, raft_id id);

/* ---- auth/auth_store.c */

MUST_CHECK enum err auth_store_load(struct statemachine *sm);
void auth_store_fini(struct statemachine *sm);
/* A command about roles or tokens, or COMMAND_TIME. */
void auth_store_apply(struct statemachine *sm, const struct record *entry,
                      const struct command *command, uint64_t *work, struct command_result *result);
/* Checks the command against the identity's permissions at this time.  ERR_UNAUTHENTICATED: the
 * identity no longer exists; else ERR_FORBIDDEN.  Ending a lease needs access to its keys. */
enum err auth_store_authorize(const struct statemachine *sm, uint64_t time_ms,
                              const struct command *command, uint32_t *failed_op);
/* Borrowed until the next apply.  An unknown token has none. */
void auth_store_rights(const struct statemachine *sm, uint64_t token, struct auth_rights *out);
/* Moves the clock, once the entry has been applied. */
void auth_store_applied(struct statemachine *sm, const struct record *entry);
void auth_store_save_clock(struct statemachine *sm); /* with the next batch */

/* ---- lease/lease_store.c */

MUST_CHECK enum err leases_load(struct statemachine *sm);
void leases_fini(struct statemachine *sm);
void leases_grant(struct statemachine *sm, const struct command *command,
                  struct command_result *result);
enum err leases_renew(struct statemachine *sm, uint64_t id); /* ERR_NO_LEASE */
void leases_advance_clock(struct statemachine *sm, const struct command *command, uint64_t *work);
void leases_forget_silence(struct statemachine *sm); /* all count as renewed in this term */
/* Carries out the touches of a program that has succeeded; they have no undo. */
void leases_touch(struct statemachine *sm, const struct command *command,
                  const struct command_result *result);
/* May this COMMAND_END_LEASE go ahead?  ERR_NO_LEASE, ERR_CONDITION_FAILED. */
enum err leases_check_end(const struct statemachine *sm, const struct command *command);
bool leases_is_lock_key(const struct statemachine *sm, struct slice key); /* see locks_only */
void leases_drop(struct statemachine *sm, uint64_t id); /* after its keys; fine if it is gone */

/* Before a KV_SET binds its key: checks the lease, or creates the one for its time to live.
 * ERR_NO_LEASE, ERR_TOO_LARGE, ERR_BAD_REQUEST. */
enum err leases_prepare(struct statemachine *sm, const struct kv_op *op, uint64_t as,
                        uint64_t *work, int64_t *read_left);
/* See statemachine_authorize_lease.  ERR_TOO_LARGE once *read_left is negative. */
MUST_CHECK enum err leases_authorize(struct statemachine *sm, uint64_t id, uint64_t token,
                                     enum auth_access access, uint64_t *work, int64_t *read_left);
/* The key has gone from one lease to another; 0: none. */
void leases_move(struct statemachine *sm, struct slice key, uint64_t from, uint64_t to);
lease_undo_fn leases_undo_move; /* its `arg` is the state machine */
/* The same for a finished revision: a lease that has ended since then is granted again. */
lease_undo_fn leases_undo_past_move;
/* For an import: the same as leases_move, but an unknown lease is created, and lasts as long as it
 * has keys.  Setting a lease makes it an ordinary one, with its full time; resetting undoes that
 * for all.  None of these checks LEASES_MAX. */
void leases_move_imported(struct statemachine *sm, struct slice key, uint64_t from, uint64_t to);
void leases_set_imported(struct statemachine *sm, const struct lease_info *info);
void leases_reset_imported(struct statemachine *sm);
/* See statemachine_lease_keys; continues after result->last, if there is one. */
MUST_CHECK enum err leases_list_keys(struct statemachine *sm, uint64_t id, struct slice after,
                                     size_t bytes_max, struct list_result *result, uint64_t *work);
/* After each entry: drops leases that were made for a key which is no longer bound to them. */
void leases_applied(struct statemachine *sm, uint64_t *work);

/* ---- idempotency.c */

MUST_CHECK enum err idempotency_load(struct statemachine *sm);
void idempotency_fini(struct statemachine *sm);
/* Before a command with an idempotency key.  True: skip it; `result` is set. */
bool idempotency_find(struct statemachine *sm, const struct record *entry,
                      const struct command *command, struct command_result *result);
bool idempotency_has_result(const struct statemachine *sm, const struct command *command);
/* The size of the keys and values of all stored results. */
uint64_t idempotency_stored_bytes(const struct statemachine *sm);
bool idempotency_stores(enum err err); /* a result with this error is kept for retries */
/* After each entry: stores its result, and drops results that are acknowledged or too old. */
void idempotency_applied(struct statemachine *sm, const struct record *entry,
                         const struct command_result *result, uint64_t *work);
/* Drops the results of writes that made a later revision. */
void idempotency_drop_after(struct statemachine *sm, uint64_t revision);

/* ---- revision_jump.c */

MUST_CHECK enum err jump_load(struct statemachine *sm);
/* Between two revisions. */
void jump_apply(struct statemachine *sm, uint64_t min_revision, uint64_t time_ms);

/* ---- import_steps.c */

MUST_CHECK enum err import_load(struct statemachine *sm);
/* Returns only the errors of the store. */
MUST_CHECK enum err import_apply(struct statemachine *sm, const struct import_step *step,
                                 uint64_t time_ms, uint64_t *work, struct command_result *result);

/* ---- configuration.c */

MUST_CHECK enum err configuration_load(struct statemachine *sm);
/* ERR_FOREIGN: this program cannot decode the payload. */
enum err configuration_apply(struct statemachine *sm, raft_index index, struct slice payload);
/* Updates a member's address.  ERR_BAD_REQUEST: not a member. */
enum err configuration_move(struct statemachine *sm, raft_id id, struct slice raft_addr);

#endif
