/* directory_lock.c - keeps a second process out of a data directory, with byte-range locks on the
 * file LOCK.  One byte's lock does the excluding.  The locks on two more bytes serve as flags
 * that other processes can test (see the enum below). */
#include <storage/datadir/directory_lock.h>

#include <storage/crash_point.h>
#include <storage/datadir/data_directory.h>
#include <storage/datadir/handover_request.h>
#include <storage/files.h>
#include <storage/lmdb/lmdb_env.h>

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
    /* A tool with --running locks this byte to ask the running node to close and unlock the
     * directory (handover_request.h). */
    BYTE_RELEASE,
};
enum {
    RELEASE_POLL_MS = 50,
    /* A node that is trying to join answers only after it has tried all members. */
    ANSWER_WAIT_MS = 120 * 1000,
};

static struct flock lock_on(off_t byte)
{
    return (struct flock){ .l_type = F_WRLCK, .l_whence = SEEK_SET, .l_start = byte, .l_len = 1 };
}

static long find_holder(int fd)
{
    struct flock lock = lock_on(BYTE_HOLDER);
    return fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_pid > 0 ? lock.l_pid : 0;
}

static enum err fail_locked(int fd, const char *path, struct error_text *why)
{
    char holder[48] = "a process in another container";
    long pid = find_holder(fd);
    if (pid != 0)
        snprintf(holder, sizeof holder, "process %ld", pid);
    return storage_fail(why, ERR_LOCKED,
                        "the data directory %.300s is in use by %s; stop that process first; a "
                        "second node needs another --id or --data-dir",
                        path, holder);
}

enum err directory_lock(const char *path, int *out, struct error_text *why)
{
    char file[ENV_PATH_MAX];
    struct flock exclusive = lock_on(BYTE_EXCLUSIVE), holder = lock_on(BYTE_HOLDER);
    if (files_join(file, path, "LOCK") != 0)
        return storage_fail_code(why, ENAMETOOLONG, "open", path);
    int fd = open(file, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, files_mode(0600));
    if (fd < 0)
        return storage_fail_code(why, errno, "write", file);
    if (fcntl(fd, F_OFD_SETLK, &exclusive) != 0) {
        enum err err = errno == EAGAIN || errno == EACCES
                           ? fail_locked(fd, path, why)
                           : storage_fail_code(why, errno, "lock", file);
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

/* ---- asking a running node to release its directory
 *
 * The first byte of LOCK says whose turn it is.  The tool writes ASKED after it has locked its
 * request, so it never reads an answer from before that.  The node writes a struct handover_answer
 * after that byte, and then ANSWERED. */

static const char ASKED = '?', ANSWERED = '!';

static bool begins_with(int fd, char wanted)
{
    char found;
    return pread(fd, &found, 1, 0) == 1 && found == wanted;
}

static bool has_handover_request(int fd)
{
    struct flock lock = lock_on(BYTE_RELEASE);
    /* Only a write lock counts as a request, because any user who can read the file could take a
     * read lock.  Probing with F_RDLCK finds only write locks. */
    lock.l_type = F_RDLCK;
    return fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

bool handover_is_requested(const struct data_directory *directory)
{
    /* Reuse the open descriptor.  This process holds a traditional POSIX lock on BYTE_HOLDER, and
     * would lose that lock by opening and closing the file again. */
    return has_handover_request(directory->lock_fd) && begins_with(directory->lock_fd, ASKED);
}

bool handover_is_pending(const char *path)
{
    int fd = files_open(path, "LOCK", O_RDONLY);
    bool is_pending = fd >= 0 && has_handover_request(fd);
    if (fd >= 0)
        close(fd);
    return is_pending;
}

enum err directory_check_waiting(const char *path, struct error_text *why)
{
    long pid;
    if (files_exist(path, "log"))
        return storage_fail(why, ERR_FOREIGN,
                            "the node in %.300s has data, and a restore never replaces data", path);
    if (errno != ENOENT)
        return storage_fail_code(why, errno, "read", path);
    if (directory_is_locked(path, &pid))
        return OK;
    return storage_fail(why, ERR_NOT_FOUND,
                        "no node waits for data in %.250s; a node waits only while it runs with "
                        "--discover, and its --bootstrap-marker exists; stop any other node, and "
                        "restore it without --running",
                        path);
}

static bool read_answer(int fd, struct handover_answer *out)
{
    if (!begins_with(fd, ANSWERED) || pread(fd, out, sizeof *out, 1) != (ssize_t)sizeof *out)
        return false;
    out->refusal.text[sizeof out->refusal.text - 1] = '\0';
    out->raft_addr[sizeof out->raft_addr - 1] = '\0';
    return true;
}

static enum err fail_not_running(const char *path, struct error_text *why)
{
    return storage_fail(why, ERR_NOT_FOUND,
                        "no node runs in %.300s at the moment; if it is restarting, try again; if "
                        "it is stopped, omit --running",
                        path);
}

static enum err await_answer(int fd, const char *path, struct handover_answer *out,
                             struct error_text *why)
{
    for (unsigned waited_ms = 0; waited_ms < ANSWER_WAIT_MS; waited_ms += RELEASE_POLL_MS) {
        long pid;
        /* The node answers before it unlocks, so look in the opposite order. */
        bool is_locked = directory_is_locked(path, &pid);
        bool has_answer = read_answer(fd, out);
        if (has_answer && out->refusal.text[0] != '\0')
            return storage_fail(why, ERR_LOCKED, "the node refuses: %.700s", out->refusal.text);
        if (!is_locked)
            return has_answer ? OK : fail_not_running(path, why);
        usleep(RELEASE_POLL_MS * 1000);
    }
    return storage_fail(why, ERR_TIMEOUT, "the node in %.300s does not answer; see its log", path);
}

enum err handover_request(const char *path, struct handover_answer *out, struct error_text *why)
{
    struct flock request = lock_on(BYTE_RELEASE);
    int fd = files_open(path, "LOCK", O_RDWR | O_NOFOLLOW);
    out->refusal.text[0] = '\0';
    if (fd < 0)
        return errno == ENOENT ? fail_not_running(path, why)
                               : storage_fail_code(why, errno, "lock", path);
    if (fcntl(fd, F_OFD_SETLK, &request) != 0) {
        close(fd);
        return storage_fail(why, ERR_LOCKED,
                            "another command has already asked the node to release %.300s", path);
    }
    /* Closing `fd` would withdraw the request, so it stays open until this process exits. */
    int code = files_write(fd, &ASKED, 1, 0);
    return code == 0 ? await_answer(fd, path, out, why)
                     : storage_fail_code(why, code, "write", path);
}

bool handover_reply(const struct data_directory *directory, const struct handover_answer *answer)
{
    return files_write(directory->lock_fd, answer, sizeof *answer, 1) == 0 &&
           files_write(directory->lock_fd, &ANSWERED, 1, 0) == 0;
}
