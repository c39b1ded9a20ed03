/* steps.h - runs the individual operations of a transaction, such as a put, a get or a range
 * delete.
 *
 * Each function returns OK, the error with which the whole transaction fails, or an error of the
 * store.  An operation on a range may handle only part of its keys in one call.  It then leaves
 * run->is_range_unfinished set, and must be called again. */
#ifndef STATEMACHINE_TXN_STEPS_H
#define STATEMACHINE_TXN_STEPS_H

#include <base/err.h>
#include <base/pattern.h>
#include <statemachine/statemachine_private.h>
#include <statemachine/txn/program.h>
#include <wire/command/command.h>
#include <wire/command/command_program.h>
#include <wire/command/command_result.h>

/* One operation, `op`, together with the transaction that it belongs to. */
struct step {
    struct statemachine *sm;
    struct program_run *run;
    const struct command *command;
    const struct kv_op *op;
    /* Receives the operation's result.  When the operation begins, all fields of the result except
     * `type` are zero. */
    struct kv_result *result;
    uint64_t *work;
    /* The compiled op->match while a list is scanning its keys.  Otherwise NULL. */
    const struct pattern *pattern;
};

/* Runs one operation's checks, before the transaction changes anything.
 *   - For a KV_GUARD, evaluates the condition.
 *   - For a range delete, counts the range's keys toward the transaction's read limit.  A delete
 *     that exceeds the limit thus fails before it has deleted any key.
 *   - For other operations, does nothing. */
MUST_CHECK enum err operation_plan(const struct step *step);
MUST_CHECK enum err operation_run(const struct step *step);
/* Deletes the next batch of the keys that are attached to `lease`.  Call it again while
 * `step->run->is_range_unfinished` is true.  The first call checks that the requester has write
 * access to all of the lease's keys. */
MUST_CHECK enum err operation_end_lease(const struct step *step, uint64_t lease);

#endif
