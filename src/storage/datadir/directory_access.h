/* directory_access.h - checks and corrects the owner and the permissions of a data directory. */
#ifndef STORAGE_DATADIR_DIRECTORY_ACCESS_H
#define STORAGE_DATADIR_DIRECTORY_ACCESS_H

#include <base/err.h>
#include <base/error_text.h>

/* The files and folders that belong to a node's data, and so move with it.  NULL ends the list. */
extern const char *const directory_data_names[];
/* Returns true if Holdfast uses `name` for a file or a folder at the top of a data directory. */
bool directory_uses_name(const char *name);

/* Returns true if `path` is a volume that is shared through a Unix group to which this process
 * belongs, as in Kubernetes.  The next container that uses the volume may have a different user id,
 * so the group needs access to our files. */
bool directory_is_group_volume(const char *path);

/* Removes the permissions for "others" (chmod o-rwx) from the data directory, and logs a warning if
 * it had any.  Returns ERR_FOREIGN if this process may not write to the directory, or if another
 * user could have planted files in it. */
MUST_CHECK enum err directory_protect(const char *path, struct error_text *why);

/* Returns ERR_FOREIGN if a component of `path` belongs to another user and lies in a directory that
 * everyone may write to, such as /tmp.  That user may have created it to capture our data.  Call
 * this before storing anything in `path`. */
MUST_CHECK enum err directory_check_path(const char *path, struct error_text *why);

#endif
