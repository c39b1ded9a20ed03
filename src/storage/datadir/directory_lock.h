/* directory_lock.h - the lock that keeps a second process out of a data directory. */
#ifndef STORAGE_DATADIR_DIRECTORY_LOCK_H
#define STORAGE_DATADIR_DIRECTORY_LOCK_H

#include <holdfast/storage.h>

/* Closing `*fd` unlocks.  ERR_LOCKED names the holder in `message`. */
MUST_CHECK enum err directory_lock(const char *path, int *fd, char *message);

/* Does not take the lock.  `pid` is the holder's, or 0 if it is outside our pid namespace. */
bool directory_is_locked(const char *path, long *pid);

#endif
