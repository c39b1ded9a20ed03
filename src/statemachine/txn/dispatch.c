/* dispatch.c - checks the condition and the limits that operations share, and calls the function
 * for the type of the operation. */
#include <statemachine/txn/dispatch.h>

#include <base/limits.h>
#include <base/panic.h>
#include <statemachine/mvcc/read_costs.h>
#include <statemachine/mvcc/versions.h>
#include <statemachine/txn/append.h>
#include <statemachine/txn/delete.h>
#include <statemachine/txn/get.h>
#include <statemachine/txn/guard.h>
#include <statemachine/txn/pop.h>
#include <statemachine/txn/put.h>
#include <wire/command/command_program.h>
#include <wire/kv.h>

static enum err check_condition(const struct operation_context *ctx, const struct version *version)
{
    const struct kv_op *op = ctx->op;
    uint64_t revision = version != NULL ? version->row.at.revision : 0;
    bool holds = op->condition == CONDITION_EXISTS ? version != NULL : op->revision == revision;
    if (op->condition == CONDITION_NONE || holds)
        return OK;
    ctx->program->outcome.failed_revision = revision;
    return ERR_CONDITION_FAILED;
}

static enum err run_on_key(const struct operation_context *ctx)
{
    const struct kv_op *op = ctx->op;
    struct kv_position view = operation_view(ctx->program);
    struct version found;
    enum err err = mvcc_find(&ctx->sm->mvcc, view, op->key, &found, ctx->work);
    struct version *version = err == OK ? &found : NULL;
    if (err == OK)
        err = operation_refuse_overdue(ctx, version);
    if (err == OK || err == ERR_KEY_NOT_FOUND)
        err = check_condition(ctx, version);
    if (err != OK)
        return err;
    switch (op->type) {
    case KV_SET:
        return put_set(ctx, op->key, version, op->value);
    case KV_ADD:
        return put_add(ctx, version);
    case KV_TOUCH:
        return put_touch(ctx, version);
    case KV_GUARD:
        return guard_key(ctx, op->key, version);
    case KV_GET:
        return version != NULL ? get_key(ctx, op->key, version) : OK;
    case KV_DELETE:
        if (version != NULL)
            delete_key(ctx, op->key, version);
        return OK;
    case KV_SKIP:
    case KV_REVERT:
    case KV_IMPORT:
    case KV_APPEND:
    case KV_POP:
        break;
    }
    ASSERT(false); /* These run elsewhere, or do not decode with a single key. */
}

enum err dispatch_run(const struct operation_context *ctx)
{
    const struct kv_op *op = ctx->op;
    if (op->deferrable && (op->scope != SCOPE_KEY || op->as_of != 0))
        return get_defer(ctx);
    if (op->scope == SCOPE_KEY)
        return run_on_key(ctx);
    if (op->type == KV_APPEND)
        return append_run(ctx);
    if (!ctx->program->is_range_unfinished) {
        ctx->program->ranges++;
        if (ctx->program->ranges > PROGRAM_RANGES_MAX ||
            operation_count_read(ctx, WORK_LOOKUP) != OK)
            return ERR_TOO_LARGE;
    }
    if (op->type == KV_GUARD)
        return guard_range(ctx);
    if (op->type == KV_GET)
        return get_range(ctx);
    if (op->type == KV_POP)
        return pop_run(ctx);
    ASSERT(op->type == KV_DELETE);
    return ctx->program->is_trial ? delete_simulate_range(ctx) : delete_range(ctx);
}

enum err dispatch_plan(const struct operation_context *ctx)
{
    if (ctx->op->type == KV_GUARD)
        return dispatch_run(ctx);
    return ctx->op->type == KV_DELETE ? delete_plan(ctx) : OK;
}
