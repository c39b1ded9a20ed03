/* mount_check.h - checks how the data directory relates to the machine's mount points. */
#ifndef SERVER_MOUNT_CHECK_H
#define SERVER_MOUNT_CHECK_H

#include <stdbool.h>

struct process;

/* Returns false if /etc/fstab lists a disk on which the data directory belongs, and that disk is
 * not mounted.  `why` (WHY_MAX bytes) then has a message. */
bool server_check_mounts(const struct process *process, char *why);

/* Returns whether the data directory `path` can be moved aside by renaming it.  That is not so
 * for a mount point, or if its parent is not writable.  Nor is it for a symbolic link, because
 * the new directory would then be on another disk. */
bool server_is_movable(const char *path);

#endif
