/* charges.c - refuses the writes that would exceed the charge limit or the quota
 * (docs/internals/SPACE.md).
 *
 * A write's *charge* is the most bytes that it can add to the state's file.  The state keeps a
 * running total of all charges.  The *charge limit* is the highest total for which a majority has
 * promised disk space.  The quota limits the size of the live keys and values.  All these numbers
 * are replicated, so every node refuses the same writes.
 *
 * A program (a list of operations on keys) is checked at each put, and is rolled back if the put
 * does not fit.  Other commands cannot be rolled back, so they are checked before they begin.
 *
 * A delete has no charge, because the charge of the put that created the key includes it.  But
 * emptying a full store needs two kinds of small write:
 *
 *   - the stored result of a delete that has an idempotency key;
 *   - a *claim*, which is a key that marks a queue's job as taken until the worker deletes it.
 *
 * These writes may exceed the limits by an *overdraft*.  An overdraft never exceeds the space that
 * the members keep in reserve, because a member whose file is really full could not apply any
 * delete. */
#include "charges.h"
#include "idempotency.h"
#include "mvcc/mvcc.h"
#include "statemachine_private.h"

#include <holdfast/arithmetic.h>
#include <holdfast/command_auth.h>
#include <holdfast/command_idempotency.h>
#include <holdfast/command_import.h>
#include <holdfast/command_lease.h>
#include <holdfast/command_program.h>
#include <holdfast/kv.h>
#include <holdfast/limits.h>
#include <holdfast/role_edits.h>
#include <holdfast/row_charge.h>
#include <holdfast/slice.h>
#include <holdfast/state_store.h>

enum {
    /* The result of a request with an idempotency key is stored for retries.  Storing it may exceed
     * the charge limit, which caps the growth of the state, by this much.  The space comes out of
     * the pages that every member reserves (STATE_RESERVE_PAGES). */
    RESULT_OVERDRAFT_BYTES = 512 * 1024,
    /* If the command changes keys, its stored result may exceed the charge limit (the cluster's
     * limit on disk space) by this many bytes.  The allowance is larger than
     * RESULT_OVERDRAFT_BYTES, so that requests that change nothing cannot use up the space that
     * deletes need. */
    DELETE_OVERDRAFT_BYTES = 768 * 1024,
    /* So that deletes can store their results, each member also reserves the space of one result
     * per live key, up to this total.  That is enough for tens of thousands of results that clients
     * never acknowledge. */
    RESULT_RESERVE_BYTES_MAX = 6 * 1024 * 1024,
    /* When a KV_POP claims a job from a queue, the new key may exceed the quota by this much.  It
     * may exceed the charge limit by this much plus the overdraft that is allowed for a delete's
     * result. */
    CLAIM_OVERDRAFT_BYTES = 256 * 1024,

    /* The limit on disk space (the charge limit) can fall far below what is already used, for
     * example when the majority comes to depend on a member whose disk is full.  The result for an
     * idempotency key is stored even then, as long as all stored results together stay below this
     * size. */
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

/* Returns the most bytes that the command can add to the state file for roles, tokens and leases.
 * Keys are not counted. */
static uint64_t rows_charge(const struct command *command)
{
    if (adds_rights(command))
        return state_row_charge(TABLE_AUTH, 1 + IDENTITY_NAME_MAX, command->subject.size);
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
 * new key, and that all branches of a transaction run.  A KV_POP may create a key that marks a
 * queue item as taken.  That key is not counted, because it is allowed to exceed the space
 * limits. */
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
            all.charge += load_surcharge(item.key.size, item.value.size);
    }
    return all;
}

/* Returns true if some branch of a transaction deletes keys and puts none.  In the list of
 * operations, a KV_GUARD or a KV_SKIP begins a new branch. */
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

/* A command's charge is the disk space that is counted for it.  When the cluster is full, the
 * leader refuses every command whose expected charge is above 0.  So this function returns 0 for
 * two kinds of command that must still get through: a retry that only returns a stored result, and
 * a transaction with a branch that only deletes, such as "delete the key if it exists, else create
 * it". */
uint64_t statemachine_expected_charge(const struct statemachine *sm, const struct command *command)
{
    if (idempotency_has_result(sm, command) || has_branch_that_only_deletes(command))
        return 0;
    return growth_of(command).charge;
}

/* ---- overdrafts: by how much small writes may exceed the limits */

/* Returns the largest size of a stored result for `ops` operations that return `value_bytes` of
 * values. */
static size_t result_size_max(uint32_t ops, size_t value_bytes)
{
    return (1 + (size_t)ops) * RESULT_HEAD_BYTES + value_bytes;
}

static uint64_t result_charge(size_t size)
{
    return state_row_charge(TABLE_IDEMPOTENCY, IDEMPOTENCY_ROW_KEY_MAX, size);
}

/* Returns the disk space that each member reserves so that `keys` keys can be deleted one by one.
 * Each delete with an idempotency key needs space to store its result. */
static uint64_t result_reserve(uint64_t keys)
{
    return min_u64(keys * result_charge(result_size_max(1, 0)), RESULT_RESERVE_BYTES_MAX);
}

/* Returns by how many bytes a command that changes keys may exceed the limit on disk space
 * (`charge_limit`) in order to store its result for retries.  The allowance is based on the number
 * of keys before the log entry, so it does not shrink while the entry deletes keys. */
static uint64_t delete_overdraft(const struct statemachine *sm)
{
    return DELETE_OVERDRAFT_BYTES + result_reserve(sm->applied_keys);
}

/* ---- checks while an entry is applied */

static enum err check_charge_limit(struct statemachine *sm, uint64_t charge, uint64_t overdraft)
{
    uint64_t total = sm->mvcc.charged + charge;
    if (charge == 0 || excess(total, sm->charge_limit) <= overdraft)
        return OK;
    /* Record how many bytes the entry has needed up to this point.  The leader will try to raise
     * the limit by that much. */
    sm->needed_bytes = total - sm->applied_charged;
    return ERR_NO_SPACE;
}

/* Returns true if a put would take the data more than `overdraft` bytes beyond the quota.  Two
 * kinds of put are allowed even then: a put that does not grow the data, and a put whose log entry
 * has already deleted as much as the put adds. */
static bool exceeds_quota(const struct statemachine *sm, struct growth growth, uint64_t overdraft)
{
    uint64_t data = sm->mvcc.data_bytes + (uint64_t)growth.data_bytes;
    bool grows = data > sm->applied_data_bytes && growth.data_bytes > 0;
    return sm->quota > 0 && excess(data, sm->quota) > overdraft && grows;
}

enum err charges_check(struct statemachine *sm, struct growth growth)
{
    if (exceeds_quota(sm, growth, 0))
        return ERR_NO_SPACE;
    return check_charge_limit(sm, growth.charge, 0);
}

enum err charges_check_claim(struct statemachine *sm, struct growth growth)
{
    if (exceeds_quota(sm, growth, CLAIM_OVERDRAFT_BYTES))
        return ERR_NO_SPACE;
    return check_charge_limit(sm, growth.charge, delete_overdraft(sm) + CLAIM_OVERDRAFT_BYTES);
}

/* Returns ERR_IDEMPOTENCY_FULL if the entry has an idempotency key, and there is no space to store
 * its result of `size` bytes.  The client libraries then resend the command without the idempotency
 * key.  So a delete still works when stored results have used up the space. */
static enum err check_result(struct statemachine *sm, size_t size, uint64_t overdraft)
{
    if (sm->idempotency.key.size == 0 ||
        idempotency_stored_bytes(sm) + size <= RESULTS_ALWAYS_STORED_BYTES)
        return OK;
    uint64_t charge = result_charge(size);
    return check_charge_limit(sm, charge, overdraft) == OK ? OK : ERR_IDEMPOTENCY_FULL;
}

/* This check runs before the command, and assumes that the command will change keys.  The stored
 * result of such a command may exceed the space limit by a larger margin (overdraft).  If the
 * command changes nothing after all, charges_end checks again with the smaller margin.  Checking
 * only afterwards could force a node to roll back the delete of a million keys. */
enum err charges_check_result(struct statemachine *sm, uint32_t ops, size_t value_bytes)
{
    return check_result(sm, result_size_max(ops, value_bytes), delete_overdraft(sm));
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
