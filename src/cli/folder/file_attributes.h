/* file_attributes.h - makes a new file stand in for an old one in everything but its content. */
#ifndef CLI_FOLDER_FILE_ATTRIBUTES_H
#define CLI_FOLDER_FILE_ATTRIBUTES_H

#include <base/error_text.h>

#include <sys/stat.h>
#include <sys/types.h>

/* Gives the open file `to`, which we have just written, the owner, group, permissions, ACL,
 * extended attributes and chattr flags of the open file `from`.  It leaves out what was granted to
 * the old content: setuid, setgid, capabilities and signatures.  `permissions` replaces the old
 * ones unless it is 0.
 *
 * If we may not set the owner or the group, it sets *has_other_owner, and fails only if somebody
 * would gain or lose access. */
bool file_attributes_copy(int from, int to, mode_t permissions, bool *has_other_owner,
                          struct error_text *why);
/* Gives `file` an ACL by which exactly those may read it who may write to `folder`.  Returns false
 * if the folder has no ACL, or that fails. */
bool file_attributes_let_writers_read(int folder, const struct stat *status, int file);

#endif
