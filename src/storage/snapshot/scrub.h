/* scrub.h - verifies the state of a running node.  Snapshot thread. */
#ifndef STORAGE_SNAPSHOT_SCRUB_H
#define STORAGE_SNAPSHOT_SCRUB_H

#include "../lmdb/state_env.h"

#include <holdfast/verify.h>

/* ERR_CORRUPT: the state is damaged or unreadable, which is logged. */
MUST_CHECK enum err scrub_verify(struct state_env *state, struct verifier *verifier);
/* The same, slowly.  It ends with ERR_OVERLOADED as soon as *waiting is not 0. */
MUST_CHECK enum err scrub_state(struct state_env *state, const atomic_uint *waiting);

#endif
