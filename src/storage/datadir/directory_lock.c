/* directory_lock.c - keeps a second process out of a data directory, by locking two bytes of the
 * empty file LOCK.
 *
 * The first byte has an open file description (OFD) lock.  This is the lock that protects the
 * directory, and it also blocks a second attempt by the same process.
 *
 * The second byte has a traditional POSIX lock, only so that another process can ask the kernel for
 * the holder's pid.  The kernel translates that pid into the pid namespace of the asking process.
 * A pid that was simply written into the file could name the wrong process when read in another
 * container. */
#include "directory_lock.h"

#include "../crash_point.h"
#include "../files.h"
#include "../lmdb/lmdb_env.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

enum { BYTE_EXCLUSIVE, BYTE_HOLDER };

static struct flock lock_on(off_t byte)
{
    return (struct flock){ .l_type = F_WRLCK, .l_whence = SEEK_SET, .l_start = byte, .l_len = 1 };
}

static long find_holder(int fd)
{
    struct flock lock = lock_on(BYTE_HOLDER);
    return fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_pid > 0 ? lock.l_pid : 0;
}

static enum err fail_locked(int fd, const char *path, char *message)
{
    char holder[48] = "a process in another container";
    long pid = find_holder(fd);
    if (pid != 0)
        snprintf(holder, sizeof holder, "process %ld", pid);
    return storage_fail(message, ERR_LOCKED,
                        "the data directory %.300s is in use by %s; stop that process first; a "
                        "second node needs another --id or --data-dir",
                        path, holder);
}

enum err directory_lock(const char *path, int *out, char *message)
{
    char file[ENV_PATH_MAX];
    struct flock exclusive = lock_on(BYTE_EXCLUSIVE), holder = lock_on(BYTE_HOLDER);
    if (files_join(file, path, "LOCK") != 0)
        return storage_fail_code(message, ENAMETOOLONG, "open", path);
    int fd = open(file, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, files_mode(0600));
    if (fd < 0)
        return storage_fail_code(message, errno, "write", file);
    if (fcntl(fd, F_OFD_SETLK, &exclusive) != 0) {
        enum err err = errno == EAGAIN || errno == EACCES
                           ? fail_locked(fd, path, message)
                           : storage_fail_code(message, errno, "lock", file);
        close(fd);
        return err;
    }
    (void)fcntl(fd, F_SETLK, &holder);
    crash_point("directory: locked");
    *out = fd;
    return OK;
}

bool directory_is_locked(const char *path, long *pid)
{
    struct flock lock = lock_on(BYTE_EXCLUSIVE);
    int fd = files_open(path, "LOCK", O_RDONLY);
    bool is_locked = fd >= 0 && fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
    *pid = is_locked ? find_holder(fd) : 0;
    if (fd >= 0)
        close(fd);
    return is_locked;
}
