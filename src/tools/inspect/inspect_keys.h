/* inspect_keys.h - prints the parts of the state that only the state machine can decode. */
#ifndef TOOLS_INSPECT_INSPECT_KEYS_H
#define TOOLS_INSPECT_INSPECT_KEYS_H

#include "inspect.h"

#include <holdfast/err.h>
#include <holdfast/readonly.h>

/* Prints the keys, their history or the leases, as inspect->table selects, from the open state
 * `readonly`. */
MUST_CHECK enum err inspect_walk_keys(struct inspect *inspect, struct readonly *readonly);

#endif
