/* steps.h - the single operations of a program.
 *
 * Each returns OK, the reason why the program fails, or the store's error.  One that covers a range
 * does a part of it, and leaves run->in_range set if it has to be called again. */
#ifndef STATEMACHINE_TXN_STEPS_H
#define STATEMACHINE_TXN_STEPS_H

#include "../statemachine_private.h"
#include "program.h"

#include <holdfast/command.h>
#include <holdfast/command_program.h>
#include <holdfast/command_result.h>
#include <holdfast/err.h>

struct step {
    struct statemachine *sm;
    struct program_run *run;
    const struct command *command;
    const struct kv_op *op;
    struct kv_result *result; /* zeroed before the first call, except for its type */
    uint64_t *work;
};

/* The first pass, before any change: runs a guard, or counts the keys of a delete. */
MUST_CHECK enum err operation_plan(const struct step *step);
MUST_CHECK enum err operation_run(const struct step *step);
/* Deletes the keys of a lease, like a KV_DELETE of a range. */
MUST_CHECK enum err operation_end_lease(const struct step *step, uint64_t lease);

/* ---- revert.c: the operation KV_REVERT (command_program.h) */

/* Like operation_run.  Unless it is a dry run, a trial must have succeeded before. */
MUST_CHECK enum err operation_revert(const struct step *step);

#endif
