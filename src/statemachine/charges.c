/* charges.c - enforces the charge limit and the quota (docs/internals/STORAGE.md, "Space").
 *
 * Everything here is replicated, so each node refuses the same writes.  A program is checked at
 * each put, and rolled back.  Other commands have no undo, and are checked before they begin. */
#include "statemachine_private.h"

#include <holdfast/arithmetic.h>

enum {
    /* Deletes must work in a full store, and their results are stored for retries.  So results may
     * exceed the charge limit by this amount, and a short deleting program's result is never
     * refused. */
    OVERDRAFT_BYTES = 512 * 1024,
    SHORT_PROGRAM_OPS = 8,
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
static uint64_t rows_charge(uint16_t rule, const struct command *command)
{
    uint64_t leases = command->type == COMMAND_SET_LEASE;
    struct lease_info lease;
    if (adds_rights(command))
        return charge_of_row(rule, TABLE_AUTH, 1 + IDENTITY_NAME_MAX, command->subject.size);
    if (command->type == COMMAND_IMPORT && command->import.action == IMPORT_SET_LEASES)
        for (struct slice items = command->import.items; import_next_lease(&items, &lease);)
            leases++;
    return leases * charge_of_row(rule, TABLE_LEASES, LEASE_ID_SIZE, LEASE_ROW_SIZE);
}

/* As if each put created its key, and all branches ran. */
static struct growth growth_of(uint16_t rule, const struct command *command)
{
    struct growth all = { .charge = rows_charge(rule, command) };
    struct kv_item item;
    for (const struct kv_op *op = command->ops; op != NULL && op < command->ops + command->n; op++)
        if (op->type == KV_SET || op->type == KV_ADD)
            growth_add_put(&all, rule, op->key.size, NULL, op->value.size, op->lease != 0);
        else if (op->type == KV_APPEND || (op->type == KV_POP && op->to.size > 0))
            growth_add_put(&all, rule,
                           (op->type == KV_POP ? op->to : op->key).size + APPEND_SUFFIX_SIZE, NULL,
                           op->value.size, op->lease != 0);
    if (command->type != COMMAND_IMPORT || command->import.action == IMPORT_SET_LEASES)
        return all;
    for (struct slice items = command->import.items; kv_items_next(&items, &item);) {
        if (item.version == 0)
            continue;
        growth_add_put(&all, rule, item.key.size, NULL, item.value.size, item.lease != 0);
        if (command->import.action == IMPORT_LOAD)
            all.charge += load_surcharge(rule, item.key.size, item.value.size);
    }
    return all;
}

uint64_t statemachine_expected_charge(const struct statemachine *sm, const struct command *command)
{
    return idempotency_has_result(sm, command) ? 0
                                               : growth_of(sm->mvcc.charge_rule, command).charge;
}

/* ---- checks */

static enum err check_charge_limit(struct statemachine *sm, uint64_t charge, uint64_t overdraft)
{
    uint64_t total = sm->mvcc.charged + charge;
    if (charge == 0 || total <= sm->charge_limit || total - sm->charge_limit <= overdraft)
        return OK;
    sm->needed_bytes = total - sm->applied_charged;
    return ERR_NO_SPACE;
}

/* Above the quota, a put is allowed if the data does not grow. */
enum err charges_check(struct statemachine *sm, struct growth growth)
{
    uint64_t data = sm->mvcc.data_bytes + (uint64_t)growth.data_bytes;
    if (sm->quota > 0 && data > sm->quota && data > sm->applied_data_bytes && growth.data_bytes > 0)
        return ERR_NO_SPACE;
    return check_charge_limit(sm, growth.charge, 0);
}

enum err charges_check_result(struct statemachine *sm, uint32_t ops, size_t value_bytes)
{
    if (sm->idempotency.key.size == 0)
        return OK;
    size_t size = (1 + (size_t)ops) * RESULT_HEAD_BYTES + value_bytes;
    return check_charge_limit(
        sm, charge_of_row(sm->mvcc.charge_rule, TABLE_IDEMPOTENCY, IDEMPOTENCY_ROW_KEY_MAX, size),
        OVERDRAFT_BYTES);
}

enum err charges_begin(struct statemachine *sm, const struct command *command)
{
    if (command->type != COMMAND_PROGRAM)
        return charges_check(sm, growth_of(sm->mvcc.charge_rule, command));
    return command->n > SHORT_PROGRAM_OPS ? charges_check_result(sm, command->n, 0) : OK;
}

void charges_end(struct statemachine *sm, const struct command *command, bool changed_keys,
                 struct command_result *result)
{
    if (result->replayed || (result->err != OK && !idempotency_stores(result->err)))
        return;
    if (result->err == OK && command->type != COMMAND_PROGRAM) {
        sm->mvcc.charged += rows_charge(sm->mvcc.charge_rule, command);
    } else if (!changed_keys && charges_check_result(sm, result->n, 0) != OK) {
        result->err = ERR_NO_SPACE;
        result->n = 0;
    }
}

struct state_account statemachine_account(const struct statemachine *sm)
{
    return (struct state_account){ .charged = sm->mvcc.charged,
                                   .charge_limit = sm->charge_limit,
                                   .data_bytes = sm->mvcc.data_bytes,
                                   .quota = sm->quota,
                                   .durable = sm->durable_charges };
}

/* ---- a new rule */

static const char RULE_ROW[] = "charge_rule"; /* absent under the first rule */

enum err charges_load(struct statemachine *sm)
{
    uint64_t rule = CLUSTER_VERSION_FIRST;
    enum err err = tables_get_number(&sm->mvcc.tables, RULE_ROW, &rule);
    if (err == OK && (rule < CLUSTER_VERSION_FIRST || rule > cluster_version_supported() ||
                      charge_rule_of((uint16_t)rule) != rule))
        return ERR_CORRUPT;
    sm->mvcc.charge_rule = (uint16_t)rule;
    return err == ERR_NOT_FOUND ? OK : err;
}

/* The state keeps its old rule and totals until the last page, so a flush or a crash in between
 * does no harm. */
enum err charges_adopt_rule(struct statemachine *sm, uint16_t rule, uint64_t *work)
{
    const struct list_query query = { .keys_only = true, .limit = PAGE_KEYS_MAX };
    struct mvcc *mvcc = &sm->mvcc;
    struct list_result *page = &sm->recount.page;
    struct kv_item item;
    list_result_continue(page);
    enum err err = mvcc_list(mvcc, mvcc_end(mvcc), &query, page, work);
    for (size_t at = 0; kv_page_next(&page->items, &at, &item);)
        sm->recount.prepaid += delete_charge(rule, item.key.size);
    if (err != OK || !page->complete || page->more)
        return err;

    tables_put_number(&mvcc->tables, RULE_ROW, rule);
    /* The members have promised no space for the difference yet, so it counts like a write. */
    mvcc->charged += excess(sm->recount.prepaid, mvcc->prepaid);
    mvcc->prepaid = sm->recount.prepaid;
    mvcc->charge_rule = rule;
    sm->recount.prepaid = 0;
    list_result_clear(page);
    return OK;
}
