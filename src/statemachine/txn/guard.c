/* guard.c - evaluates a comparison for a key, or for all keys of a range. */
#include <statemachine/txn/guard.h>

#include <statemachine/mvcc/versions.h>
#include <statemachine/txn/integer.h>
#include <wire/command/command_program.h>
#include <wire/kv.h>

static uint64_t number_of(const struct kv_item *item, enum kv_aspect aspect)
{
    switch (aspect) {
    case ASPECT_REVISION:
        return item->revision;
    case ASPECT_CREATE_REVISION:
        return item->create_revision;
    case ASPECT_VERSION:
        return item->version;
    case ASPECT_LEASE:
        return item->lease;
    default:
        return 1; /* For ASPECT_EXISTS, an existing key has the value 1. */
    }
}

static bool guard_reads_value(const struct kv_op *guard)
{
    return guard->aspect == ASPECT_VALUE || guard->aspect == ASPECT_NUMBER;
}

static bool guard_holds_for_number(const struct kv_op *guard, int64_t number)
{
    int64_t operand = (int64_t)guard->number;
    return kv_relation_holds(guard->relation, (number > operand) - (number < operand));
}

/* Evaluates the comparison `guard` for one key, and stores the outcome in *holds.  `item` is NULL
 * if the key does not exist. */
static enum err guard_test(const struct kv_op *guard, const struct kv_item *item, bool *holds)
{
    int64_t number = item != NULL ? (int64_t)number_of(item, guard->aspect) : 0;
    if (guard->aspect == ASPECT_NUMBER && item != NULL && !integer_parse(item->value, &number))
        return ERR_NO_INTEGER;
    if (guard->aspect != ASPECT_VALUE)
        *holds = guard_holds_for_number(guard, number);
    else
        *holds = item != NULL &&
                 kv_relation_holds(guard->relation, slice_compare(item->value, guard->value));
    return OK;
}

enum err guard_key(const struct operation_context *ctx, struct slice key, struct version *version)
{
    bool with_value = guard_reads_value(ctx->op);
    enum err err = with_value ? operation_read_value(ctx, key, version) : OK;
    if (err != OK)
        return err;
    if (version == NULL)
        return guard_test(ctx->op, NULL, &ctx->result->holds);
    const struct kv_item item = version_item(key, version, with_value);
    return guard_test(ctx->op, &item, &ctx->result->holds);
}

/* The filter that mvcc_list calls for each key when a condition must hold for a whole range.  Ends
 * the scan at the first key for which the condition is false. */
static enum err on_compared_key(const void *arg, struct slice key, struct version *version,
                                enum list_choice *choice)
{
    const struct operation_context *ctx = arg;
    enum err err = guard_reads_value(ctx->op) ? OK : operation_count_key(ctx, key);
    if (err == OK)
        err = operation_refuse_overdue(ctx, version);
    if (err == OK)
        err = guard_key(ctx, key, version);
    ctx->program->range_keys++;
    *choice = ctx->result->holds ? LIST_SKIP : LIST_STOP;
    return err;
}

enum err guard_range(const struct operation_context *ctx)
{
    const struct kv_op *op = ctx->op;
    bool counts = op->aspect == ASPECT_COUNT;
    enum err err =
        operation_list(ctx, list_query_of(op), counts ? operation_on_counted_key : on_compared_key);
    if (err != OK || ctx->program->is_range_unfinished)
        return err;
    if (counts)
        ctx->result->holds = guard_holds_for_number(op, (int64_t)ctx->program->range_keys);
    else if (ctx->program->range_keys == 0 && op->holds_if_empty)
        ctx->result->holds = true;
    else if (ctx->program->range_keys == 0)
        return guard_test(op, NULL, &ctx->result->holds);
    return OK;
}
