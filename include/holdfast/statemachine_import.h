/* statemachine_import.h - what a node must know about an import from etcd (`holdfast
 * etcd-import`).
 *
 * The import itself arrives as log entries, which src/statemachine/import_steps.c applies. */
#ifndef HOLDFAST_STATEMACHINE_IMPORT_H
#define HOLDFAST_STATEMACHINE_IMPORT_H

#include <stdbool.h>
#include <stdint.h>

struct statemachine;

/* Returns true while an import from etcd is in progress.  Until it finishes, clients must not see
 * keys or leases, and no lease may expire. */
bool statemachine_is_importing(const struct statemachine *sm);
/* Returns the oldest revision at which a new watch may begin.  This is normally the revision up to
 * which the history is compacted.
 *
 * After an import from etcd, that revision may be the one at which the keys were copied.  The
 * import did not copy that revision's deletes, so a watch could not report them.  The function then
 * returns the following revision. */
uint64_t statemachine_oldest_changes(const struct statemachine *sm);

#endif
