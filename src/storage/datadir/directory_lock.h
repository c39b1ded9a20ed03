/* directory_lock.h - the lock that keeps a second process out of a data directory. */
#ifndef STORAGE_DATADIR_DIRECTORY_LOCK_H
#define STORAGE_DATADIR_DIRECTORY_LOCK_H

#include <base/err.h>
#include <base/error_text.h>

/* Locks the data directory `path` until *fd is closed.  If it is locked already, returns ERR_LOCKED
 * with a `why` that names the holder. */
MUST_CHECK enum err directory_lock(const char *path, int *fd, struct error_text *why);

/* Returns true if a process holds the lock of the data directory `path`, without taking the lock.
 * Sets *pid to the holder's pid, or to 0 if the holder is outside our pid namespace. */
bool directory_is_locked(const char *path, long *pid);

#endif
