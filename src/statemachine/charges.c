/* charges.c - enforces the charge limit and the quota (docs/internals/STORAGE.md, "Space").
 *
 * Everything here is replicated, so each node refuses the same writes.  A program is checked at
 * each put, and rolled back.  Other commands have no undo, and are checked before they begin.
 *
 * A delete has no charge, because the put that created the key has paid for it.  But emptying a
 * full store needs two kinds of small writes: the stored result of a delete that has an idempotency
 * key, and the claim that a worker takes on a job before it deletes that job.  These writes may
 * exceed the limits by an *overdraft*.  Every overdraft is bounded by space that the members keep
 * in reserve, because a member whose file is really full could not apply any delete. */
#include "mvcc/mvcc.h"
#include "mvcc/rows.h"
#include "statemachine_private.h"

#include <holdfast/arithmetic.h>
#include <holdfast/auth.h>
#include <holdfast/blob.h>
#include <holdfast/command.h>
#include <holdfast/command_auth.h>
#include <holdfast/command_idempotency.h>
#include <holdfast/command_import.h>
#include <holdfast/command_lease.h>
#include <holdfast/command_program.h>
#include <holdfast/command_result.h>
#include <holdfast/err.h>
#include <holdfast/kv.h>
#include <holdfast/limits.h>
#include <holdfast/row_charge.h>
#include <holdfast/state_store.h>
#include <holdfast/statemachine.h>

enum {
    /* Any stored result may exceed the charge limit by this much.  The fixed overdrafts come out of
     * the pages that every member reserves (STATE_RESERVE_PAGES). */
    RESULT_OVERDRAFT_BYTES = 512 * 1024,
    /* Requests that change nothing can use up the overdraft above, so deletes have a larger one. */
    DELETE_OVERDRAFT_BYTES = 768 * 1024,
    /* In addition, the members reserve the space of one result for each live key, up to this total.
     * That is enough for tens of thousands of results that no client acknowledges. */
    RESULT_RESERVE_BYTES_MAX = 6 * 1024 * 1024,
    /* How far claims may exceed the quota, and the overdraft of deletes. */
    CLAIM_OVERDRAFT_BYTES = 256 * 1024,

    /* The charge limit can fall far below the total that is charged, as when a full member is
     * needed for the majority.  A result is stored even then, if all results together stay below
     * this size. */
    RESULTS_ALWAYS_STORED_BYTES = 256 * 1024,
};

/* ---- what a command costs */

static bool adds_rights(const struct command *command)
{
    struct auth_edit edit;
    if (command->type == COMMAND_EDIT_AUTH && edit_decode(command->subject, &edit))
        return edit.kind == EDIT_ADD_ROLE || edit.kind == EDIT_GRANT_ROLE ||
               edit.kind == EDIT_GRANT_PERMISSION;
    return command->type == COMMAND_SET_ROLE || command->type == COMMAND_SET_TOKEN;
}

/* Its rows outside the tables of keys. */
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

/* Assumes that each put creates its key, and that all branches run.  The claims of pops are left
 * out, because they have an overdraft. */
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
        if (item.version == 0)
            continue;
        growth_add_put(&all, item.key.size, NULL, item.value.size, item.lease != 0);
        if (command->import.action == IMPORT_LOAD)
            all.charge += load_surcharge(item.key.size, item.value.size);
    }
    return all;
}

/* Whether some branch of a program deletes keys and puts none.  Guards and skips separate the
 * branches. */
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

/* The leader of a full cluster refuses a command that has an expected charge.  A transaction such
 * as "delete the key if it exists, else create it" must get its chance to take the first branch. */
uint64_t statemachine_expected_charge(const struct statemachine *sm, const struct command *command)
{
    if (idempotency_has_result(sm, command) || has_branch_that_only_deletes(command))
        return 0;
    return growth_of(command).charge;
}

/* ---- overdrafts */

static size_t result_size_max(uint32_t ops, size_t value_bytes)
{
    return (1 + (size_t)ops) * RESULT_HEAD_BYTES + value_bytes;
}

static uint64_t result_charge(size_t size)
{
    return state_row_charge(TABLE_IDEMPOTENCY, IDEMPOTENCY_ROW_KEY_MAX, size);
}

/* The space that each member keeps for the results of deleting this many keys one by one. */
static uint64_t result_reserve(uint64_t keys)
{
    return min_u64(keys * result_charge(result_size_max(1, 0)), RESULT_RESERVE_BYTES_MAX);
}

/* For the result of a command that changes keys.  The amount depends on the keys before
 * the entry, so that it stays the same while a program runs. */
static uint64_t delete_overdraft(const struct statemachine *sm)
{
    return DELETE_OVERDRAFT_BYTES + result_reserve(sm->applied_keys);
}

/* ---- checks */

static enum err check_charge_limit(struct statemachine *sm, uint64_t charge, uint64_t overdraft)
{
    uint64_t total = sm->mvcc.charged + charge;
    if (charge == 0 || excess(total, sm->charge_limit) <= overdraft)
        return OK;
    sm->needed_bytes = total - sm->applied_charged;
    return ERR_NO_SPACE;
}

/* Above the quota, a put is allowed if the data does not grow. */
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

/* ERR_KEYS_FULL says that the result does not fit.  The client libraries then send the command
 * without its idempotency key, so a delete works however many results are stored. */
static enum err check_result(struct statemachine *sm, size_t size, uint64_t overdraft)
{
    if (sm->idempotency.key.size == 0 ||
        idempotency_stored_bytes(sm) + size <= RESULTS_ALWAYS_STORED_BYTES)
        return OK;
    uint64_t charge = result_charge(size);
    return check_charge_limit(sm, charge, overdraft) == OK ? OK : ERR_KEYS_FULL;
}

/* Assumes that the command will change keys; charges_end checks again if it has not.  The opposite
 * order could make a node roll back the delete of a million keys. */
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
        result->err = ERR_KEYS_FULL;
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
