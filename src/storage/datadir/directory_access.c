/* directory_access.c - protects a data directory from other users, whatever owner and mode its
 * volume came with.
 *
 * We remove the permissions for "others" from the directory.  If we may not change the directory's
 * mode, we remove those permissions from Holdfast's files instead.
 *
 * We never change the directory's group permissions.  If one of this process's groups may write to
 * the directory, and the directory has no sticky bit, the group also gets access to the files that
 * we create.
 *
 * If the process runs as root and the directory belongs to another user, the process accesses the
 * directory as that user. */
#include <storage/datadir/directory_access.h>

#include <base/blob.h>
#include <base/encoding/text.h>
#include <base/log.h>
#include <base/os/file_user.h>
#include <base/panic.h>
#include <storage/datadir/create.h>
#include <storage/datadir/data_directory.h>
#include <storage/datadir/fence_file.h>
#include <storage/files.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/snapshot/snapshot_progress.h>
#include <storage/snapshot/snapshot_swap.h>

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* NO_GROUP is the id of the group `nogroup`.  DEPTH_MAX limits a walk through the data directory:
 * Holdfast's deepest files, such as creating/log/data.mdb, are three levels down. */
enum { USER_NAME_SIZE = 33, NO_GROUP = 65534, DEPTH_MAX = 3 };

const char *const directory_data_names[] = { "log",
                                             STATE_DIRECTORY,
                                             OLD_STATE_DIRECTORY,
                                             EMPTY_STATE_DIRECTORY,
                                             CREATING_DIRECTORY,
                                             INCOMING_DIRECTORY,
                                             SPOOL_FILE,
                                             CHECK_FILE,
                                             FENCE_FILE,
                                             NULL };

bool directory_uses_name(const char *name)
{
    for (const char *const *each = directory_data_names; *each != NULL; each++)
        if (strcmp(name, *each) == 0)
            return true;
    return strcmp(name, "LOCK") == 0;
}

static bool is_supplementary_group(gid_t group)
{
    int n = getgroups(0, NULL);
    gid_t *groups = memory_grow(NULL, (size_t)n + 1, sizeof *groups);
    n = getgroups(n, groups);
    while (n > 0 && groups[n - 1] != group)
        n--;
    free(groups);
    return n > 0;
}

static bool our_group_may_write(const struct stat *folder)
{
    return (folder->st_mode & (S_IRWXG | S_ISVTX)) == S_IRWXG &&
           (folder->st_gid == file_user_group() || is_supplementary_group(folder->st_gid));
}

bool directory_is_group_volume(const char *path)
{
    struct stat folder;
    return stat(path, &folder) == 0 && our_group_may_write(&folder) &&
           (folder.st_uid != geteuid() || (folder.st_mode & S_ISGID) != 0);
}

/* Writes the user's name to `out`, or the user's id if it has no name.  Returns `out`. */
static const char *user_name(uid_t user, char out[USER_NAME_SIZE])
{
    const struct passwd *known = getpwuid(user);
    if (known != NULL)
        snprintf(out, USER_NAME_SIZE, "%.32s", known->pw_name);
    else
        snprintf(out, USER_NAME_SIZE, "%lu", (unsigned long)user);
    return out;
}

/* ---- Visiting Holdfast's files in the directory */

/* Called for each of Holdfast's files.  `file` is the stat of that file, and `top` the stat of the
 * data directory.  `fd` is opened with O_PATH, because closing an ordinary descriptor would release
 * this process's locks on the file. */
typedef bool visit_fn(int fd, const struct stat *file, const struct stat *top);

/* Calls `visit` for each of Holdfast's files and folders below the directory `name`.  Symbolic
 * links below `name` are not followed.  Stops and returns false as soon as `visit` returns
 * false. */
static bool walk(int at, const char *name, unsigned depth, visit_fn *visit, const struct stat *top)
{
    int folder = openat(at, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (folder < 0) {
        /* `name` is a plain file, or a directory that cannot be opened.  Ignore the failure here,
         * because the code that later uses the directory reports it. */
        return true;
    }
    DIR *dir = fdopendir(folder);
    require_memory(dir != NULL);
    bool ok = true;
    for (const struct dirent *entry; ok && (entry = readdir(dir)) != NULL;) {
        struct stat file;
        bool is_ours = depth == 1 ? directory_uses_name(entry->d_name) : entry->d_name[0] != '.';
        if (!is_ours)
            continue;
        int fd = openat(folder, entry->d_name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
        if (fd < 0)
            continue;
        ok = fstat(fd, &file) == 0 && visit(fd, &file, top) &&
             (depth == DEPTH_MAX || walk(fd, ".", depth + 1, visit, top));
        close(fd);
    }
    closedir(dir);
    return ok;
}

static bool has_trusted_owner(int fd, const struct stat *file, const struct stat *top)
{
    (void)fd;
    return file->st_uid == geteuid() || file->st_uid == 0 || file->st_uid == top->st_uid;
}

static bool close_to_others(const char *path, const struct stat *file)
{
    return chmod(path, file->st_mode & 07777 & ~(mode_t)S_IRWXO) == 0;
}

static bool remove_world_access(int fd, const struct stat *file, const struct stat *top)
{
    char path[32];
    (void)top;
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    return S_ISLNK(file->st_mode) || (file->st_mode & S_IRWXO) == 0 || close_to_others(path, file);
}

/* ---- Checking the owners of the path's components */

struct path_owners {
    /* The stat of the file whose owner a process started as root will run as.  Normally that file
     * is the data directory, or its nearest existing parent.
     *
     * If the path contains symbolic links with a non-root owner, the file is the first such link.
     * So if Eve plants a link to Bob's directory, the process runs as Eve, and gains none of Bob's
     * rights. */
    struct stat owner;
    /* The length of the path up to and including its first untrusted component, or 0 if there is
     * none.  A component is untrusted if another user may have planted it in a world-writable
     * directory.  If Eve owns /tmp/db, the length for /tmp/db/n1 is strlen("/tmp/db"). */
    int untrusted_length;
    uid_t untrusted_owner; /* The owner of that component. */
};

static bool is_untrusted(const struct stat *part, const struct stat *parent)
{
    bool anyone_could_create = (parent->st_mode & S_IWOTH) != 0;
    if (!anyone_could_create || has_trusted_owner(-1, part, parent))
        return false;
    bool is_shared_with_us = geteuid() != 0 && S_ISDIR(part->st_mode) && our_group_may_write(part);
    return !is_shared_with_us;
}

static struct path_owners find_owners(const char *path)
{
    struct path_owners found = { 0 };
    struct stat parent, part;
    char prefix[ENV_PATH_MAX];
    if (stat(path[0] == '/' ? "/" : ".", &parent) != 0)
        return found;
    for (int size = 1; path[size - 1] != '\0'; size++) {
        if (path[size] != '/' && path[size] != '\0')
            continue;
        snprintf(prefix, sizeof prefix, "%.*s", size, path);
        if (lstat(prefix, &part) != 0)
            break;
        if (found.untrusted_length == 0 && is_untrusted(&part, &parent)) {
            found.untrusted_length = size;
            found.untrusted_owner = part.st_uid;
        }
        /* Remember the first symbolic link in the path that root does not own.  A process started
         * as root will take the user id of that link's owner.  If the process took the id of the
         * data directory's owner instead, Eve could plant a link to Bob's directory and have files
         * written there as Bob. */
        bool has_found_non_root_link = found.owner.st_uid != 0;
        if (S_ISLNK(part.st_mode) && !has_found_non_root_link)
            found.owner = part;
        if (stat(prefix, &parent) != 0)
            break;
    }
    if (found.owner.st_uid == 0)
        found.owner = parent;
    return found;
}

enum err directory_check_path(const char *path, struct error_text *why)
{
    char owner[USER_NAME_SIZE];
    const struct path_owners found = find_owners(path);
    if (found.untrusted_length == 0)
        return OK;
    return storage_fail(why, ERR_FOREIGN,
                        "%.*s belongs to the user %s, and any user could have created it there; "
                        "run this as that user, or choose another --data-dir",
                        found.untrusted_length, path, user_name(found.untrusted_owner, owner));
}

static bool is_open_to_owner(int fd, const struct stat *file, const struct stat *top)
{
    (void)fd, (void)top;
    return file->st_uid != 0 || (file->st_mode & S_IWGRP) != 0;
}

enum err data_directory_act_as_owner(const char *path, struct error_text *why)
{
    char name[USER_NAME_SIZE];
    const struct stat owner = find_owners(path).owner;
    if (owner.st_uid == 0 || !file_user_is_root())
        return OK;
    user_name(owner.st_uid, name);
    if (!S_ISLNK(owner.st_mode) && !walk(AT_FDCWD, path, 1, is_open_to_owner, &owner))
        return storage_fail(why, ERR_FOREIGN,
                            "the data directory %.150s belongs to the user %s, but root owns files "
                            "in it; if you trust that user: chown -R %s %s",
                            path, name, SHELL_WORD(name), SHELL_PATH(path));
    /* After a plain `chown USER`, the directory's group is still root.  This process must not keep
     * that group's rights while it acts as the user, so it takes the group `nogroup` instead. */
    if (!file_user_set(owner.st_uid, owner.st_gid != 0 ? owner.st_gid : NO_GROUP, path))
        return storage_fail(why, ERR_FOREIGN,
                            "the data directory %.300s belongs to the user %s, and this process "
                            "may not change its user; run it as that user",
                            path, name);
    return OK;
}

/* ---- Protecting the directory itself */

enum err directory_protect(const char *path, struct error_text *why)
{
    struct stat top;
    char owner[USER_NAME_SIZE], self[USER_NAME_SIZE];
    if (stat(path, &top) != 0)
        return storage_fail_code(why, errno, "read", path);
    files_share_with_group(our_group_may_write(&top));
    bool is_ours = top.st_uid == geteuid() || our_group_may_write(&top);
    if (!is_ours && access(path, W_OK) != 0)
        return storage_fail(why, ERR_FOREIGN,
                            "the data directory %.150s belongs to the user %.32s; start this node "
                            "as that user, or give it the directory: chown -R %s %s",
                            path, user_name(top.st_uid, owner),
                            SHELL_WORD(user_name(geteuid(), self)), SHELL_PATH(path));
    if ((top.st_mode & S_IWOTH) != 0 && !walk(AT_FDCWD, path, 1, has_trusted_owner, &top))
        return storage_fail(why, ERR_FOREIGN,
                            "every user can write to the data directory %.150s, and another user "
                            "owns files in it; if you trust them: chown -R %s %s",
                            path, SHELL_WORD(user_name(geteuid(), self)), SHELL_PATH(path));
    if (!is_ours)
        log_warn("the data directory belongs to another user", "path=%s owner=%s", path,
                 user_name(top.st_uid, owner));
    if ((top.st_mode & S_IRWXO) == 0)
        return OK;
    if (close_to_others(path, &top))
        log_warn("removed other users' access to the data directory", "path=%s", path);
    else if (!walk(AT_FDCWD, path, 1, remove_world_access, &top) || (top.st_mode & S_IWOTH) != 0)
        log_warn("cannot remove other users' access to the data directory; new files are private",
                 "advice=\"as root: chown -R %s %s\"", SHELL_WORD(user_name(geteuid(), self)),
                 SHELL_PATH(path));
    return OK;
}
