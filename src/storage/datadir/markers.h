/* markers.h - creates and removes the empty files RESTORING and JOINING, which record that a
 * data directory is still waiting for its data. */
#ifndef STORAGE_DATADIR_MARKERS_H
#define STORAGE_DATADIR_MARKERS_H

#include <holdfast/err.h>

/* Returns true if `name` is RESTORING_FILE or JOINING_FILE.  Unlike Holdfast's other files, these
 * two may exist in a directory that has no file LOCK yet. */
bool marker_is_name(const char *name);
/* Creates the empty file `name` in `path` durably, unless it exists. */
MUST_CHECK enum err marker_create(const char *path, const char *name, char *message);
/* Removes both marker files.  Call this once `path` holds a node.  Failures are ignored, because a
 * marker next to a node has no effect. */
void marker_remove_all(const char *path);

#endif
