/* get.c - reads a key or lists a range into the result of a transaction. */
#include <statemachine/txn/get.h>

#include <base/pattern.h>
#include <statemachine/mvcc/read_costs.h>
#include <statemachine/mvcc/versions.h>
#include <statemachine/mvcc/work.h>
#include <statemachine/statemachine_private.h>
#include <statemachine/txn/program_state.h>
#include <wire/command/command_program.h>
#include <wire/kv.h>

enum err get_defer(const struct operation_context *ctx)
{
    uint64_t as_of = ctx->op->as_of;
    if (as_of > ctx->program->revision)
        return ERR_OUT_OF_RANGE;
    if (as_of != 0 && as_of < ctx->sm->mvcc.compacted)
        return ERR_COMPACTED;
    ctx->result->deferred = true;
    ctx->result->view = as_of != 0 ? kv_view_at(as_of) : operation_view(ctx->program);
    return OK;
}

enum err get_key(const struct operation_context *ctx, struct slice key, struct version *version)
{
    size_t size = ctx->program->values.size;
    size_t total = size + key.size + version->row.value_size;
    if (total > INLINE_BYTES_MAX && ctx->op->deferrable)
        return get_defer(ctx);
    if (exceeds_result_limit(ctx->program->cost, total))
        return ERR_TOO_LARGE;
    enum err err = mvcc_read_value(&ctx->sm->mvcc, key, version, ctx->work);
    if (err == OK && ctx->op->type == KV_GET)
        err = operation_report_time_left(ctx, version->row.lease);
    if (err != OK)
        return err;
    const struct kv_item item = version_item(key, version, true);
    encoded_items_add(&ctx->program->values, &item);
    return operation_count_result(ctx, size);
}

/* The mvcc_list filter for a listing with a pattern or a delimiter.  Keys are tested against the
 * pattern here, not in mvcc_list, because even the keys that do not match must count toward the
 * transaction's read limit. */
static enum err on_searched_key(const void *arg, struct slice key, struct version *version,
                                enum list_choice *choice)
{
    const struct operation_context *ctx = arg;
    uint64_t match_work = 0, delimiter_work = 0;
    if (ctx->pattern != NULL && !mvcc_matches(ctx->pattern, key, &match_work))
        *choice = LIST_SKIP;
    work_spend(ctx->work, match_work);
    /* Each folder costs a search for the delimiter, and a seek past the other keys with that
     * prefix. */
    if (*choice == LIST_ADD && ctx->op->delimiter.size > 0)
        delimiter_work =
            delimiter_search_work(ctx->op->delimiter, key.size) + WORK_LOOKUP + key_extra_work(key);
    enum err err = operation_count_read(ctx, match_work + delimiter_work);
    return err == OK ? operation_on_listed_key(arg, key, version, choice) : err;
}

/* Lists the keys in the range of `query` that match the pattern op->match.  If op->delimiter is
 * set, keys are grouped into folders.  The result goes to ctx->program->page.  Sets
 * ctx->program->is_range_unfinished if the time budget runs out first. */
static enum err list_searched(const struct operation_context *ctx, struct list_query query)
{
    const struct kv_op *op = ctx->op;
    unsigned char bounds[PATTERN_BOUNDS_SIZE];
    struct pattern pattern;
    struct operation_context searching = *ctx;
    searching.pattern = mvcc_compile(op->match, &pattern, ctx->work);
    if (searching.pattern != NULL)
        pattern_narrow(op->match, bounds, &query.start, &query.end);
    query.delimiter = op->delimiter;
    /* Count the compilation toward the transaction's read limit only once, and not again when a
     * paused search resumes (`is_range_unfinished`).  Nodes pause at different points, but must all
     * agree on whether the transaction exceeds the limit. */
    bool counts_compilation = searching.pattern != NULL && !ctx->program->is_range_unfinished;
    enum err err =
        counts_compilation ? operation_count_read(ctx, pattern_compile_work(&pattern)) : OK;
    return err == OK ? operation_list(&searching, query, on_searched_key) : err;
}

enum err get_range(const struct operation_context *ctx)
{
    struct program_state *program = ctx->program;
    const struct kv_op *op = ctx->op;
    struct list_query query = list_query_of(op);
    size_t size = program->values.size;
    query.limit = (uint32_t)op->number;
    query.value_max = returned_bytes_max(program->cost);
    bool searches = kv_op_is_list(op) && (op->match.size > 0 || op->delimiter.size > 0);
    enum err err =
        searches ? list_searched(ctx, query) : operation_list(ctx, query, operation_on_listed_key);
    if (err != OK || program->is_range_unfinished)
        return err;
    if (exceeds_result_limit(program->cost, size + program->page.items.size))
        return ERR_TOO_LARGE;
    ctx->result->more = program->page.more;
    encoded_items_append(&program->values, encoded_items_slice(&program->page.items));
    return operation_count_result(ctx, size);
}
