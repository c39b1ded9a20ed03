/* crash.c - intercepts the system calls that change files, counts them as steps, and kills the
 * process at the chosen step.  To simulate power loss it keeps the old contents of unflushed
 * pages, and the renames whose directory is not flushed yet. */
#include "crash.h"

#include "tests/support/large_blocks.h"

#include <check.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <unistd.h>

enum { EXIT_UNEXPECTED = 99, UNDO_PAGE = CRASH_PAGE, META_PAGES_END = 2 * CRASH_PAGE };

struct crash_shared *crash_shared;

uint64_t crash_random(uint64_t *state)
{
    uint64_t z = (*state += 0x9e3779b97f4a7c15);
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9;
    z = (z ^ (z >> 27)) * 0x94d049bb133111eb;
    return z ^ (z >> 31);
}

/* ---- what is written and not yet flushed */

struct undo {
    struct undo *older;
    dev_t device;
    ino_t inode;
    int fd; /* our own, one for each file: the writer may close the file without a flush */
    struct crash_write write;
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct undo *unflushed; /* newest first */

static ssize_t raw_pwrite(int fd, const void *data, size_t size, off_t offset)
{
    return syscall(SYS_pwrite64, fd, data, size, offset);
}

static int own_descriptor(int fd, const struct stat *file)
{
    char path[64];
    for (const struct undo *undo = unflushed; undo != NULL; undo = undo->older)
        if (undo->device == file->st_dev && undo->inode == file->st_ino)
            return undo->fd;
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    int own = open(path, O_RDWR | O_CLOEXEC);
    crash_require(own >= 0, "open a written file again");
    return own;
}

static struct undo *add_undo(int fd, const struct stat *file)
{
    struct undo *undo = calloc(1, sizeof *undo);
    crash_require(undo != NULL, "memory");
    undo->device = file->st_dev;
    undo->inode = file->st_ino;
    undo->fd = own_descriptor(fd, file);
    undo->older = unflushed;
    return unflushed = undo;
}

static bool is_of(const struct undo *undo, const struct stat *file)
{
    return undo->device == file->st_dev && undo->inode == file->st_ino;
}

/* Forgets the file's writes that a flush has made durable: all, or with a `page` of 0 or more,
 * those to that page. */
static void forget_pages(const struct stat *file, off_t page)
{
    int own = -1;
    bool is_left = false;
    for (struct undo **at = &unflushed; *at != NULL;) {
        struct undo *undo = *at;
        if (is_of(undo, file) &&
            (page < 0 ? !undo->write.has_failed : undo->write.offset / UNDO_PAGE == page)) {
            own = undo->fd;
            *at = undo->older;
            free(undo);
        } else {
            is_left = is_left || is_of(undo, file);
            at = &undo->older;
        }
    }
    if (own >= 0 && !is_left)
        close(own);
}

/* Remembers what a write will cover, page by page. */
static void remember(int fd, off_t offset, size_t size)
{
    struct stat file;
    if (crash_shared == NULL || !crash_shared->power_loss)
        return;
    crash_require(fstat(fd, &file) == 0, "fstat");
    if ((fcntl(fd, F_GETFL) & O_DSYNC) != 0) {
        forget_pages(&file, offset / UNDO_PAGE);
        return;
    }
    while (size > 0) {
        size_t part = UNDO_PAGE - (size_t)offset % UNDO_PAGE;
        for (struct undo *undo = unflushed; undo != NULL; undo = undo->older)
            if (is_of(undo, &file) && undo->write.offset / UNDO_PAGE == offset / UNDO_PAGE)
                undo->write.has_failed = false;
        struct undo *undo = add_undo(fd, &file);
        struct crash_write *write = &undo->write;
        write->size = part < size ? part : size;
        write->offset = offset;
        if (offset < file.st_size) /* past the end it was, and will be, zeroes */
            crash_require(pread(undo->fd, write->before, write->size, offset) >= 0, "pread");
        offset += (off_t)write->size;
        size -= write->size;
    }
}

static void bequeath_pages(bool has_flush_failed)
{
    char link[64];
    struct stat file;
    for (const struct undo *undo = unflushed; undo != NULL; undo = undo->older) {
        if (fstat(undo->fd, &file) == 0 && file.st_nlink == 0)
            continue;
        crash_require(crash_shared->n_cached < CRASH_CACHED_MAX, "room for the unflushed writes");
        auto cached = &crash_shared->cached[crash_shared->n_cached++];
        snprintf(link, sizeof link, "/proc/self/fd/%d", undo->fd);
        memset(cached->path, 0, sizeof cached->path);
        crash_require(readlink(link, cached->path, sizeof cached->path - 1) > 0, "readlink");
        cached->write = undo->write;
        cached->write.has_failed = undo->write.has_failed || has_flush_failed;
    }
}

static void inherit_pages(void)
{
    struct stat file;
    while (crash_shared->n_cached > 0) {
        auto cached = &crash_shared->cached[--crash_shared->n_cached];
        int fd = open(cached->path, O_RDONLY | O_CLOEXEC);
        crash_require(fd >= 0 && fstat(fd, &file) == 0, cached->path);
        add_undo(fd, &file)->write = cached->write;
        close(fd);
    }
}

/* ---- what is renamed and not yet flushed */

struct move {
    struct move *older;
    struct stat directory; /* of `to`; its flush makes the rename durable */
    int replaced;          /* the file that had the name `to`; -1: none */
    char from[PATH_MAX], to[PATH_MAX];
};

static struct move *unflushed_moves; /* newest first */

static int raw_rename(const char *from, const char *to)
{
    return (int)syscall(SYS_renameat, AT_FDCWD, from, AT_FDCWD, to);
}

static void free_move(struct move *move)
{
    if (move->replaced >= 0)
        close(move->replaced);
    free(move);
}

static void remember_move(const char *from, const char *to, int replaced)
{
    char parent[PATH_MAX];
    struct move *move = calloc(1, sizeof *move);
    crash_require(move != NULL, "memory");
    move->replaced = replaced;
    snprintf(move->from, sizeof move->from, "%s", from);
    snprintf(move->to, sizeof move->to, "%s", to);
    snprintf(parent, sizeof parent, "%s", to);
    crash_require(stat(dirname(parent), &move->directory) == 0, "stat");
    move->older = unflushed_moves;
    unflushed_moves = move;
}

static int rename_and_remember(const char *from, const char *to)
{
    int replaced = open(to, O_RDWR | O_CLOEXEC); /* fails for a directory */
    if (raw_rename(from, to) == 0) {
        remember_move(from, to, replaced);
        return 0;
    }
    int code = errno;
    if (replaced >= 0)
        close(replaced);
    errno = code;
    return -1;
}

static void forget_moves(const struct stat *directory)
{
    for (struct move **at = &unflushed_moves; *at != NULL;) {
        struct move *move = *at;
        if (move->directory.st_dev == directory->st_dev &&
            move->directory.st_ino == directory->st_ino) {
            *at = move->older;
            free_move(move);
        } else {
            at = &move->older;
        }
    }
}

/* A file without a name cannot be linked again, so it comes back as a copy. */
static void copy_replaced(const struct move *move, const char *path)
{
    unsigned char page[UNDO_PAGE];
    if (move->replaced < 0)
        return;
    int copy = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    crash_require(copy >= 0, "create the replaced file");
    ssize_t n;
    for (off_t at = 0; (n = pread(move->replaced, page, sizeof page, at)) > 0; at += n)
        crash_require(raw_pwrite(copy, page, (size_t)n, at) == n, "copy the replaced file");
    close(copy);
}

/* Returns false if a later change of the directories is in the way. */
static bool undo_move(const struct move *move)
{
    if (access(move->from, F_OK) == 0 || raw_rename(move->to, move->from) != 0)
        return false;
    copy_replaced(move, move->to);
    return true;
}

static void bequeath_moves(void)
{
    for (const struct move *move = unflushed_moves; move != NULL; move = move->older) {
        crash_require(crash_shared->n_moves < 2, "room for the unflushed renames");
        auto left = &crash_shared->moves[crash_shared->n_moves++];
        snprintf(left->from, sizeof left->from, "%.127s", move->from);
        snprintf(left->to, sizeof left->to, "%.127s", move->to);
        snprintf(left->replaced, sizeof left->replaced, "%.120s.old", move->to);
        copy_replaced(move, left->replaced);
    }
}

static void inherit_moves(void)
{
    while (crash_shared->n_moves > 0) {
        auto left = &crash_shared->moves[--crash_shared->n_moves];
        remember_move(left->from, left->to, open(left->replaced, O_RDWR | O_CLOEXEC));
        syscall(SYS_unlinkat, AT_FDCWD, left->replaced, 0);
    }
}

/* ---- steps */

static void forget(int fd)
{
    struct stat file;
    if (crash_shared == NULL || !crash_shared->power_loss || fstat(fd, &file) != 0)
        return;
    forget_pages(&file, -1);
    forget_moves(&file);
}

static bool is_lost(const struct crash_write *write, uint64_t *random)
{
    enum crash_loss loss = crash_shared->loss;
    if (loss == LOSE_SOME)
        return crash_random(random) % 2 == 0;
    return loss == LOSE_ALL || (write->offset < META_PAGES_END) == (loss == LOSE_META_PAGES);
}

static void lose_power(void)
{
    uint64_t random = crash_shared->seed;
    /* Newest first, so that what is undone is what was there before the oldest of them. */
    for (struct undo *undo = unflushed; undo != NULL; undo = undo->older)
        if (is_lost(&undo->write, &random))
            (void)!raw_pwrite(undo->fd, undo->write.before, undo->write.size, undo->write.offset);
    /* A file system's journal keeps renames in order, so only the newest ones can be lost. */
    const struct move *move = unflushed_moves;
    while (move != NULL && crash_random(&random) % 3 > 0 && undo_move(move))
        move = move->older;
}

[[noreturn]] static void die(const char *name)
{
    snprintf(crash_shared->where, sizeof crash_shared->where, "%s", name);
    if (crash_shared->loss < POWER_LOSSES) {
        lose_power();
    } else {
        bequeath_moves();
        bequeath_pages(crash_shared->loss == FAIL_FLUSH &&
                       strcmp(name, "before an fdatasync") == 0);
    }
    kill(getpid(), SIGKILL);
    for (;;)
        pause();
}

/* With the mutex held. */
static bool is_crash_step(void)
{
    return crash_shared != NULL &&
           (atomic_fetch_add(&crash_shared->steps, 1) + 1 == crash_shared->die_at ||
            (crash_shared->dies_after_rename && unflushed_moves != NULL));
}

static void step(const char *name)
{
    if (is_crash_step())
        die(name);
}

void crash_point(const char *name);

void crash_point(const char *name)
{
    pthread_mutex_lock(&mutex);
    step(name);
    pthread_mutex_unlock(&mutex);
}

/* ---- the system calls, as the libraries see them */

static bool refuse(int code)
{
    if (code == 0)
        return false;
    pthread_mutex_unlock(&mutex);
    errno = code;
    return true;
}

static long result(long value) /* syscall(2) has set errno */
{
    pthread_mutex_unlock(&mutex);
    return value;
}

ssize_t pwrite(int fd, const void *data, size_t size, off_t offset)
{
    pthread_mutex_lock(&mutex);
    step("before a pwrite");
    if (crash_shared != NULL && size >= UNDO_PAGE && refuse(crash_shared->fail_write))
        return -1;
    remember(fd, offset, size);
    if (size > 512 && is_crash_step()) { /* torn: some sectors are there, the rest is not */
        (void)!raw_pwrite(fd, data, size / 2 & ~(size_t)511, offset);
        die("within a pwrite");
    }
    if (crash_shared != NULL && (fcntl(fd, F_GETFL) & O_DSYNC) != 0) {
        atomic_fetch_add(&crash_shared->flushes, 1);
        atomic_fetch_add(&crash_shared->synchronous_writes, 1);
    }
    return result(raw_pwrite(fd, data, size, offset));
}

ssize_t writev(int fd, const struct iovec *parts, int n)
{
    pthread_mutex_lock(&mutex);
    step("before a writev");
    if (crash_shared != NULL && refuse(crash_shared->fail_write))
        return -1;
    size_t size = 0;
    for (int i = 0; i < n; i++)
        size += parts[i].iov_len;
    off_t at = lseek(fd, 0, SEEK_CUR);
    if (at >= 0)
        remember(fd, at, size);
    if (n > 1 && is_crash_step()) {
        (void)!syscall(SYS_writev, fd, parts, n / 2);
        die("within a writev");
    }
    return result(syscall(SYS_writev, fd, parts, n));
}

/* LMDB copies an environment so. */
ssize_t write(int fd, const void *data, size_t size)
{
    struct stat file;
    if (crash_shared == NULL || fstat(fd, &file) != 0 || !S_ISREG(file.st_mode))
        return syscall(SYS_write, fd, data, size);
    pthread_mutex_lock(&mutex);
    step("before a write");
    if (refuse(crash_shared->fail_write))
        return -1;
    off_t at = lseek(fd, 0, SEEK_CUR);
    if (at >= 0)
        remember(fd, at, size);
    if (size > 512 && is_crash_step()) {
        (void)!syscall(SYS_write, fd, data, size / 2);
        die("within a write");
    }
    return result(syscall(SYS_write, fd, data, size));
}

static int flush_file(int fd, long number, const char *before, const char *after)
{
    pthread_mutex_lock(&mutex);
    step(before);
    if (crash_shared != NULL && refuse(crash_shared->fail_flush))
        return -1;
    long value = syscall(number, fd);
    if (value == 0)
        forget(fd);
    if (crash_shared != NULL)
        atomic_fetch_add(&crash_shared->flushes, 1);
    step(after);
    return (int)result(value);
}

int fdatasync(int fd)
{
    return flush_file(fd, SYS_fdatasync, "before an fdatasync", "after an fdatasync");
}

int fsync(int fd)
{
    return flush_file(fd, SYS_fsync, "before an fsync", "after an fsync");
}

int rename(const char *from, const char *to)
{
    pthread_mutex_lock(&mutex);
    step("before a rename");
    bool may_be_lost = crash_shared != NULL && crash_shared->power_loss;
    return (int)result(may_be_lost ? rename_and_remember(from, to) : raw_rename(from, to));
}

int mkdir(const char *path, mode_t mode)
{
    crash_point("before a mkdir");
    return (int)syscall(SYS_mkdirat, AT_FDCWD, path, mode);
}

int rmdir(const char *path)
{
    crash_point("before an rmdir");
    return (int)syscall(SYS_unlinkat, AT_FDCWD, path, AT_REMOVEDIR);
}

int unlink(const char *path)
{
    crash_point("before an unlink");
    return (int)syscall(SYS_unlinkat, AT_FDCWD, path, 0);
}

int ftruncate(int fd, off_t size)
{
    crash_point("before an ftruncate");
    return (int)syscall(SYS_ftruncate, fd, size);
}

int fallocate(int fd, int mode, off_t offset, off_t size)
{
    crash_point("before an fallocate");
    if (crash_shared != NULL && atomic_load(&crash_shared->no_space) > 0) {
        atomic_fetch_sub(&crash_shared->no_space, 1);
        errno = ENOSPC;
        return -1;
    }
    return (int)syscall(SYS_fallocate, fd, mode, offset, size);
}

/* ---- children */

struct crash_shared *crash_shared_new(void)
{
    map_large_blocks_afresh(); /* a crash test opens the stores again for each step */
    void *memory = mmap(NULL, sizeof(struct crash_shared), PROT_READ | PROT_WRITE,
                        MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    ck_assert_ptr_ne(memory, MAP_FAILED);
    return memory;
}

void crash_shared_free(struct crash_shared *shared)
{
    munmap(shared, sizeof *shared);
}

pid_t crash_start(struct crash_shared *shared, crash_body_fn *body, void *arg)
{
    pid_t pid = fork();
    ck_assert_int_ge(pid, 0);
    if (pid > 0)
        return pid;
    crash_shared = shared;
    inherit_pages();
    inherit_moves();
    body(arg);
    _exit(0);
}

int crash_wait_status(pid_t pid)
{
    int status;
    ck_assert_int_eq(waitpid(pid, &status, 0), pid);
    return WIFEXITED(status) ? WEXITSTATUS(status) : -WTERMSIG(status);
}

bool crash_wait(pid_t pid, const struct crash_shared *shared)
{
    int status;
    ck_assert_int_eq(waitpid(pid, &status, 0), pid);
    if (WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL)
        return false;
    ck_assert_msg(WIFEXITED(status) && WEXITSTATUS(status) == 0,
                  "the child ended in an unexpected way: wait status %#x, to die at step %u",
                  (unsigned)status, shared->die_at);
    return true;
}

void crash_require(bool condition, const char *what)
{
    if (condition)
        return;
    dprintf(STDERR_FILENO, "unexpected in a child: %s (errno %d)\n", what, errno);
    _exit(EXIT_UNEXPECTED);
}
