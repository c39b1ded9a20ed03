/* directory_remove.c - deletes or empties a data directory, or deletes a temporary directory. */
#include <storage/datadir/directory_remove.h>

#include <storage/datadir/directory_access.h>
#include <storage/datadir/directory_lock.h>
#include <storage/files.h>
#include <storage/lmdb/lmdb_env.h>

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { OPEN_FOLDERS_MAX = 4 };

/* Called by nftw.  Returns 0, or an errno value, which ends the walk. */
typedef int remove_fn(const char *path, const struct stat *status, int kind, struct FTW *walk);

static int remove_entry(const char *path, const struct stat *status, int kind, struct FTW *walk)
{
    (void)status, (void)kind, (void)walk;
    return remove(path) == 0 ? 0 : errno;
}

static int remove_entry_paced(const char *path, const struct stat *status, int kind,
                              struct FTW *walk)
{
    /* Freeing a huge file at once would stall every fsync on the file system.  So hold the file
     * open across remove(), and let files_close_paced free its blocks gradually. */
    bool is_file = kind == FTW_F && S_ISREG(status->st_mode);
    int fd = is_file ? open(path, O_RDWR | O_CLOEXEC | O_NOFOLLOW) : -1;
    int code = remove_entry(path, status, kind, walk);
    if (fd >= 0)
        files_close_paced(fd);
    return code;
}

/* Returns 0 or an errno.  A missing `path` is not an error. */
static int remove_tree(const char *path, remove_fn *fn, int flags)
{
    int code = nftw(path, fn, OPEN_FOLDERS_MAX, FTW_DEPTH | FTW_PHYS | flags);
    if (code < 0)
        code = errno;
    return code == ENOENT ? 0 : code;
}

int temporary_directory_remove(const char *path)
{
    return remove_tree(path, remove_entry, 0);
}

static enum err remove_renamed(const char *path, struct error_text *why)
{
    /* FTW_MOUNT spares any file system that an operator has mounted inside the directory. */
    int code = remove_tree(path, remove_entry_paced, FTW_MOUNT);
    return code == 0 ? OK : storage_fail_code(why, code, "delete", path);
}

enum err data_directory_remove(const char *path, struct error_text *why)
{
    char doomed[ENV_PATH_MAX];
    int lock, code = 0;
    if (snprintf(doomed, sizeof doomed, "%s.deleting", path) >= (int)sizeof doomed)
        return storage_fail_code(why, ENAMETOOLONG, "delete", path);
    enum err err = remove_renamed(doomed, why);
    if (err != OK || access(path, F_OK) != 0)
        return err;
    err = directory_lock(path, &lock, why);
    if (err != OK)
        return err;
    /* Rename first, so that a crash cannot leave a half-deleted directory at `path`. */
    if (rename(path, doomed) != 0)
        code = errno;
    close(lock);
    files_sync(&code, doomed, "..");
    return code == 0 ? remove_renamed(doomed, why) : storage_fail_code(why, code, "delete", path);
}

/* ---- moving a node out of its directory
 *
 * That takes several renames.  They collect the files in this folder, which gets its final name
 * last. So the folder exists exactly while the move is unfinished. */

#define VACATING_DIRECTORY "vacating"

bool data_directory_is_vacating(const char *path)
{
    return files_exist(path, VACATING_DIRECTORY);
}

static int collect_files(const char *path)
{
    DIR *dir = opendir(path);
    if (dir == NULL)
        return errno;
    int code = 0;
    while (code == 0) {
        char target[ENV_PATH_MAX];
        errno = 0;
        const struct dirent *entry = readdir(dir);
        if (entry == NULL) {
            code = errno;
            break;
        }
        if (!directory_uses_name(entry->d_name) || strcmp(entry->d_name, "LOCK") == 0)
            continue;
        code = files_join(target, VACATING_DIRECTORY, entry->d_name);
        files_move(&code, path, entry->d_name, target);
    }
    closedir(dir);
    return code;
}

enum err data_directory_vacate(const char *path, const char *aside, struct error_text *why)
{
    char collected[ENV_PATH_MAX];
    int lock, code = files_join(collected, path, VACATING_DIRECTORY);
    enum err err = directory_lock(path, &lock, why);
    if (err != OK)
        return err;
    if (!data_directory_is_vacating(path))
        files_make_directory(&code, path, VACATING_DIRECTORY);
    files_sync(&code, path, ".");
    if (code == 0)
        code = collect_files(path);
    files_sync(&code, path, VACATING_DIRECTORY);
    files_sync(&code, path, ".");
    if (code == 0 && rename(collected, aside) != 0)
        code = errno;
    files_sync(&code, aside, "..");
    files_sync(&code, path, ".");
    close(lock);
    return code == 0 ? OK : storage_fail_code(why, code, "move the data aside in", path);
}
