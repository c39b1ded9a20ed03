/* delete.c - deletes keys one page at a time, or only hides them in a trial. */
#include <statemachine/txn/delete.h>

#include <auth/auth.h>
#include <statemachine/lease/lease_keys.h>
#include <statemachine/lease/lease_store.h>
#include <statemachine/mvcc/mvcc.h>
#include <statemachine/mvcc/ranges.h>
#include <statemachine/mvcc/read_costs.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/mvcc/updates.h>
#include <statemachine/mvcc/versions.h>
#include <statemachine/mvcc/work.h>
#include <statemachine/statemachine_leases.h>
#include <statemachine/txn/program_state.h>
#include <wire/command/command.h>
#include <wire/command/command_program.h>
#include <wire/kv.h>
#include <wire/log_record.h>

static enum delete_cause cause_of(const struct command *command)
{
    /* When the leader expires a lease, it puts the log index of the grant in `lease.granted`.  When
     * a client revokes a lease, that field is 0. */
    bool is_expiry = command->type == COMMAND_END_LEASE && command->lease.granted != 0;
    return is_expiry ? DELETE_EXPIRED : DELETE_REQUESTED;
}

void delete_key(const struct operation_context *ctx, struct slice key, const struct version *before)
{
    mvcc_delete(&ctx->sm->mvcc, key, &before->row, cause_of(ctx->command), ctx->work);
    leases_move(ctx->sm, key, before->row.lease, 0);
    ctx->program->changes++;
    ctx->result->deleted++;
}

/* Deletes the keys in `program->page`.  `of_lease` is true if they are the keys of a lease, which
 * may lie far apart, and false if they are consecutive keys of a range. */
static enum err delete_page(const struct operation_context *ctx, bool of_lease)
{
    struct mvcc *mvcc = &ctx->sm->mvcc;
    struct kv_item item;
    struct version before;
    enum err err = OK;
    mvcc->tables.open.writes_adjacent_keys = !of_lease;
    for (size_t at = 0; err == OK && encoded_items_next(&ctx->program->page.items, &at, &item);) {
        err = mvcc_find(mvcc, mvcc_end(mvcc), item.key, &before, ctx->work);
        if (err == OK)
            delete_key(ctx, item.key, &before);
    }
    mvcc->tables.open.writes_adjacent_keys = false;
    return err == ERR_KEY_NOT_FOUND ? ERR_CORRUPT : err;
}

enum err delete_range(const struct operation_context *ctx)
{
    struct program_state *program = ctx->program;
    struct list_query query = list_query_of(ctx->op);
    query.keys_only = true;
    query.bytes_max = OPERATION_PAGE_BYTES;
    list_result_continue(&program->page);
    enum err err = operation_list(ctx, query, NULL);
    if (program->page.more)
        program->is_range_unfinished = true;
    return err == OK ? delete_page(ctx, false) : err;
}

static enum err delete_if_in_range(const struct operation_context *ctx, struct slice key)
{
    struct mvcc *mvcc = &ctx->sm->mvcc;
    struct version before;
    if (!kv_op_covers(ctx->op, key))
        return OK;
    if (operation_count_read(ctx, WORK_LOOKUP + key_extra_work(key)) != OK)
        return ERR_TOO_LARGE;
    enum err err = mvcc_find(mvcc, mvcc_end(mvcc), key, &before, ctx->work);
    if (err == OK)
        delete_key(ctx, key, &before);
    return err == ERR_KEY_NOT_FOUND ? OK : err;
}

enum err delete_simulate_range(const struct operation_context *ctx)
{
    struct program_state *program = ctx->program;
    size_t at = 0;
    uint64_t search_work = ctx->command->n / WORK_SEARCH_OPS;
    enum err err = operation_count_read(ctx, search_work);
    work_spend(ctx->work, search_work);
    uint32_t this_op_index = program->next;
    program->hidden[program->n_hidden] = this_op_index;
    program->n_hidden++;
    for (uint32_t i = 0; err == OK && i < ctx->command->n; i++) {
        const struct kv_op *op = &ctx->command->ops[i];
        size_t size = i < this_op_index ? program->outcome.results[i].value.size : 0;
        struct kv_item item;
        /* `op` is any operation of the transaction, earlier or later than the range delete.  If
         * `op` names a key in the deleted range, really delete that key.  `program->hidden` would
         * not hide it from a direct lookup, nor from a scan if `op` has written it. */
        bool names_a_key = op->type != KV_SKIP && op->scope == SCOPE_KEY;
        if (names_a_key)
            err = delete_if_in_range(ctx, op->key);
        /* An earlier append may have created a queue item, and an earlier pop a claim.  Their
         * results list those keys.  `program->hidden` hides only keys that predate the transaction,
         * so really delete the new keys that are in the range. */
        bool may_have_created_key = (op->type == KV_APPEND || op->type == KV_POP) && size > 0;
        if (may_have_created_key)
            for (struct slice items = slice_of(program->values.bytes + at, size);
                 err == OK && kv_items_next(&items, &item);)
                err = delete_if_in_range(ctx, item.key);
        at += size;
    }
    return err;
}

enum err delete_lease_keys(const struct operation_context *ctx, uint64_t lease)
{
    struct list_result *page = &ctx->program->page;
    enum err err = ctx->program->is_range_unfinished
                       ? OK
                       : leases_authorize(ctx->sm, lease, ctx->command->as, ACCESS_WRITE, ctx->work,
                                          &ctx->program->read_left);
    if (err != OK)
        return err;
    list_result_continue(page);
    err = lease_keys_list(&ctx->sm->mvcc, lease, NO_ROW, OPERATION_PAGE_BYTES, page, ctx->work);
    ctx->program->is_range_unfinished = !page->complete || page->more;
    return err == OK ? delete_page(ctx, true) : err;
}

/* Counts the time for deleting `n` keys toward the transaction's read limit, `program->read_left`.
 * Despite its name, that limit bounds the processor time of large deletes as well as of reads. */
static enum err count_deletes(const struct operation_context *ctx, uint64_t n)
{
    /* The lowest cost class, NOT_EXPENSIVE, has a read limit so small that merely finding about
     * 1,000 keys uses it up.  Deleting so few keys is fast, so count nothing extra. */
    return ctx->program->cost == NOT_EXPENSIVE ? OK : operation_count_read(ctx, WORK_DELETE * n);
}

static enum err on_key_to_delete(const void *arg, struct slice key, struct version *version,
                                 enum list_choice *choice)
{
    enum err err = operation_on_counted_key(arg, key, version, choice);
    return err == OK ? count_deletes(arg, 1) : err;
}

enum err delete_plan(const struct operation_context *ctx)
{
    const struct kv_op *op = ctx->op;
    if (op->scope == SCOPE_KEY || ctx->program->cost == EXPENSIVE_READS)
        return OK;
    if (ctx->command->type == COMMAND_PROGRAM)
        return operation_list(ctx, list_query_of(op), on_key_to_delete);
    /* The command is a COMMAND_END_LEASE, which deletes all keys of the lease. */
    const struct lease *lease = statemachine_lease(ctx->sm, ctx->command->lease.id);
    /* statemachine_lease does not find own leases (own_leases.h), so count 1 for NULL. */
    uint64_t n_keys = lease != NULL ? lease->n_keys : 1;
    enum err err = operation_count_read(ctx, WORK_ROW * n_keys);
    return err == OK ? count_deletes(ctx, n_keys) : err;
}
