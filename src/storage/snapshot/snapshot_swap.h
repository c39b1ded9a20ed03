/* snapshot_swap.h - installs a verified snapshot as the state, by renaming directories. */
#ifndef STORAGE_SNAPSHOT_SNAPSHOT_SWAP_H
#define STORAGE_SNAPSHOT_SNAPSHOT_SWAP_H

#include <holdfast/err.h>
#include <holdfast/storage.h>

#define STATE_DIRECTORY "state"
#define DISCARDED_FILE "state/discarded" /* was data.mdb; emptied to make space for a snapshot */
#define OLD_STATE_DIRECTORY "state.old"
#define EMPTY_STATE_DIRECTORY "state.empty" /* stands in for a damaged state */
#define SETTING_ASIDE_DIRECTORY "set-aside.new" /* has its log, and waits for the old state */
#define CHECK_FILE "CHECK"                  /* requests a check at the next start */
#define SPOOL_FILE "snapshot.spool"

/* In the data directory `path`: `state` becomes `state.old`, then the incoming one `state`; both
 * flushed.  The old state is set aside if its entries were.  Resumes an interrupted swap.  0 or
 * errno. */
int swap_in(const char *path);
/* Removes what the swap has left, and the traces of a repair.  The state must be sound. */
int swap_clear(const char *path);

/* At startup, under the lock: finishes a swap that was interrupted or that the log's row `install`
 * requests.  Then checks that no entry is missing between state and log.  `has_state`: the
 * directory `state` exists. */
MUST_CHECK enum err swap_recover(const char *path, bool has_state, const struct identity *identity,
                                 char *message);

#endif
