/* steps.h - runs the individual operations of a transaction, such as a put, a get or a range
 * delete.
 *
 * Each function returns OK, the error with which the whole transaction fails, or an error of the
 * store.  An operation on a range may handle only part of its keys in one call.  It then leaves
 * run->in_range set, and must be called again. */
#ifndef STATEMACHINE_TXN_STEPS_H
#define STATEMACHINE_TXN_STEPS_H

#include "../statemachine_private.h"
#include "program.h"

#include <holdfast/command.h>
#include <holdfast/command_program.h>
#include <holdfast/command_result.h>
#include <holdfast/err.h>

/* One operation, `op`, together with the transaction that it belongs to. */
struct step {
    struct statemachine *sm;
    struct program_run *run;
    const struct command *command;
    const struct kv_op *op;
    /* The operation's result.  Before the first call, all its fields but `type` are zero. */
    struct kv_result *result;
    uint64_t *work;
};

/* Runs an operation's part of the first pass, which precedes all changes.  Evaluates a guard (a
 * condition).  For a range delete, counts the keys toward the transaction's read limit, so that a
 * large delete is recognized as expensive before it begins.  Does nothing for other operations. */
MUST_CHECK enum err operation_plan(const struct step *step);
MUST_CHECK enum err operation_run(const struct step *step);
/* Deletes the keys that are bound to `lease`, one page in each call.  The first call checks that
 * the requester may write all of them. */
MUST_CHECK enum err operation_end_lease(const struct step *step, uint64_t lease);

#endif
