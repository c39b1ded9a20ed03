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
/* Returns the oldest revision at which a new watch may begin.  This is normally the compaction
 * revision.  If an import from etcd has copied that revision, its deletes are unknown, so the
 * result is the next revision. */
uint64_t statemachine_oldest_changes(const struct statemachine *sm);

#endif
