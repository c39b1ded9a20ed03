/* directory_remove.h - deletes directories whose contents are no longer needed. */
#ifndef HOLDFAST_DIRECTORY_REMOVE_H
#define HOLDFAST_DIRECTORY_REMOVE_H

#include <holdfast/err.h>

/* Deletes the data directory `path` with all its files.  Returns OK if it does not exist, and
 * ERR_LOCKED if a process uses it.
 *
 * The directory is first renamed to PATH.deleting, so a crash never leaves a partly deleted
 * directory at `path`.  The next call for the same path deletes a leftover PATH.deleting.
 *
 * Large files do not delay the caller, because their blocks are freed in the background. */
MUST_CHECK enum err data_directory_remove(const char *path, char *message);

/* Deletes a directory that this program has made with mkdtemp, with all its contents.  Returns 0 or
 * an errno.  Starts no thread, so the child of a fork may call this. */
int temporary_directory_remove(const char *path);

#endif
