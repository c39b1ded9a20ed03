/* import_steps.h - applies the log entries by which `holdfast etcd-import` copies an etcd
 * cluster. */
#ifndef STATEMACHINE_IMPORT_STEPS_H
#define STATEMACHINE_IMPORT_STEPS_H

#include <base/err.h>
#include <wire/command/command_import.h>
#include <wire/command/command_result.h>

#include <stdint.h>

struct statemachine;

MUST_CHECK enum err import_load(struct statemachine *sm);
/* Applies one COMMAND_IMPORT.  Returns an error only if the store fails.  If the command is
 * refused, the reason is in result->err. */
MUST_CHECK enum err import_apply(struct statemachine *sm, const struct import_step *step,
                                 uint64_t time_ms, uint64_t *work, struct command_result *result);

#endif
