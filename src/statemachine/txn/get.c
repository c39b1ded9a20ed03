/* get.c - reads a key or lists a range into the result of a transaction. */
#include <statemachine/txn/get.h>

#include <base/pattern.h>
#include <statemachine/mvcc/read_costs.h>
#include <statemachine/mvcc/versions.h>
#include <statemachine/mvcc/work.h>
#include <statemachine/statemachine_private.h>
#include <statemachine/txn/program.h>
#include <wire/command/command_program.h>
#include <wire/kv.h>

enum err get_defer(const struct step *step)
{
    uint64_t as_of = step->op->as_of;
    if (as_of > step->program->revision)
        return ERR_OUT_OF_RANGE;
    if (as_of != 0 && as_of < step->sm->mvcc.compacted)
        return ERR_COMPACTED;
    step->result->deferred = true;
    step->result->view = as_of != 0 ? kv_view_at(as_of) : operation_view(step->program);
    return OK;
}

enum err get_key(const struct step *step, struct slice key, struct version *version)
{
    size_t size = step->program->values.size;
    size_t total = size + key.size + version->row.value_size;
    if (total > INLINE_BYTES_MAX && step->op->deferrable)
        return get_defer(step);
    if (exceeds_result_limit(step->program->cost, total))
        return ERR_TOO_LARGE;
    enum err err = mvcc_read_value(&step->sm->mvcc, key, version, step->work);
    if (err == OK && step->op->type == KV_GET)
        err = operation_report_time_left(step, version->row.lease);
    if (err != OK)
        return err;
    const struct kv_item item = version_item(key, version, true);
    encoded_items_add(&step->program->values, &item);
    return operation_count_result(step, size);
}

/* The mvcc_list filter for a listing with a pattern or a delimiter.  Keys are tested against the
 * pattern here, not in mvcc_list, because even the keys that do not match must count toward the
 * transaction's read limit. */
static enum err on_searched_key(const void *arg, struct slice key, struct version *version,
                                enum list_choice *choice)
{
    const struct step *step = arg;
    uint64_t match_work = 0, delimiter_work = 0;
    if (step->pattern != NULL && !mvcc_matches(step->pattern, key, &match_work))
        *choice = LIST_SKIP;
    work_spend(step->work, match_work);
    /* Each folder costs a search for the delimiter, and a seek past the other keys with that
     * prefix. */
    if (*choice == LIST_ADD && step->op->delimiter.size > 0)
        delimiter_work = delimiter_search_work(step->op->delimiter, key.size) + WORK_LOOKUP +
                         key_extra_work(key);
    enum err err = operation_count_read(step, match_work + delimiter_work);
    return err == OK ? operation_on_listed_key(arg, key, version, choice) : err;
}

/* Lists the keys in the range of `query` that match the pattern op->match.  If op->delimiter is
 * set, keys are grouped into folders.  The result goes to step->program->page.  Sets
 * step->program->is_range_unfinished if the time budget runs out first. */
static enum err list_searched(const struct step *step, struct list_query query)
{
    const struct kv_op *op = step->op;
    unsigned char bounds[PATTERN_BOUNDS_SIZE];
    struct pattern pattern;
    struct step searching = *step;
    searching.pattern = mvcc_compile(op->match, &pattern, step->work);
    if (searching.pattern != NULL)
        pattern_narrow(op->match, bounds, &query.start, &query.end);
    query.delimiter = op->delimiter;
    /* Count the compilation toward the transaction's read limit only once, and not again when a
     * paused search resumes (`is_range_unfinished`).  Nodes pause at different points, but must all
     * agree on whether the transaction exceeds the limit. */
    bool counts_compilation = searching.pattern != NULL && !step->program->is_range_unfinished;
    enum err err =
        counts_compilation ? operation_count_read(step, pattern_compile_work(&pattern)) : OK;
    return err == OK ? operation_list(&searching, query, on_searched_key) : err;
}

enum err get_range(const struct step *step)
{
    struct program_state *program = step->program;
    const struct kv_op *op = step->op;
    struct list_query query = list_query_of(op);
    size_t size = program->values.size;
    query.limit = (uint32_t)op->number;
    query.value_max = returned_bytes_max(program->cost);
    bool searches = kv_op_is_list(op) && (op->match.size > 0 || op->delimiter.size > 0);
    enum err err = searches ? list_searched(step, query)
                            : operation_list(step, query, operation_on_listed_key);
    if (err != OK || program->is_range_unfinished)
        return err;
    if (exceeds_result_limit(program->cost, size + program->page.items.size))
        return ERR_TOO_LARGE;
    step->result->more = program->page.more;
    encoded_items_append(&program->values, encoded_items_slice(&program->page.items));
    return operation_count_result(step, size);
}
