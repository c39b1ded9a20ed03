/* markers.h - creates and removes the empty files RESTORING and JOINING, which record that a
 * data directory is still waiting for its data. */
#ifndef STORAGE_DATADIR_MARKERS_H
#define STORAGE_DATADIR_MARKERS_H

#include <base/err.h>
#include <base/error_text.h>

/* Returns true if `name` is one of the two marker files, RESTORING_FILE or JOINING_FILE.  They are
 * the only files of Holdfast that may exist in a data directory before its lock file, LOCK, is
 * created. */
bool marker_is_name(const char *name);
/* Creates the empty file `name` in `path` durably, unless it exists. */
MUST_CHECK enum err marker_create(const char *path, const char *name, struct error_text *why);
/* Removes both marker files.  Call this once the directory `path` contains a node's data.  Failures
 * are ignored, because the markers have no effect in a directory with data. */
void marker_remove_all(const char *path);

#endif
