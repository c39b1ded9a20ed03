/* inspect_keys.h - prints keys, their history and leases for `holdfast inspect`.  It reads them
 * through the state machine, which alone knows how they are stored. */
#ifndef TOOLS_INSPECT_INSPECT_KEYS_H
#define TOOLS_INSPECT_INSPECT_KEYS_H

#include <base/err.h>
#include <storage/readonly.h>
#include <tools/inspect/inspect.h>

/* Prints the keys, their history or the leases, depending on inspect->table.  Reads them from the
 * node's files through the handle `readonly`. */
MUST_CHECK enum err inspect_walk_keys(struct inspect *inspect, struct readonly *readonly);

#endif
