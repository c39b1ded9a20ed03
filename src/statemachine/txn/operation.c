/* operation.c - reads keys for the operations of a transaction, and counts what they read.
 *
 * For a range, mvcc_list passes each key to a filter function.  The filter counts the key
 * against `program->read_left`, and can end the scan.  So no key is read without being counted. */
#include <statemachine/txn/operation.h>

#include <base/limits.h>
#include <statemachine/charges.h>
#include <statemachine/lease/lease_store.h>
#include <statemachine/mvcc/ranges.h>
#include <statemachine/mvcc/read_costs.h>
#include <statemachine/mvcc/versions.h>
#include <statemachine/mvcc/work.h>
#include <statemachine/txn/program.h>

enum err operation_read_value(const struct step *step, struct slice key, struct version *version)
{
    if (version == NULL)
        return OK;
    enum err err = operation_count_key(step, key);
    if (err == OK)
        err = operation_count_read(step, WORK_LOOKUP + version->row.value_size / WORK_READ_BYTES);
    return err == OK ? mvcc_read_value(&step->sm->mvcc, key, version, step->work) : err;
}

enum err operation_refuse_overdue(const struct step *step, const struct version *version)
{
    struct program_state *program = step->program;
    program->overdue_lease = version->row.lease;
    return leases_refuse_overdue(step->sm, version->row.lease, program->overdue_ms, step->work);
}

enum err operation_list(const struct step *step, struct list_query query, list_filter_fn *filter)
{
    struct program_state *program = step->program;
    query.filter = filter;
    query.arg = step;
    enum err err =
        mvcc_list(&step->sm->mvcc, operation_view(program), &query, &program->page, step->work);
    program->is_range_unfinished = !program->page.complete;
    return err;
}

enum err operation_count_result(const struct step *step, size_t old_size)
{
    const struct program_state *program = step->program;
    size_t appended = program->values.size - old_size;
    step->result->value.size += appended;
    work_spend(step->work, appended / WORK_READ_BYTES);
    if (program->values.size > BATCH_RESULT_MAX)
        return ERR_TOO_LARGE;
    bool is_logged = program == step->sm->program;
    return is_logged ? charges_check_result(step->sm, program->outcome.n, program->values.size)
                     : OK;
}

enum err operation_report_time_left(const struct step *step, uint64_t lease)
{
    return leases_report_time_left(step->sm, lease, step->program->lease_clock_ms, step->result,
                                   step->work);
}

bool operation_covers(const struct kv_op *range, struct slice key)
{
    return range->scope == SCOPE_PREFIX ? slice_has_prefix(key, range->key)
                                        : kv_range_contains(range->key, range->end, key);
}

bool operation_is_hidden(const struct step *step, struct slice key, uint64_t revision)
{
    const struct program_state *program = step->program;
    for (uint32_t i = 0; i < program->n_hidden; i++)
        if (revision <= program->revision &&
            operation_covers(&step->command->ops[program->hidden[i]], key))
            return true;
    return false;
}

enum err operation_on_listed_key(const void *arg, struct slice key, struct version *version,
                                 enum list_choice *choice)
{
    const struct step *step = arg;
    const struct program_state *program = step->program;
    /* Skip a key that counts as deleted but is still stored.  Such keys exist in a trial, which
     * merely simulates range deletes. */
    if (operation_is_hidden(step, key, version->row.at.revision))
        *choice = LIST_SKIP;
    /* A get reads a key's value only while its result has fewer keys than the limit, op->number.
     * After that, the scan visits one more key just to learn whether the range has more keys. */
    bool reads_value =
        *choice == LIST_ADD && step->op->type == KV_GET && program->page.n < step->op->number;
    work_spend(step->work, program->n_hidden);
    enum err err = operation_count_key(step, key);
    if (err == OK && *choice == LIST_ADD && step->op->type == KV_GET)
        err = operation_refuse_overdue(step, version);
    uint64_t value_work = reads_value ? WORK_LOOKUP : 0;
    return err == OK ? operation_count_read(step, program->n_hidden + value_work) : err;
}

enum err operation_on_counted_key(const void *arg, struct slice key, struct version *version,
                                  enum list_choice *choice)
{
    const struct step *step = arg;
    step->program->range_keys++;
    bool exceeds_operand = (int64_t)step->program->range_keys > (int64_t)step->op->number;
    bool is_comparison_decided = step->op->type == KV_GUARD && exceeds_operand;
    *choice = is_comparison_decided ? LIST_STOP : LIST_SKIP;
    enum err err = operation_count_key(step, key);
    return err == OK && step->op->type == KV_GUARD ? operation_refuse_overdue(step, version) : err;
}

struct slice operation_first_key(const struct program_state *program)
{
    struct kv_item item = { 0 };
    encoded_items_next(&program->page.items, &(size_t){ 0 }, &item);
    return item.key;
}
