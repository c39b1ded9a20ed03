/* scrub.h - verifies the state of a running node.  Snapshot thread. */
#ifndef STORAGE_SNAPSHOT_SCRUB_H
#define STORAGE_SNAPSHOT_SCRUB_H

#include "../lmdb/state_env.h"

/* ERR_CORRUPT: damaged or unreadable, which is logged.  ERR_OVERLOADED: *waiting is not 0. */
MUST_CHECK enum err scrub_state(struct state_env *state, const atomic_uint *waiting);

#endif
