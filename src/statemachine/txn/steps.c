/* steps.c - sets, adds, deletes, gets and guards, on one key or on a range.
 *
 * Ranges are read from the range engine, a page at a time.  Limits count only what every node sees
 * alike: live keys and their values, not the work, which depends on flushes and sweeps. */
#include "steps.h"

#include "evaluate.h"

enum {
    INLINE_BYTES_MAX = 64 * 1024, /* of results; further gets are deferred, or expensive */
    WORK_COPY_BYTES = 16,         /* written and flushed in one unit */
};

static struct kv_position current_view(const struct program_run *run)
{
    return (struct kv_position){ run->revision + 1, run->changes };
}

static enum err count_read(const struct step *step, uint64_t work)
{
    return (step->run->read_left -= (int64_t)work) < 0 ? ERR_TOO_LARGE : OK;
}

static enum err count_item(const struct step *step, struct slice key, size_t size, bool with_value)
{
    uint64_t value_work = with_value ? WORK_LOOKUP + size / WORK_READ_BYTES : 0;
    return count_read(step, 1 + WORK_ITEM + key_extra_work(key) + value_work);
}

/* `version` NULL: the key is absent. */
static enum err read_value(const struct step *step, struct version *version)
{
    if (version == NULL)
        return OK;
    enum err err = count_item(step, step->op->key, version->row.value_size, true);
    return err == OK ? mvcc_read_value(&step->sm->mvcc, step->op->key, version, step->work) : err;
}

/* The next items of the operation's range, into run->page. */
static enum err read_page(const struct step *step, bool keys_only)
{
    struct list_query query = list_query_of(step->op);
    query.keys_only = keys_only;
    query.bytes_max = STEP_LIST_BYTES;
    query.value_max = (uint64_t)step->run->read_max * WORK_READ_BYTES; /* it would begin a page */
    list_result_continue(&step->run->page);
    enum err err =
        mvcc_list(&step->sm->mvcc, current_view(step->run), &query, &step->run->page, step->work);
    step->run->in_range = !step->run->page.complete || step->run->page.more;
    return err;
}

/* Accounts for what was appended to run->values since it had this size. */
static enum err add_value(const struct step *step, size_t before)
{
    const struct program_run *run = step->run;
    step->result->value.size = run->values.size - before;
    if (run->values.size > BATCH_RESULT_MAX)
        return ERR_TOO_LARGE;
    bool is_logged = run == step->sm->run;
    return is_logged ? charges_check_result(step->sm, run->outcome.n, run->values.size) : OK;
}

/* ---- writes.  `before`: the key's latest version, or NULL. */

static enum err put(const struct step *step, const struct version *before, struct slice value,
                    uint64_t lease)
{
    struct index_row row;
    const struct index_row *old = before != NULL ? &before->row : NULL;
    struct growth growth = { 0 };
    growth_add_put(&growth, step->sm->mvcc.charge_rule, step->op->key.size, old, value.size,
                   lease != 0);
    if (step->run->is_trial) /* it has not freed the quota of its range */
        growth.data_bytes = 0;
    enum err err = charges_check(step->sm, growth);
    if (err == OK)
        err = mvcc_put(&step->sm->mvcc, step->op->key, old, value, lease, &row, step->work);
    if (err != OK)
        return err;
    leases_move(step->sm, step->op->key, before != NULL ? before->row.lease : 0, lease);
    step->run->changes++;
    step->result->created = before == NULL;
    step->result->revision = row.at.revision;
    step->result->create_revision = row.create_revision;
    step->result->version = row.version;
    return OK;
}

/* Since an earlier put's check, the lease has gained only keys that the program may write. */
static bool lease_is_authorized(const struct step *step)
{
    for (uint32_t i = step->run->next; step->op->ttl_ms == 0 && i-- > 0;)
        if (step->command->ops[i].lease == step->op->lease &&
            step->run->outcome.results[i].type == KV_SET)
            return true;
    return false;
}

static enum err set(const struct step *step, struct version *before)
{
    const struct kv_op *op = step->op;
    uint64_t as = op->lease == 0 || lease_is_authorized(step) ? 0 : step->command->as;
    enum err err =
        op->lease != 0 ? leases_prepare(step->sm, op, as, step->work, &step->run->read_left) : OK;
    if (err != OK)
        return err;
    if (op->keep_value) /* the request's size does not limit the copy, which may be rolled back */
        err = count_read(step, before->row.value_size / WORK_COPY_BYTES);
    if (err == OK && op->keep_value)
        err = read_value(step, before);
    step->result->put_bytes = op->keep_value ? before->value.size : 0;
    if (err == OK)
        err = put(step, before, op->keep_value ? before->value : op->value,
                  op->keep_lease ? before->row.lease : op->lease);
    if (err != OK && op->ttl_ms > 0) /* no change names the new lease, so a rollback misses it */
        leases_drop(step->sm, op->lease);
    return err;
}

/* The key keeps its lease. */
static enum err add(const struct step *step, struct version *before)
{
    char text[INTEGER_TEXT_MAX + 1];
    size_t size = step->run->values.size;
    enum err err = read_value(step, before);
    if (err == OK)
        err = integer_add(before != NULL ? &before->value : NULL, (int64_t)step->op->number, text);
    if (err != OK)
        return err;
    kv_page_append(&step->run->values, slice_text(text));
    err = add_value(step, size);
    return err == OK ? put(step, before, slice_text(text), before != NULL ? before->row.lease : 0)
                     : err;
}

static void delete_key(const struct step *step, struct slice key, const struct version *before)
{
    mvcc_delete(&step->sm->mvcc, key, &before->row, step->work);
    leases_move(step->sm, key, before->row.lease, 0);
    step->run->changes++;
    step->result->deleted++;
}

/* The keys in run->page. */
static enum err delete_page(const struct step *step, bool of_lease)
{
    struct mvcc *mvcc = &step->sm->mvcc;
    struct kv_item item;
    struct version before;
    enum err err = OK;
    mvcc->tables.open.dense = !of_lease;
    for (size_t at = 0; err == OK && kv_page_next(&step->run->page.items, &at, &item);) {
        err = mvcc_find(mvcc, mvcc_end(mvcc), item.key, &before, step->work);
        if (err == OK)
            delete_key(step, item.key, &before);
    }
    mvcc->tables.open.dense = false;
    return err == ERR_KEY_NOT_FOUND ? ERR_CORRUPT : err;
}

static enum err delete_range(const struct step *step)
{
    enum err err = read_page(step, true);
    return err == OK ? delete_page(step, false) : err;
}

static bool covers(const struct kv_op *range, struct slice key)
{
    return range->scope == SCOPE_PREFIX ? slice_has_prefix(key, range->key)
                                        : kv_range_contains(range->key, range->end, key);
}

/* A trial deletes only the keys that other operations name, and hides the rest from lists. */
static enum err delete_named_keys(const struct step *step)
{
    const struct command *command = step->command;
    struct mvcc *mvcc = &step->sm->mvcc;
    step->run->hidden[step->run->n_hidden++] = step->run->next;
    for (const struct kv_op *op = command->ops; op < command->ops + command->n; op++) {
        struct version before;
        if (op->type == KV_SKIP || op->scope != SCOPE_KEY || !covers(step->op, op->key))
            continue;
        enum err err = mvcc_find(mvcc, mvcc_end(mvcc), op->key, &before, step->work);
        if (err == OK)
            delete_key(step, op->key, &before);
        else if (err != ERR_KEY_NOT_FOUND)
            return err;
    }
    work_spend(step->work, command->n);
    return OK;
}

enum err operation_end_lease(const struct step *step, uint64_t lease)
{
    struct list_result *page = &step->run->page;
    enum err err = step->run->in_range
                       ? OK
                       : leases_authorize(step->sm, lease, step->command->as, ACCESS_WRITE,
                                          step->work, &step->run->read_left);
    if (err != OK)
        return err;
    list_result_continue(page);
    err = leases_list_keys(step->sm, lease, NO_ROW, STEP_LIST_BYTES, page, step->work);
    step->run->in_range = !page->complete || page->more;
    return err == OK ? delete_page(step, true) : err;
}

/* ---- gets */

static enum err defer(const struct step *step)
{
    uint64_t as_of = step->op->as_of;
    if (as_of > step->run->revision)
        return ERR_OUT_OF_RANGE;
    if (as_of != 0 && as_of < step->sm->mvcc.compacted)
        return ERR_COMPACTED;
    step->result->deferred = true;
    step->result->view = as_of != 0 ? kv_view_at(as_of) : current_view(step->run);
    return OK;
}

static enum err get(const struct step *step, struct version *version)
{
    struct slice key = step->op->key;
    size_t size = step->run->values.size;
    bool is_large = size + key.size + version->row.value_size > INLINE_BYTES_MAX;
    if (is_large && (step->op->deferrable || step->run->cost == NOT_EXPENSIVE))
        return step->op->deferrable ? defer(step) : ERR_TOO_LARGE;
    enum err err = mvcc_read_value(&step->sm->mvcc, key, version, step->work);
    if (err != OK)
        return err;
    const struct kv_item item = version_item(key, version, true);
    kv_page_add(&step->run->values, &item);
    return add_value(step, size);
}

/* Counts each key that a list visits.  True: a trial has left it in a deleted range. */
static bool on_listed_key(const void *arg, struct slice key, uint64_t revision)
{
    const struct step *step = arg;
    const struct program_run *run = step->run;
    work_spend(step->work, WORK_ITEM + run->n_hidden);
    (void)count_read(step, 1 + WORK_ITEM + key_extra_work(key) + run->n_hidden);
    for (uint32_t i = 0; i < run->n_hidden; i++)
        if (revision <= run->revision && covers(&step->command->ops[run->hidden[i]], key))
            return true;
    return false;
}

static enum err get_range(const struct step *step)
{
    struct program_run *run = step->run;
    struct list_query query = list_query_of(step->op);
    size_t size = run->values.size;
    query.limit = (uint32_t)step->op->number;
    query.value_max = run->cost == NOT_EXPENSIVE ? INLINE_BYTES_MAX : 0;
    query.hides = on_listed_key;
    query.arg = step;
    enum err err = mvcc_list(&step->sm->mvcc, current_view(run), &query, &run->page, step->work);
    run->in_range = !run->page.complete;
    if (err == OK)
        err = count_read(step, 0);
    if (err != OK || run->in_range)
        return err;
    if (run->cost == NOT_EXPENSIVE && size + run->page.items.size > INLINE_BYTES_MAX)
        return ERR_TOO_LARGE;
    step->result->more = run->page.more;
    kv_page_append(&run->values, kv_page_slice(&run->page.items));
    return add_value(step, size);
}

/* ---- guards */

static enum err guard(const struct step *step, struct version *version)
{
    bool with_value = step->op->aspect == ASPECT_VALUE;
    enum err err = with_value ? read_value(step, version) : OK;
    struct kv_item item;
    if (err == OK && version != NULL)
        item = version_item(step->op->key, version, with_value);
    step->result->holds = err == OK && guard_holds(step->op, version != NULL ? &item : NULL);
    return err;
}

/* For a delete, only counts the keys. */
static enum err scan_range(const struct step *step)
{
    struct program_run *run = step->run;
    struct kv_item item;
    bool is_guard = step->op->type == KV_GUARD;
    enum err err = read_page(step, step->op->aspect != ASPECT_VALUE);
    if (err != OK)
        return err;
    for (size_t at = 0; kv_page_next(&run->page.items, &at, &item); run->range_keys++) {
        err = count_item(step, item.key, item.value.size, step->op->aspect == ASPECT_VALUE);
        if (err != OK || (is_guard && !guard_holds(step->op, &item))) {
            run->in_range = false;
            return err;
        }
    }
    step->result->holds =
        is_guard && !run->in_range &&
        (run->range_keys > 0 || step->op->holds_if_empty || guard_holds(step->op, NULL));
    return OK;
}

/* ---- any operation */

static enum err check_condition(const struct step *step, const struct version *version)
{
    const struct kv_op *op = step->op;
    uint64_t revision = version != NULL ? version->row.at.revision : 0;
    if (op->condition == CONDITION_NONE ||
        (op->condition == CONDITION_EXISTS ? version != NULL : op->revision == revision))
        return OK;
    step->run->outcome.failed_revision = revision;
    return ERR_CONDITION_FAILED;
}

static enum err run_on_key(const struct step *step)
{
    const struct kv_op *op = step->op;
    struct kv_position view = current_view(step->run);
    struct version found;
    enum err err = mvcc_find(&step->sm->mvcc, view, op->key, &found, step->work);
    struct version *version = err == OK ? &found : NULL;
    if (err == OK || err == ERR_KEY_NOT_FOUND)
        err = check_condition(step, version);
    if (err != OK)
        return err;
    switch (op->type) {
    case KV_SET:
        return set(step, version);
    case KV_ADD:
        return add(step, version);
    case KV_GUARD:
        return guard(step, version);
    case KV_GET:
        return version != NULL ? get(step, version) : OK;
    default:
        if (version != NULL)
            delete_key(step, op->key, version);
        return OK;
    }
}

enum err operation_run(const struct step *step)
{
    const struct kv_op *op = step->op;
    if (op->deferrable && (op->scope != SCOPE_KEY || op->as_of != 0))
        return defer(step);
    if (op->scope == SCOPE_KEY)
        return run_on_key(step);
    if (!step->run->in_range && ++step->run->ranges > PROGRAM_RANGES_MAX)
        return ERR_TOO_LARGE;
    if (op->type == KV_GUARD)
        return scan_range(step);
    if (op->type == KV_GET)
        return get_range(step);
    return step->run->is_trial ? delete_named_keys(step) : delete_range(step);
}

enum err operation_plan(const struct step *step)
{
    const struct kv_op *op = step->op;
    if (op->type == KV_GUARD)
        return operation_run(step);
    if (op->type != KV_DELETE || op->scope == SCOPE_KEY || step->run->cost == EXPENSIVE_READS)
        return OK;
    if (step->command->type == COMMAND_PROGRAM)
        return scan_range(step);
    const struct lease *lease = statemachine_lease(step->sm, step->command->lease.id);
    return count_read(step, (1 + WORK_ITEM) * lease->n_keys);
}
