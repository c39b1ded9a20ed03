/* program.c - steps through the operations of a transaction (a *program*, see command_program.h),
 * pauses when the time budget is spent, and rolls back after a failure.
 *
 * A program is run in up to three passes:
 *
 *   1. The guards are evaluated, which decides what operations are skipped.
 *   2. Some programs get a trial run, which is rolled back (see needs_trial).
 *   3. The remaining operations are applied.
 *
 * Guards must see the state from before the program, so they all run before the first change.
 * "Programs" in docs/internals/MVCC.md has more. */
#include <statemachine/txn/program.h>

#include <base/blob.h>
#include <statemachine/lease/lease_store.h>
#include <statemachine/mvcc/mvcc.h>
#include <statemachine/mvcc/read_costs.h>
#include <statemachine/mvcc/updates.h>
#include <statemachine/mvcc/versions.h>
#include <statemachine/txn/delete.h>
#include <statemachine/txn/dispatch.h>
#include <statemachine/txn/operation.h>
#include <statemachine/txn/revert.h>
#include <wire/command/command_program.h>

#include <stdlib.h>

/* The buffer for returned data is reused by the next transaction, unless it has grown beyond this
 * size. */
enum { VALUES_KEPT_MAX = 64 * 1024 };

struct program_run *program_run_new(void)
{
    return memory_new(sizeof(struct program_run));
}

void program_run_free(struct program_run *run)
{
    if (run == NULL)
        return;
    list_result_clear(&run->page);
    encoded_items_clear(&run->values);
    free(run->outcome.results);
    free(run);
}

void program_run_set_lease_clock(struct program_run *run, uint64_t clock_ms, uint64_t overdue_ms)
{
    run->lease_clock_ms = clock_ms;
    run->overdue_ms = overdue_ms;
}

uint64_t program_run_revision(const struct program_run *run)
{
    return run->revision;
}

uint64_t program_run_oldest(const struct program_run *run)
{
    return run->oldest;
}

size_t program_run_bytes(const struct program_run *run)
{
    return run->values.size + run->page.items.size;
}

/* Returns how much estimated processor time (work.h) a transaction may spend on reading in the
 * lowest cost class, NOT_EXPENSIVE (enum write_cost).  That is enough to read PAGE_BYTES_MAX bytes
 * of results, plus a small allowance for each operation. */
static int64_t ordinary_read_max(const struct command *command)
{
    enum { FIXED = PAGE_BYTES_MAX / WORK_READ_BYTES, PER_OP = 1 + WORK_ITEM + WORK_LOOKUP };
    uint64_t work = FIXED;
    for (uint32_t i = 0; i < command->n; i++)
        work += PER_OP + command->ops[i].value.size / WORK_READ_BYTES;
    return (int64_t)work;
}

/* Returns the estimated processor time (work.h) that a transaction may spend on reading. */
static int64_t read_max_of(enum write_cost cost_class, const struct command *command)
{
    if (cost_class == EXPENSIVE_READS)
        return PROGRAM_READ_MAX;
    if (cost_class == NOT_EXPENSIVE)
        return ordinary_read_max(command);
    return ordinary_read_max(command) + PROGRAM_READ_MAX / MODERATE_GROUP_MAX;
}

/* Resets the transaction to its first operation, and discards what its operations have read and
 * returned so far. */
static void rewind_run(struct program_run *run)
{
    run->next = 0;
    run->read_left = run->read_max;
    run->ranges = 0;
    run->n_hidden = 0;
    run->values.size = 0;
}

static void begin(struct program_run *run, uint64_t revision, const struct command *command)
{
    uint32_t n = command->type == COMMAND_PROGRAM ? command->n : 1;
    struct kv_result *results = run->outcome.results;
    if (n > run->capacity || results == NULL) {
        run->capacity = n > 0 ? n : 1;
        results = memory_grow(results, run->capacity, sizeof *results);
    }
    if (run->values.capacity > VALUES_KEPT_MAX)
        encoded_items_clear(&run->values);
    run->revision = run->oldest = revision;
    run->has_run_guards = false;
    run->read_max = read_max_of(run->cost, command);
    rewind_run(run);
    run->changes = 0;
    run->growth = (struct growth){ 0 };
    run->outcome = (struct command_result){ .n = n, .results = results };
}

static bool is_guard_or_skip(enum kv_op_type type)
{
    return type == KV_GUARD || type == KV_SKIP;
}

static bool can_fail(const struct kv_op *op)
{
    bool is_plain_delete =
        op->type == KV_DELETE && op->scope == SCOPE_KEY && op->condition == CONDITION_NONE;
    return !is_guard_or_skip(op->type) && !is_plain_delete;
}

/* Returns true if the transaction needs a trial run.  The trial is always rolled back, and the real
 * run follows only if the trial succeeded. */
static bool needs_trial(const struct command *command)
{
    bool deletes_range = false;
    for (uint32_t i = 0; command->type == COMMAND_PROGRAM && i < command->n; i++) {
        const struct kv_op *op = &command->ops[i];
        /* If `op` failed after a large range had been deleted, all those deletes would have to be
         * rolled back.  A client could thus hold up all other writes for seconds, as often as it
         * likes.  So find the failure in a trial run, which only simulates the range delete. */
        if (deletes_range && can_fail(op))
            return true;
        /* A revert can fail at any key or for lack of space.  A trial run finds such a failure
         * without writing any key.  A client's preview of a revert (`dry_run`) writes nothing
         * anyway, so it needs no trial. */
        if (op->type == KV_REVERT && !op->dry_run)
            return true;
        if (op->type == KV_DELETE && op->scope != SCOPE_KEY)
            deletes_range = true;
    }
    return false;
}

static void end_range(struct program_run *run)
{
    list_result_clear(&run->page);
    run->is_range_unfinished = false;
    run->range_keys = 0;
    run->available_jobs = 0;
}

/* Moves run->next past the finished operation `op`.  If `op` is a jump (KV_SKIP) or a false
 * condition (KV_GUARD), also moves past the next `op->skip` operations, and marks them as
 * skipped. */
static void advance(struct program_run *run, const struct kv_op *op)
{
    const struct kv_result *result = &run->outcome.results[run->next];
    run->next++;
    if (op->scope != SCOPE_KEY)
        end_range(run);
    if (op->type != KV_SKIP && (op->type != KV_GUARD || result->holds))
        return;
    if (op->type == KV_GUARD)
        run->outcome.otherwise = true;
    for (uint32_t i = 0; i < op->skip; i++)
        run->outcome.results[run->next + i] = (struct kv_result){ .type = KV_SKIP };
    run->next += op->skip;
}

/* Returns true if the operation that has just finished shows that the transaction must wait: one of
 * its conditions (KV_GUARD) is false, or a queue has fewer jobs than a KV_POP asks for.  Only a
 * transaction with `must_be_ready` ever waits. */
static bool shows_not_ready(const struct step *step)
{
    const struct command *command = step->command;
    const struct kv_op *op = step->op;
    if (!command->must_be_ready || op->type != program_awaited_type(command->ops, command->n))
        return false;
    if (op->type == KV_GUARD)
        return !step->result->holds;
    /* `op` is a pop from a queue.  It does not run until all guards have been evaluated. */
    bool has_pop_result = step->run->has_run_guards;
    if (!has_pop_result)
        return false;
    bool has_enough_jobs =
        op->dry_run ? step->run->available_jobs >= op->number : step->result->value.size > 0;
    return !has_enough_jobs;
}

static enum err run_next(struct statemachine *sm, struct program_run *run,
                         const struct command *command, uint64_t *work)
{
    static const struct kv_op lease_keys = { .type = KV_DELETE, .scope = SCOPE_RANGE };
    bool is_program = command->type == COMMAND_PROGRAM;
    const struct kv_op *op = is_program ? &command->ops[run->next] : &lease_keys;
    const struct step step = { sm, run, command, op, &run->outcome.results[run->next], work, NULL };
    /* The first pass evaluates the guards, and the second (`has_run_guards`) runs only the
     * operations that they have not marked as KV_SKIP. */
    if (run->has_run_guards && is_guard_or_skip(step.result->type)) {
        run->next++;
        return OK;
    }
    if (!run->is_range_unfinished)
        *step.result = (struct kv_result){ .type = op->type };
    enum err err;
    if (!run->has_run_guards)
        err = dispatch_plan(&step);
    else if (!is_program)
        err = delete_lease_keys(&step, command->lease.id);
    else if (op->type == KV_REVERT)
        err = revert_run(&step);
    else
        err = dispatch_run(&step);
    if (err != OK || run->is_range_unfinished)
        return err;
    if (shows_not_ready(&step)) {
        run->outcome.has_failed_count =
            op->type == KV_GUARD && op->aspect == ASPECT_COUNT && op->scope != SCOPE_KEY;
        run->outcome.failed_count = run->range_keys;
        return ERR_NOT_READY;
    }
    advance(run, op);
    return OK;
}

/* Hides all keys of a large delete from readers at once, while the actual deleting continues in
 * steps.  Applies only if that delete, of a range or of a lease's keys, is the command's last
 * remaining work.  A linearizable read must see this log entry, and could otherwise wait seconds
 * while a million keys are deleted.
 *
 * This is safe because a delete that has begun cannot be refused any more: its limits were checked
 * beforehand. */
static void publish_delete_early(struct statemachine *sm, const struct program_run *run,
                                 const struct command *command)
{
    unsigned char buf[KEY_SIZE_MAX];
    struct slice lower, upper;
    if (command->type == COMMAND_END_LEASE && run->changes > 0)
        mvcc_publish_lease_end(&sm->mvcc, command->lease.id);
    if (command->type != COMMAND_PROGRAM || !run->is_range_unfinished || run->changes == 0 ||
        command->ops[run->next].type != KV_DELETE)
        return;
    for (uint32_t i = run->next + 1; i < command->n; i += 1u + command->ops[i].skip)
        if (command->ops[i].type != KV_SKIP)
            return;
    const struct list_query query = list_query_of(&command->ops[run->next]);
    list_query_range(&query, buf, &lower, &upper);
    mvcc_publish_range_delete(&sm->mvcc, lower, upper);
}

enum err program_roll_back(struct statemachine *sm, uint64_t *work)
{
    enum err err = OK;
    while (err == OK && sm->mvcc.unfinished_changes > 0 && *work > 0)
        err = mvcc_undo(&sm->mvcc, leases_undo_move, sm, work);
    return err;
}

/* Call after an operation has failed with ERR_TOO_LARGE.  A transaction's cost class (`run->cost`)
 * limits how much it may read and return.  If another class has a higher limit that may help,
 * returns that class, and the leader proposes the transaction again.  Otherwise returns
 * `run->cost`, and the error is final. */
static enum write_cost needed_cost_class(const struct program_run *run)
{
    enum kv_op_type type = run->outcome.results[run->next].type;
    bool has_read_too_much = run->read_left < 0 || type == KV_GUARD;
    bool returns_data = type == KV_GET || type == KV_POP;
    if (run->cost == NOT_EXPENSIVE && (has_read_too_much || returns_data))
        return MODERATELY_EXPENSIVE;
    if (has_read_too_much)
        return EXPENSIVE_READS;
    return returns_data && run->cost == MODERATELY_EXPENSIVE ? EXPENSIVE_RESULTS : run->cost;
}

/* Returns the index of the failed operation, for command_result.failed_op. */
static uint32_t failed_op_of(const struct program_run *run, const struct command *command)
{
    if (run->outcome.err != ERR_NOT_READY)
        return run->next;
    /* ERR_NOT_READY means that the transaction must wait, because a KV_GUARD is false or a KV_POP
     * found too few jobs.  The result is then used as an index into a list of only the
     * transaction's guards, or only its pops (wait_condition.h).  So count only operations of the
     * same type: in "pop, set, pop", the second pop has the index 1. */
    uint32_t n_of_same_type = 0;
    for (uint32_t i = 0; i < run->next; i++)
        n_of_same_type += command->ops[i].type == command->ops[run->next].type;
    return n_of_same_type;
}

static void finish(struct program_run *run, const struct command *command,
                   struct command_result *result)
{
    const struct command_result *outcome = &run->outcome;
    bool succeeded = outcome->err == OK;
    size_t at = 0;
    for (uint32_t i = 0; succeeded && i < outcome->n; i++) {
        struct slice *value = &outcome->results[i].value;
        value->data = value->size > 0 ? run->values.bytes + at : NULL;
        at += value->size;
    }
    result->cost = outcome->err == ERR_TOO_LARGE ? needed_cost_class(run) : run->cost;
    result->err = result->cost != run->cost ? ERR_OVERLOADED : outcome->err;
    result->revision = run->changes > 0 ? run->revision + 1 : run->revision;
    result->otherwise = succeeded && outcome->otherwise;
    result->failed_op = succeeded ? 0 : failed_op_of(run, command);
    result->failed_revision = outcome->failed_revision;
    result->failed_left_ms = outcome->failed_left_ms;
    result->has_failed_count = outcome->has_failed_count;
    result->failed_count = outcome->failed_count;
    result->n = succeeded ? outcome->n : 0;
    result->results = outcome->results;
    run->revision = 0;
}

enum err program_continue(struct statemachine *sm, struct program_run *run,
                          const struct command *command, uint64_t *work,
                          struct command_result *result)
{
    struct command_result *outcome = &run->outcome;
    if (run->revision == 0) {
        begin(run, mvcc_readable_revision(&sm->mvcc), command);
        run->is_trial = needs_trial(command);
    }
    enum err err = mvcc_check_view(&sm->mvcc, kv_view_at(run->oldest));
    if (err != OK)
        return err;
    while (outcome->err == OK && run->next < outcome->n) {
        if (*work == 0) {
            publish_delete_early(sm, run, command);
            return OK;
        }
        outcome->err = run_next(sm, run, command, work);
        if (!run->has_run_guards && run->next == outcome->n) {
            run->has_run_guards = true;
            run->next = 0;
        }
    }
    if (is_store_error(outcome->err))
        return outcome->err;
    if (outcome->err != OK || run->is_trial) {
        end_range(run);
        if (run->changes > 0) {
            err = program_roll_back(sm, work);
            run->changes = sm->mvcc.unfinished_changes;
        }
        if (err != OK || run->changes > 0)
            return err;
    }
    if (run->is_trial && outcome->err == OK) {
        run->is_trial = false;
        rewind_run(run);
        return program_continue(sm, run, command, work, result);
    }
    finish(run, command, result);
    return OK;
}
