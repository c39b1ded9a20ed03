/* snapshot_swap.h - installs a verified snapshot as the state, by renaming directories. */
#ifndef STORAGE_SNAPSHOT_SNAPSHOT_SWAP_H
#define STORAGE_SNAPSHOT_SNAPSHOT_SWAP_H

#include <base/err.h>
#include <base/error_text.h>
#include <storage/directory_identity.h>

#define STATE_DIRECTORY "state"
/* If a node must discard its state to make space for a snapshot, it renames the state's data.mdb to
 * this path. */
#define DISCARDED_FILE "state/discarded"
#define OLD_STATE_DIRECTORY "state.old"
/* While a node fetches a replacement for its damaged state, it runs on an empty state in this
 * directory. */
#define EMPTY_STATE_DIRECTORY "state.empty"
#define CHECK_FILE "CHECK" /* If this file exists, the next start verifies the log and the state. */
#define SPOOL_FILE "snapshot.spool"

/* Installs the incoming snapshot in the data directory `path`: renames `state` to `state.old`, and
 * then `snapshot.incoming` to `state`.  The directory is flushed after each step.  Calling this
 * again finishes an interrupted swap.  Returns 0 or an errno. */
int swap_in(const char *path);
/* Removes these leftovers from the data directory `path`:
 *   - the folder `state.old`, which swap_in leaves behind;
 *   - the folder `state.empty`;
 *   - the file CHECK.
 *
 * Call this only if the state in the folder `state` is intact.  Returns 0 or an errno. */
int swap_clear(const char *path);

/* Call this at startup, with the data directory `path` locked.  Finishes a snapshot installation
 * that was interrupted, or that is recorded as pending in the row `install` of the log's `meta`
 * table.  Then checks that there is no gap between the last entry applied to the state and the
 * first entry of the log.  `has_state` says whether the folder `state` exists. */
MUST_CHECK enum err swap_recover(const char *path, bool has_state, const struct identity *identity,
                                 struct error_text *why);

#endif
