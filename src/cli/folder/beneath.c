/* beneath.c - opens, creates and removes names beneath a folder. */
#include <cli/folder/beneath.h>

#include <base/encoding/text.h>
#include <base/os/statx.h>

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { OPEN_FOLDER = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC };

bool beneath_close(int fd, bool ok)
{
    int error = errno;
    if (fd >= 0)
        close(fd);
    errno = error;
    return ok;
}

int beneath_open_file(int folder, const char *part)
{
    return openat(folder, part, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
}

bool beneath_sync(int folder)
{
    return fsync(folder) == 0 || errno == EINVAL;
}

bool beneath_make_folder(int parent, const char *name, mode_t permissions)
{
    struct stat status;
    mode_t mode = S_IRWXU | permissions | (permissions & (S_IRGRP | S_IROTH)) >> 2;
    if (mkdirat(parent, name, mode) != 0)
        return false;
    int fd = openat(parent, name, OPEN_FOLDER);
    if (beneath_close(fd, fd >= 0 && fstat(fd, &status) == 0 &&
                              fchmod(fd, mode | (status.st_mode & S_ISGID)) == 0))
        return true;
    int error = errno;
    unlinkat(parent, name, AT_REMOVEDIR);
    errno = error;
    return false;
}

int beneath_open_nearest(int root, struct slice name, mode_t permissions, size_t *size)
{
    const char *text = name.data, *slash;
    int fd = fcntl(root, F_DUPFD_CLOEXEC, 0);
    *size = 0;
    while (fd >= 0 && (slash = memchr(text + *size, '/', name.size - *size)) != NULL) {
        char part[LISTING_PART_MAX + 1];
        text_copy(part, sizeof part, slice_of(text + *size, (size_t)(slash - &text[*size])));
        int next = openat(fd, part, OPEN_FOLDER);
        if (next < 0 && errno == ENOENT && permissions != BENEATH_CREATES_NOTHING &&
            (beneath_make_folder(fd, part, permissions) || errno == EEXIST))
            next = openat(fd, part, OPEN_FOLDER);
        if (next < 0 && (errno == ENOENT || errno == ENOTDIR))
            break;
        beneath_close(fd, true);
        fd = next;
        *size = (size_t)(slash + 1 - text);
    }
    return fd;
}

int beneath_open_parent(int root, struct slice name, mode_t permissions,
                        char part[LISTING_PART_MAX + 1])
{
    size_t size;
    name.size -= listing_is_folder(name);
    int fd = beneath_open_nearest(root, name, permissions, &size);
    struct slice rest = slice_of((const char *)name.data + size, name.size - size);
    text_copy(part, LISTING_PART_MAX + 1, rest);
    if (memchr(rest.data, '/', rest.size) == NULL)
        return fd;
    beneath_close(fd, false);
    return -1;
}

bool beneath_remove(int root, struct slice name)
{
    char part[LISTING_PART_MAX + 1];
    int flags = listing_is_folder(name) ? AT_REMOVEDIR : 0;
    int folder = beneath_open_parent(root, name, BENEATH_CREATES_NOTHING, part);
    return beneath_close(folder, folder >= 0 && unlinkat(folder, part, flags) == 0);
}

/* Linux checks the right to remove a name before it checks the name's type.  So an rmdir of a file,
 * or an unlink of a folder, removes nothing, but applies all of the kernel's rules: permissions,
 * sticky folders, immutable files and read-only mounts.  Only mount points are checked later. */
static const char *obstacle_to_removal(int folder, const char *part)
{
    struct statx status;
    if (statx(folder, part, AT_SYMLINK_NOFOLLOW, STATX_TYPE, &status) != 0)
        return errno == ENOENT ? NULL : strerror(errno);
    if (status.stx_attributes & STATX_ATTR_MOUNT_ROOT)
        return "it is a mount point; mount the folder around it instead";
    if (unlinkat(folder, part, S_ISDIR(status.stx_mode) ? 0 : AT_REMOVEDIR) == 0 ||
        errno == ENOTDIR || errno == EISDIR)
        return NULL;
    return errno == EPERM ? "it is another user's in a sticky folder, or chattr protects it or its "
                            "folder"
                          : strerror(errno);
}

/* In an append-only folder, we could create a temporary file, but neither rename nor remove it. */
static const char *obstacle_to_renaming(int folder)
{
    struct statx status;
    if (statx(folder, ".", 0, STATX_TYPE, &status) != 0)
        return strerror(errno);
    return status.stx_attributes & STATX_ATTR_APPEND ? "its folder is append-only" : NULL;
}

const char *beneath_obstacle(int root, struct slice name, bool exists)
{
    char part[LISTING_PART_MAX + 1];
    int folder = exists ? beneath_open_parent(root, name, BENEATH_CREATES_NOTHING, part)
                        : beneath_open_nearest(root, name, BENEATH_CREATES_NOTHING, &(size_t){ 0 });
    if (folder < 0)
        return strerror(errno);
    const char *why = exists ? obstacle_to_removal(folder, part) : obstacle_to_renaming(folder);
    close(folder);
    return why;
}
