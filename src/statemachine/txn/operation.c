/* operation.c - reads keys for the operations of a transaction, and counts what they read.
 *
 * For a range, mvcc_list passes each key to a filter function.  The filter counts the key
 * against `program->read_left`, and can end the scan.  So no key is read without being counted. */
#include <statemachine/txn/operation.h>

#include <base/limits.h>
#include <statemachine/charges.h>
#include <statemachine/lease/lease_store.h>
#include <statemachine/mvcc/ranges.h>
#include <statemachine/mvcc/versions.h>
#include <statemachine/mvcc/work.h>

enum err operation_read_value(const struct operation_context *ctx, struct slice key,
                              struct version *version)
{
    if (version == NULL)
        return OK;
    enum err err = operation_count_key(ctx, key);
    if (err == OK)
        err = operation_count_read(ctx, WORK_LOOKUP + version->row.value_size / WORK_READ_BYTES);
    return err == OK ? mvcc_read_value(&ctx->sm->mvcc, key, version, ctx->work) : err;
}

enum err operation_refuse_overdue(const struct operation_context *ctx,
                                  const struct version *version)
{
    struct program_state *program = ctx->program;
    program->overdue_lease = version->row.lease;
    return leases_refuse_overdue(ctx->sm, version->row.lease, program->overdue_ms, ctx->work);
}

enum err operation_list(const struct operation_context *ctx, struct list_query query,
                        list_filter_fn *filter)
{
    struct program_state *program = ctx->program;
    query.filter = filter;
    query.arg = ctx;
    enum err err =
        mvcc_list(&ctx->sm->mvcc, operation_view(program), &query, &program->page, ctx->work);
    program->is_range_unfinished = !program->page.complete;
    return err;
}

enum err operation_count_result(const struct operation_context *ctx, size_t old_size)
{
    const struct program_state *program = ctx->program;
    size_t appended = program->values.size - old_size;
    ctx->result->value.size += appended;
    work_spend(ctx->work, appended / WORK_READ_BYTES);
    if (program->values.size > BATCH_RESULT_MAX)
        return ERR_TOO_LARGE;
    bool is_logged = program == ctx->sm->program;
    return is_logged ? charges_check_result(ctx->sm, program->outcome.n, program->values.size) : OK;
}

enum err operation_report_time_left(const struct operation_context *ctx, uint64_t lease)
{
    return leases_report_time_left(ctx->sm, lease, ctx->program->lease_clock_ms, ctx->result,
                                   ctx->work);
}

bool operation_is_hidden(const struct operation_context *ctx, struct slice key, uint64_t revision)
{
    const struct program_state *program = ctx->program;
    for (uint32_t i = 0; i < program->n_hidden; i++)
        if (revision <= program->revision &&
            kv_op_covers(&ctx->command->ops[program->hidden[i]], key))
            return true;
    return false;
}

enum err operation_on_listed_key(const void *arg, struct slice key, struct version *version,
                                 enum list_choice *choice)
{
    const struct operation_context *ctx = arg;
    const struct program_state *program = ctx->program;
    /* Skip a key that counts as deleted but is still stored.  Such keys exist in a trial, which
     * merely simulates range deletes. */
    if (operation_is_hidden(ctx, key, version->row.at.revision))
        *choice = LIST_SKIP;
    /* A get reads a key's value only while its result has fewer keys than the limit, op->number.
     * After that, the scan visits one more key just to learn whether the range has more keys. */
    bool reads_value =
        *choice == LIST_ADD && ctx->op->type == KV_GET && program->page.n < ctx->op->number;
    work_spend(ctx->work, program->n_hidden);
    enum err err = operation_count_key(ctx, key);
    if (err == OK && *choice == LIST_ADD && ctx->op->type == KV_GET)
        err = operation_refuse_overdue(ctx, version);
    uint64_t value_work = reads_value ? WORK_LOOKUP : 0;
    return err == OK ? operation_count_read(ctx, program->n_hidden + value_work) : err;
}

enum err operation_on_counted_key(const void *arg, struct slice key, struct version *version,
                                  enum list_choice *choice)
{
    const struct operation_context *ctx = arg;
    ctx->program->range_keys++;
    bool exceeds_operand = (int64_t)ctx->program->range_keys > (int64_t)ctx->op->number;
    bool is_comparison_decided = ctx->op->type == KV_GUARD && exceeds_operand;
    *choice = is_comparison_decided ? LIST_STOP : LIST_SKIP;
    enum err err = operation_count_key(ctx, key);
    return err == OK && ctx->op->type == KV_GUARD ? operation_refuse_overdue(ctx, version) : err;
}

struct slice operation_first_key(const struct program_state *program)
{
    struct kv_item item = { 0 };
    encoded_items_next(&program->page.items, &(size_t){ 0 }, &item);
    return item.key;
}
