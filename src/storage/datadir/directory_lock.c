/* directory_lock.c - keeps a second process out of a data directory, with byte-range locks on the
 * empty file LOCK.  One byte's lock does the excluding.  The locks on two more bytes serve as flags
 * that other processes can test (see the enum below). */
#include "directory_lock.h"

#include "../crash_point.h"
#include "../files.h"
#include "../lmdb/lmdb_env.h"

#include <holdfast/data_directory.h>
#include <holdfast/directory_release.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

enum {
    /* The lock on this byte protects the directory.  It is an open file description (OFD) lock, so
     * it also blocks a second attempt by the same process. */
    BYTE_EXCLUSIVE,
    /* The directory's holder takes a traditional POSIX lock on this byte, so that other processes
     * can ask the kernel for the holder's pid.  Unlike a pid written into the file, the kernel's
     * answer is also right in another pid namespace. */
    BYTE_HOLDER,
    /* `holdfast recover --running` locks this byte to ask the running node to close and unlock the
     * directory (directory_release.h). */
    BYTE_RELEASE,
};
enum { RELEASE_POLL_MS = 50 };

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

/* ---- asking a running node to release its directory */

enum err directory_request_release(const char *path, unsigned wait_ms, char *message)
{
    struct flock request = lock_on(BYTE_RELEASE);
    long pid;
    /* The request is a lock on BYTE_RELEASE, and closing `fd` would drop that lock.  So `fd` is
     * left open on purpose until this process exits. */
    int fd = files_open(path, "LOCK", O_RDWR | O_NOFOLLOW);
    if (fd < 0)
        return errno == ENOENT ? OK : storage_fail_code(message, errno, "lock", path);
    if (fcntl(fd, F_OFD_SETLK, &request) != 0) {
        close(fd);
        return storage_fail(message, ERR_LOCKED,
                            "another command has already asked the node to release %.300s", path);
    }
    for (unsigned waited_ms = 0; directory_is_locked(path, &pid); waited_ms += RELEASE_POLL_MS) {
        if (waited_ms >= wait_ms)
            return ERR_TIMEOUT;
        usleep(RELEASE_POLL_MS * 1000);
    }
    return OK;
}

static bool has_release_request(int fd)
{
    struct flock lock = lock_on(BYTE_RELEASE);
    /* Only a write lock counts as a request, because any user who can read the file could take a
     * read lock.  Probing with F_RDLCK finds only write locks. */
    lock.l_type = F_RDLCK;
    return fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

bool directory_release_is_requested(const struct data_directory *directory)
{
    /* Reuse the open descriptor.  This process holds a traditional POSIX lock on BYTE_HOLDER, and
     * would lose that lock by opening and closing the file again. */
    return has_release_request(directory->lock_fd);
}

bool directory_release_is_pending(const char *path)
{
    int fd = files_open(path, "LOCK", O_RDONLY);
    bool is_pending = fd >= 0 && has_release_request(fd);
    if (fd >= 0)
        close(fd);
    return is_pending;
}
