/* snapshot_swap.h - installs a verified snapshot as the state, by renaming directories. */
#ifndef STORAGE_SNAPSHOT_SNAPSHOT_SWAP_H
#define STORAGE_SNAPSHOT_SNAPSHOT_SWAP_H

#include <holdfast/directory_identity.h>
#include <holdfast/err.h>

#define STATE_DIRECTORY "state"
/* A node renames its state's data.mdb to this, if it must give up the state to get disk space for a
 * snapshot. */
#define DISCARDED_FILE "state/discarded"
#define OLD_STATE_DIRECTORY "state.old"
/* A node runs on this empty state while it fetches a replacement for its damaged state. */
#define EMPTY_STATE_DIRECTORY "state.empty"
/* This folder collects the data that is kept when a snapshot replaces it: first the log entries,
 * and then the old state. */
#define SETTING_ASIDE_DIRECTORY "set-aside.new"
#define CHECK_FILE "CHECK" /* If this file exists, the next start verifies the log and the state. */
#define SPOOL_FILE "snapshot.spool"

/* Renames `state` to `state.old` in the data directory `path`, and then the incoming snapshot to
 * `state`, and flushes the directory after each step.  If the folder `set-aside.new` exists, the
 * old state is kept there.  Calling this again finishes an interrupted swap.  Returns 0 or an
 * errno. */
int swap_in(const char *path);
/* Removes the old state that swap_in has left, and the files `state.empty` and CHECK that a repair
 * leaves.  Call this only if the current state is intact.  Returns 0 or an errno. */
int swap_clear(const char *path);

/* Finishes the installation of a snapshot that was interrupted, or that the log's `meta` row
 * `install` asks for.  Then checks that no entry is missing between the state and the log.  Call
 * this at startup, with the directory locked.  `has_state` says whether the folder `state`
 * exists. */
MUST_CHECK enum err swap_recover(const char *path, bool has_state, const struct identity *identity,
                                 char *message);

#endif
