/* env_files.c - works around two flaws in how LMDB opens an environment.  LMDB allocates no disk
 * blocks for its lock file, and it lets child processes inherit the descriptor of its data file. */
#include <storage/lmdb_internals/env_files.h>

#include <storage/files.h>

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

/* lock.mdb has a header of 128 bytes, plus 64 bytes per reader.  We allow at most 64 readers, so
 * the file fits into two pages of 4 KiB. */
enum { LOCK_FILE_BYTES = 8192 };

int env_files_allocate_lock(const char *path, const char *name)
{
    /* An existing lock file must not be opened: closing any descriptor of a file drops all the
     * locks that this process holds on the file. */
    int fd = files_open(path, name, O_WRONLY | O_CREAT | O_EXCL);
    if (fd < 0)
        return errno == EEXIST ? 0 : errno;
    int code = fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, LOCK_FILE_BYTES) != 0 ? errno : 0;
    close(fd);
    /* Only a lack of space is an error.  On a file system without fallocate, the lock file just
     * stays sparse. */
    bool lacks_space = code == ENOSPC || code == EDQUOT || code == EFBIG;
    if (!lacks_space)
        return 0;
    files_remove(&(int){ 0 }, path, name);
    return code;
}

/* LMDB 0.9.24 opens its two descriptors of the data file without O_CLOEXEC.  mdb_env_get_fd returns
 * only one of them, so this function searches /proc/self/fd for the other. */
int env_files_close_on_exec(MDB_env *env)
{
    struct stat data_file, other;
    struct dirent *entry;
    int fd = -1, code = 0;
    mdb_env_get_fd(env, &fd);
    if (fstat(fd, &data_file) != 0 || fcntl(fd, F_SETFD, FD_CLOEXEC) != 0)
        return errno;
    DIR *all = opendir("/proc/self/fd");
    if (all == NULL)
        /* Without /proc, the second descriptor cannot be found, so child processes will inherit it.
         * That is too minor to report as an error. */
        return 0;
    while (code == 0 && (entry = readdir(all)) != NULL) {
        /* Stat the entry in /proc, not the descriptor.  Another thread may be opening or closing
         * the descriptor, and ThreadSanitizer would report an fstat on it as a race. */
        bool is_data_file = fstatat(dirfd(all), entry->d_name, &other, 0) == 0 &&
                            other.st_ino == data_file.st_ino && other.st_dev == data_file.st_dev;
        if (is_data_file && fcntl(atoi(entry->d_name), F_SETFD, FD_CLOEXEC) != 0)
            code = errno;
    }
    closedir(all);
    return code;
}
