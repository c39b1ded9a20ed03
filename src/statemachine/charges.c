/* charges.c - refuses the writes that would exceed one of the two limits on space
 * ("Space" in docs/internals/STORAGE.md).
 *
 * The *charge limit* protects the disks.  Each member reports to the leader how far the total of
 * all charges may grow before its own disk is full.  The charge limit is the highest total that the
 * leader and enough followers for a majority can store.
 *
 * All these numbers are replicated, so every node refuses the same writes.  A transaction is
 * checked at each put, and is rolled back if the put does not fit.  Other commands cannot be rolled
 * back, so they are checked before they begin.
 *
 * Clients must be able to empty a full store.  A delete has no charge, because the put that created
 * the key was also charged for its deletion.  But removing data can involve a small write:
 *
 *     - A delete that has an idempotency key stores its result.
 *     - A client that takes a job from a queue (KV_POP) may create a claim.
 *
 * These writes may exceed the charge limit by a margin, called the overdraft.  A claim may also
 * exceed the quota.  Each member sets disk space aside for the overdraft, because a member with a
 * completely full file could not apply even a delete. */
#include <statemachine/charges.h>

#include <auth/role_edits.h>
#include <base/arithmetic.h>
#include <base/limits.h>
#include <base/slice.h>
#include <statemachine/idempotency.h>
#include <statemachine/mvcc/mvcc.h>
#include <statemachine/mvcc/quota_table.h>
#include <statemachine/quotas.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_private.h>
#include <storage/row_charge.h>
#include <storage/state_store.h>
#include <wire/command/command_auth.h>
#include <wire/command/command_idempotency.h>
#include <wire/command/command_import.h>
#include <wire/command/command_lease.h>
#include <wire/command/command_program.h>
#include <wire/kv.h>

enum {
    /* The result of a request with an idempotency key is stored for retries, even if the cluster's
     * disk usage is at its limit.  Storing results may push the usage this many bytes over the
     * limit.  Every member keeps pages in reserve for this (STATE_RESERVE_PAGES). */
    RESULT_OVERDRAFT_BYTES = 512 * 1024,
    /* How far a delete may exceed the charge limit to store its result for retries.  It is larger
     * than RESULT_OVERDRAFT_BYTES so that deletes, which free space, still work after other
     * requests have used up that smaller margin. */
    DELETE_OVERDRAFT_BYTES = 768 * 1024,
    /* The upper limit on extra disk space that lets clients delete every key of a full store, one
     * by one, with one stored result per key.  This limit is enough for thousands of results.
     * Deletes may use that space in addition to DELETE_OVERDRAFT_BYTES. */
    RESULT_RESERVE_BYTES_MAX = 6 * 1024 * 1024,
    /* Extra space that lets workers drain a job queue even in a full store.  Claims may exceed the
     * quota on data size by this many bytes.  They may exceed the charge limit by this many bytes
     * plus delete_overdraft(). */
    CLAIM_OVERDRAFT_BYTES = 256 * 1024,

    /* While all results that are stored for retries total at most this many bytes, storing one
     * needs no check of disk space.  Deletes with an idempotency key thus work even if usage is far
     * over the cluster's charge limit.
     *
     * Usage can be far over the limit after a voter fails.  The majority may then have to include a
     * voter whose disk is full, which lowers the limit. */
    RESULTS_ALWAYS_STORED_BYTES = 256 * 1024,
};

/* ---- the charge of a command */

static bool adds_rights(const struct command *command)
{
    struct auth_edit edit;
    if (command->type == COMMAND_EDIT_AUTH && edit_decode(command->subject, &edit))
        return edit.kind == EDIT_ADD_ROLE || edit.kind == EDIT_GRANT_ROLE ||
               edit.kind == EDIT_GRANT_PERMISSION;
    return command->type == COMMAND_SET_ROLE || command->type == COMMAND_SET_TOKEN;
}

/* Returns an upper bound on the disk space for the roles, tokens, quotas and leases that the
 * command stores.  Keys are not counted. */
static uint64_t rows_charge(const struct command *command)
{
    if (adds_rights(command))
        return state_row_charge(TABLE_AUTH, 1 + IDENTITY_NAME_MAX, command->subject.size);
    if (command->type == COMMAND_SET_QUOTA)
        return state_row_charge(TABLE_META, QUOTA_ROW_NAME_MAX, QUOTA_ROW_MAX);
    uint64_t leases = command->type == COMMAND_SET_LEASE ? 1 : 0;
    if (command->type == COMMAND_IMPORT && command->import.action == IMPORT_SET_LEASES) {
        struct slice items = command->import.items;
        struct lease_info lease;
        while (import_next_lease(&items, &lease))
            leases++;
    }
    return leases * state_row_charge(TABLE_LEASES, LEASE_ID_SIZE, LEASE_ROW_SIZE);
}

/* Returns an estimate of how much the command adds to the state.  Assumes that each put creates a
 * new key, and that all branches of a transaction run.
 *
 * Of a transaction's operations, only KV_SET, KV_ADD and KV_APPEND count.  A pop, a touch or a
 * revert can store data too.  Their writes are checked when they run (charges_check and
 * charges_check_claim). */
static struct growth growth_of(const struct command *command)
{
    struct growth all = { .charge = rows_charge(command) };
    struct kv_item item;
    for (const struct kv_op *op = command->ops; op != NULL && op < command->ops + command->n; op++)
        if (op->type == KV_SET || op->type == KV_ADD)
            growth_add_put(&all, op->key.size, NULL, op->value.size, op->lease != 0);
        else if (op->type == KV_APPEND)
            growth_add_put(&all, op->key.size + APPEND_SUFFIX_SIZE, NULL, op->value.size,
                           op->lease != 0);
    if (command->type != COMMAND_IMPORT || command->import.action == IMPORT_SET_LEASES)
        return all;
    for (struct slice items = command->import.items; kv_items_next(&items, &item);) {
        /* An imported item with version 0 is a delete.  No disk space is counted for it. */
        if (item.version == 0)
            continue;
        growth_add_put(&all, item.key.size, NULL, item.value.size, item.lease != 0);
        if (command->import.action == IMPORT_LOAD)
            all.charge += import_extra_charge(item.key.size, item.value.size);
    }
    return all;
}

/* Returns true if some branch of a transaction deletes keys and puts none.  The branches are stored
 * in one flat list of operations.  A new branch begins after each conditional jump (KV_GUARD) or
 * unconditional jump (KV_SKIP). */
static bool has_branch_that_only_deletes(const struct command *command)
{
    bool deletes = false, puts = false;
    for (uint32_t i = 0; command->type == COMMAND_PROGRAM && i < command->n; i++) {
        enum kv_op_type type = command->ops[i].type;
        if (type == KV_GUARD || type == KV_SKIP) {
            if (deletes && !puts)
                return true;
            deletes = false;
            puts = false;
        }
        if (type == KV_DELETE || type == KV_POP)
            deletes = true;
        if (type == KV_SET || type == KV_ADD || type == KV_APPEND)
            puts = true;
    }
    return deletes && !puts;
}

/* Returns the disk space that the command is expected to need, in bytes.  When the cluster is full,
 * the leader refuses the command unless this is 0.  The estimate is therefore 0 in two cases where
 * a command contains puts but may need no space:
 *   - The command is a retry, and will just get the stored result of its first attempt.
 *   - A transaction such as "if the key exists, delete it, else create it" may take the branch
 *     that only deletes.  If it takes the other branch, the put is checked when it is applied. */
uint64_t statemachine_expected_charge(const struct statemachine *sm, const struct command *command)
{
    if (statemachine_has_result(sm, statemachine_write_name(command)) ||
        has_branch_that_only_deletes(command))
        return 0;
    return growth_of(command).charge;
}

/* ---- overdrafts: by how much small writes may exceed the limits */

/* Returns an upper bound on the size of the result that is stored under a write's idempotency key.
 * The write has `ops` operations, which together return `value_bytes` bytes of values. */
static size_t result_size_max(uint32_t ops, size_t value_bytes)
{
    return (1 + (size_t)ops) * RESULT_HEAD_BYTES + value_bytes;
}

static uint64_t result_charge(size_t size)
{
    return state_row_charge(TABLE_IDEMPOTENCY, IDEMPOTENCY_ROW_KEY_MAX, size);
}

/* Returns the disk space that each member reserves so that clients can delete `keys` keys one by
 * one. */
static uint64_t result_reserve(uint64_t keys)
{
    return min_u64(keys * result_charge(result_size_max(1, 0)), RESULT_RESERVE_BYTES_MAX);
}

/* Returns the number of bytes by which a delete may exceed the charge limit. */
static uint64_t delete_overdraft(const struct statemachine *sm)
{
    /* Use the number of keys from before this log entry was applied.  Otherwise a delete would
     * shrink its own overdraft. */
    uint64_t keys_before_entry = sm->applied_keys;
    return DELETE_OVERDRAFT_BYTES + result_reserve(keys_before_entry);
}

/* ---- checks while an entry is applied */

static enum err check_charge_limit(struct statemachine *sm, uint64_t charge, uint64_t overdraft)
{
    uint64_t total = sm->mvcc.charged + charge;
    if (charge == 0 || saturating_sub(total, sm->charge_limit) <= overdraft)
        return OK;
    /* A log entry may contain several writes.  Record in `needed_bytes` what this write and the
     * entry's earlier writes need together.  The leader proposes the entry again if that much disk
     * space becomes available. */
    uint64_t total_before_entry = sm->applied_charged;
    sm->needed_bytes = total - total_before_entry;
    return ERR_NO_SPACE;
}

/* Returns true if a put must be refused because it would take the data more than `overdraft` bytes
 * beyond the quota.  A put is never refused if it does not grow the data, or if earlier operations
 * of the same log entry have deleted as much as the put adds.  `sm->applied_data_bytes` is the size
 * of the data before that entry.
 *
 * This is the rule of cluster version 2.  Later versions leave the quota to quotas_check. */
static bool exceeds_quota(const struct statemachine *sm, struct growth growth, uint64_t overdraft)
{
    uint64_t data = sm->mvcc.data_bytes + (uint64_t)growth.data_bytes;
    bool grows = data > sm->applied_data_bytes && growth.data_bytes > 0;
    return sm->quota > 0 && saturating_sub(data, sm->quota) > overdraft && grows &&
           !quotas_apply(sm);
}

enum err charges_check(struct statemachine *sm, struct growth growth)
{
    if (exceeds_quota(sm, growth, 0))
        return ERR_CLUSTER_QUOTA;
    return check_charge_limit(sm, growth.charge, 0);
}

enum err charges_check_claim(struct statemachine *sm, struct growth growth)
{
    if (exceeds_quota(sm, growth, CLAIM_OVERDRAFT_BYTES))
        return ERR_CLUSTER_QUOTA;
    return check_charge_limit(sm, growth.charge, delete_overdraft(sm) + CLAIM_OVERDRAFT_BYTES);
}

/* Returns ERR_IDEMPOTENCY_FULL if storing a result of `size` bytes would take the cluster's disk
 * usage more than `overdraft` bytes over `sm->charge_limit`.  The check always passes if the
 * command has no idempotency key, or if all stored results fit into RESULTS_ALWAYS_STORED_BYTES. */
static enum err check_result(struct statemachine *sm, size_t size, uint64_t overdraft)
{
    if (sm->idempotency.key.size == 0 ||
        idempotency_stored_bytes(sm) + size <= RESULTS_ALWAYS_STORED_BYTES)
        return OK;
    uint64_t charge = result_charge(size);
    return check_charge_limit(sm, charge, overdraft) == OK ? OK : ERR_IDEMPOTENCY_FULL;
}

/* Checks that there is space to store a command's result under its idempotency key.  The check
 * comes before the command runs, because refusing a command afterwards means undoing all its
 * changes. */
enum err charges_check_result(struct statemachine *sm, uint32_t ops, size_t value_bytes)
{
    if (!idempotency_can_store(sm, value_bytes))
        return ERR_IDEMPOTENCY_FULL;
    /* Any command that has not run yet might delete keys, so give it the overdraft for deletes,
     * which lets it store its result even in a full store.  If a transaction then changes no key at
     * all, charges_end repeats the check with the smaller RESULT_OVERDRAFT_BYTES. */
    return check_result(sm, result_size_max(ops, value_bytes), delete_overdraft(sm));
}

bool charges_allow_author(const struct statemachine *sm)
{
    return saturating_sub(sm->mvcc.charged, sm->charge_limit) < RESULT_OVERDRAFT_BYTES;
}

enum err charges_begin(struct statemachine *sm, const struct command *command)
{
    if (command->type == COMMAND_PROGRAM)
        return charges_check_result(sm, command->n, 0);
    enum err err = charges_check(sm, growth_of(command));
    return err == OK ? charges_check_result(sm, 1, 0) : err;
}

static enum err check_result_without_changes(struct statemachine *sm,
                                             const struct command_result *result)
{
    size_t value_bytes = 0;
    for (uint32_t i = 0; i < result->n; i++)
        value_bytes += result->results[i].value.size;
    return check_result(sm, result_size_max(result->n, value_bytes), RESULT_OVERDRAFT_BYTES);
}

void charges_end(struct statemachine *sm, const struct command *command, bool changed_keys,
                 struct command_result *result)
{
    if (result->replayed || (result->err != OK && !idempotency_stores(result->err)))
        return;
    if (result->err == OK && command->type != COMMAND_PROGRAM) {
        sm->mvcc.charged += rows_charge(command);
    } else if (!changed_keys && check_result_without_changes(sm, result) != OK) {
        /* There is no space to store the result for retries, except in the reserve for deletes.  A
         * command that has changed no key may not use that reserve, so fail it.  There is nothing
         * to undo. */
        result->err = ERR_IDEMPOTENCY_FULL;
        result->n = 0;
    }
}

struct charges charges_now(const struct statemachine *sm)
{
    const struct mvcc *mvcc = &sm->mvcc;
    return (struct charges){ .charged = mvcc->charged,
                             .prepaid = mvcc->prepaid,
                             .result_reserve = result_reserve(mvcc->keys) };
}

struct state_account statemachine_account(const struct statemachine *sm)
{
    return (struct state_account){ .charged = sm->mvcc.charged,
                                   .charge_limit = sm->charge_limit,
                                   .data_bytes = sm->mvcc.data_bytes,
                                   .quota = sm->quota,
                                   .durable = sm->durable_charges };
}
