/* mount_check.c - checks whether the data directory's disk is mounted, and whether the directory
 * can be renamed.
 *
 * If the disk is mounted late at boot, the node finds no data below the mount point, and would
 * start empty.  A standalone node would then serve an empty store.  A member of a larger cluster
 * would be refused by the other members permanently.  So before a node creates a data directory, we
 * look in /etc/fstab for a disk that belongs there and is not mounted. */
#include <server/directory/mount_check.h>

#include <base/encoding/text.h>
#include <base/os/statx.h>
#include <server/directory/directory_advice.h>
#include <server/process.h>

#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Stores in `out` the real path of `path`, or of its nearest ancestor that exists.  May modify
 * `path`.  Returns false if no ancestor can be resolved. */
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

/* Returns true if the kernel says that nothing is mounted on `folder`.  Kernels before 5.8 do not
 * report this, and then the result is false. */
static bool is_unmounted(const char *folder)
{
    struct statx found;
    if (statx(AT_FDCWD, folder, 0, STATX_TYPE, &found) != 0)
        return false;
    bool kernel_can_tell = (found.stx_attributes_mask & STATX_ATTR_MOUNT_ROOT) != 0;
    bool is_mount_point = (found.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
    return kernel_can_tell && !is_mount_point;
}

bool server_check_mounts(const struct process *process, struct error_text *why)
{
    char path[DATA_PATH_MAX], real[PATH_MAX], folder[PATH_MAX];
    bool is_missing = false;
    strcpy(path, process->path);
    FILE *table = resolve_existing(path, real) ? setmntent("/etc/fstab", "re") : NULL;
    if (table == NULL)
        return true;
    while (!is_missing) {
        const struct mntent *entry = getmntent(table);
        if (entry == NULL)
            break;
        if (entry->mnt_dir[0] != '/' || realpath(entry->mnt_dir, folder) == NULL)
            continue;
        is_missing = strcmp(folder, "/") != 0 && is_within(real, folder) && is_unmounted(folder);
    }
    endmntent(table);
    return !is_missing ||
           reject(why,
                  "the data directory is on a disk that /etc/fstab lists, but that is not mounted; "
                  "choose another --data-dir, or run: mount %s",
                  SHELL_PATH(folder));
}

bool server_is_movable(const char *path)
{
    char copy[DATA_PATH_MAX];
    struct statx found;
    snprintf(copy, sizeof copy, "%s", path);
    if (statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW, STATX_TYPE, &found) != 0)
        return true;
    bool is_mount_point = (found.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
    return !S_ISLNK(found.stx_mode) && !is_mount_point && access(dirname(copy), W_OK) == 0;
}
