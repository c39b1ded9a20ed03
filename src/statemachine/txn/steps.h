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
#include <holdfast/pattern.h>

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

/* A transaction makes a planning pass over its operations before it changes anything.  This
 * function plans one operation.  For a guard (a condition), it evaluates the guard.  For a range
 * delete, it counts the keys toward the transaction's read limit, so that a large delete is
 * recognized as expensive before it begins.  Other operations need no planning. */
MUST_CHECK enum err operation_plan(const struct step *step);
MUST_CHECK enum err operation_run(const struct step *step);
/* Deletes the keys that are attached to `lease`, a limited batch in each call.  The first call
 * checks that the requester has write access to all of the keys. */
MUST_CHECK enum err operation_end_lease(const struct step *step, uint64_t lease);

#endif
