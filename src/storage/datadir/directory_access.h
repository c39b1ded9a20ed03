/* directory_access.h - the owner and the permissions of a data directory. */
#ifndef STORAGE_DATADIR_DIRECTORY_ACCESS_H
#define STORAGE_DATADIR_DIRECTORY_ACCESS_H

#include <holdfast/storage.h>

/* Whether Holdfast uses this name at the top of a data directory. */
bool directory_uses_name(const char *name);

/* A volume that is ours through its group: the next container may have another user id. */
bool directory_is_group_volume(const char *path);

/* Closes the data to other users, with a warning.  ERR_FOREIGN: this user may not write there, or
 * another user may have planted files. */
MUST_CHECK enum err directory_protect(const char *path, char *message);

/* Before data is stored in `path`.  ERR_FOREIGN: another user has taken a part of the path, in a
 * directory where anyone can. */
MUST_CHECK enum err directory_check_path(const char *path, char *message);

#endif
