/* revert.h - the operation KV_REVERT (wire.h). */
#ifndef STATEMACHINE_TXN_REVERT_H
#define STATEMACHINE_TXN_REVERT_H

#include "steps.h"

/* Like operation_run.  Unless it is a dry run, a trial must have succeeded before. */
MUST_CHECK enum err operation_revert(const struct step *step);

#endif
