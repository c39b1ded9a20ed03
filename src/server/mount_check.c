/* mount_check.c - keeps a node from starting empty below a mount point whose disk comes late. Alone
 * it would serve no data, and a cluster would refuse it for good. */
#include "process.h"

#include <holdfast/values.h>

#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#ifndef STATX_TYPE /* musl before 1.2.5 */
#include <linux/stat.h>
#include <sys/syscall.h>
#define statx(...) syscall(SYS_statx, __VA_ARGS__)
#endif

/* The real path of the longest part of `path` that exists. */
static bool resolve_existing(char *path, char out[PATH_MAX])
{
    while (realpath(path, out) == NULL) {
        if (strcmp(path, ".") == 0 || strcmp(path, "/") == 0)
            return false;
        path = dirname(path);
    }
    return true;
}

static bool is_within(const char *path, const char *folder)
{
    size_t size = strlen(folder);
    return strncmp(path, folder, size) == 0 && (path[size] == '/' || path[size] == '\0');
}

/* Kernels before 5.8 do not say, and get the benefit of the doubt. */
static bool is_unmounted(const char *folder)
{
    struct statx found;
    return statx(AT_FDCWD, folder, 0, STATX_TYPE, &found) == 0 &&
           (found.stx_attributes_mask & ~found.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
}

bool server_check_mounts(const struct process *process, char *why)
{
    char path[DATA_PATH_MAX], real[PATH_MAX], folder[PATH_MAX];
    bool is_missing = false;
    strcpy(path, process->path);
    FILE *table = resolve_existing(path, real) ? setmntent("/etc/fstab", "re") : NULL;
    if (table == NULL)
        return true;
    for (const struct mntent *entry; !is_missing && (entry = getmntent(table)) != NULL;)
        is_missing = entry->mnt_dir[0] == '/' && realpath(entry->mnt_dir, folder) != NULL &&
                     strcmp(folder, "/") != 0 && is_within(real, folder) && is_unmounted(folder);
    endmntent(table);
    return !is_missing ||
           reject(why,
                  "the data directory is on a disk that /etc/fstab lists, but that is not mounted; "
                  "choose another --data-dir, or run: mount '%.300s'",
                  folder);
}

bool server_is_movable(const char *path)
{
    char copy[DATA_PATH_MAX];
    struct statx found;
    snprintf(copy, sizeof copy, "%s", path);
    return statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW, STATX_TYPE, &found) != 0 ||
           (!S_ISLNK(found.stx_mode) && (found.stx_attributes & STATX_ATTR_MOUNT_ROOT) == 0 &&
            access(dirname(copy), W_OK) == 0);
}
