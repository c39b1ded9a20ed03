/* revert.h - runs KV_REVERT, which restores keys to the values that they had at an earlier
 * revision. */
#ifndef STATEMACHINE_TXN_REVERT_H
#define STATEMACHINE_TXN_REVERT_H

#include "steps.h"

#include <holdfast/err.h>

/* Runs or continues a KV_REVERT, and leaves run->in_range set if it must be called again.  A revert
 * that writes must first have succeeded with run->is_trial set, because only that trial checks its
 * condition and the space that it needs. */
MUST_CHECK enum err operation_revert(const struct step *step);

#endif
