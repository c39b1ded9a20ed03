/* faults.c - a library for LD_PRELOAD that makes disks slow, failing, full or forgetful, jumps
 * the wall clock, and leads connections between nodes through a proxy.  For tests alone.
 *
 * HOLDFAST_FAULTS names the file with the settings (faults.h); without it all calls are passed on.
 * HOLDFAST_FAULTS_UNDO names a folder: there `log.undo` and `state.undo` hold what stood where
 * pages were written and not yet flushed.  A test that has killed the process can put any part
 * of it back: a power loss.  They outlive the process, as the kernel's cache does.  The folder must
 * not be on a disk that this library makes fail.
 * HOLDFAST_FAULTS_ROUTES, as in "9001=40001,9002=40002": connections to the port 9001 go to
 * 40001 of this machine.
 * HOLDFAST_FAULTS_DISK names a folder that acts as a disk of FAULT_DISK_BYTES. */
#include "faults.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <netinet/in.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum { ROUTES_MAX = 16, PATH_BYTES = 1024, DIE_STATUS = 99 };

static _Atomic int64_t none[FAULT_SLOTS];
static _Atomic int64_t *slots = none;
static int undo_fds[2] = { -1, -1 };
static pthread_mutex_t undo_mutex = PTHREAD_MUTEX_INITIALIZER;
static struct {
    uint16_t from, to;
} routes[ROUTES_MAX];
static unsigned n_routes;

/* A test whose faults do not work must not pass. */
static void must(bool good, const char *what)
{
    if (good)
        return;
    fprintf(stderr, "faults.so: %s: %s\n", what, strerror(errno));
    _exit(DIE_STATUS);
}

/* ---- settings */

static void open_undo(const char *folder)
{
    static const char *const names[2] = { "log.undo", "state.undo" };
    for (int i = 0; i < 2; i++) {
        char path[512];
        must(snprintf(path, sizeof path, "%s/%s", folder, names[i]) < (int)sizeof path, folder);
        undo_fds[i] = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
        must(undo_fds[i] >= 0, path);
        /* The previous process may have been killed in the middle of a record. */
        off_t size = lseek(undo_fds[i], 0, SEEK_END);
        must(ftruncate(undo_fds[i], size - size % (off_t)sizeof(struct fault_undo)) == 0, path);
    }
}

static void read_routes(const char *text)
{
    while (*text != '\0' && n_routes < ROUTES_MAX) {
        char *end;
        routes[n_routes].from = (uint16_t)strtoul(text, &end, 10);
        must(*end == '=', "HOLDFAST_FAULTS_ROUTES");
        routes[n_routes++].to = (uint16_t)strtoul(end + 1, &end, 10);
        text = *end == ',' ? end + 1 : end;
    }
}

__attribute__((constructor)) static void prepare(void)
{
    const char *path = getenv("HOLDFAST_FAULTS");
    const char *undo = getenv("HOLDFAST_FAULTS_UNDO");
    const char *lead = getenv("HOLDFAST_FAULTS_ROUTES");
    if (path == NULL)
        return;
    int fd = open(path, O_RDWR | O_CLOEXEC);
    must(fd >= 0, path);
    void *map = mmap(NULL, FAULT_SLOTS * sizeof *slots, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    must(map != MAP_FAILED, path);
    close(fd);
    slots = map;
    if (undo != NULL)
        open_undo(undo);
    if (lead != NULL)
        read_routes(lead);
}

static int64_t setting(enum fault_slot slot)
{
    return atomic_load(&slots[slot]);
}

static void count(enum fault_slot slot)
{
    atomic_fetch_add(&slots[slot], 1);
}

static bool path_of(int fd, char path[PATH_BYTES])
{
    char link[64];
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t size = readlink(link, path, PATH_BYTES - 1);
    if (size >= 0)
        path[size] = '\0';
    return size >= 0;
}

/* Which of the node's files it is: enum fault_file, or 0. */
static int file_of(int fd)
{
    char path[PATH_BYTES];
    if (slots == none || fd <= STDERR_FILENO || !path_of(fd, path))
        return 0;
    const char *name = strrchr(path, '/');
    if (name == NULL || strcmp(name, "/data.mdb") != 0)
        return 0;
    if (name - path >= 4 && strncmp(name - 4, "/log", 4) == 0)
        return FAULT_FILE_LOG;
    if (name - path >= 6 && strncmp(name - 6, "/state", 6) == 0)
        return FAULT_FILE_STATE;
    return 0;
}

static bool is_dsync(int fd)
{
    return (fcntl(fd, F_GETFL) & O_DSYNC) != 0;
}

static bool is_meta_page(off_t offset)
{
    return offset < 2 * MIN(sysconf(_SC_PAGESIZE), 32 * 1024); /* LMDB's page size */
}

/* True: this call is to fail. */
static bool fails(enum fault_call call, int file)
{
    if ((setting(FAULT_CALLS) & (int64_t)call) == 0 || (setting(FAULT_FILES) & file) == 0)
        return false;
    if (atomic_fetch_sub(&slots[FAULT_SKIP], 1) > 0)
        return false;
    atomic_store(&slots[FAULT_SKIP], 0);
    if (call != FAULT_CALL_PAGES || (setting(FAULT_SHORT) == 0 && setting(FAULT_ERRNO) != ENOSPC))
        count(FAULT_FAILED); /* else the node waits for space */
    return true;
}

static _Atomic int64_t busy_until_us;

static int64_t monotonic_us(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static void occupy_disk(size_t size)
{
    int64_t rate = setting(FAULT_BYTES_PER_MS), now = monotonic_us(), until = busy_until_us;
    while (rate > 0 &&
           !atomic_compare_exchange_weak(&busy_until_us, &until,
                                         (until > now ? until : now) + (int64_t)size * 1000 / rate))
        continue;
}

static void wait_for_disk(void)
{
    int64_t now = monotonic_us(), until = busy_until_us;
    int64_t us = 1000 * setting(FAULT_SYNC_DELAY_MS) + setting(FAULT_FLUSH_US);
    if (now % 1000 < setting(FAULT_HICCUPS)) /* the microsecond is random enough */
        us += setting(FAULT_FLUSH_US) + 100000;
    us += until > now ? until - now : 0;
    struct timespec rest = { us / 1000000, us % 1000000 * 1000 };
    if (us <= 0)
        return;
    while (nanosleep(&rest, &rest) != 0 && errno == EINTR)
        continue;
}

static void hold_state(void)
{
    int64_t next = FAULT_HOLD_NEXT;
    atomic_compare_exchange_strong(&slots[FAULT_STATE_HOLD], &next, FAULT_HOLD_WAITING);
    while (setting(FAULT_STATE_HOLD) == FAULT_HOLD_WAITING)
        nanosleep(&(struct timespec){ .tv_nsec = 2000000 }, NULL);
}

/* ---- what is written and not yet flushed */

static void remember(int fd, int file, const unsigned char *bytes, size_t size, off_t offset)
{
    int undo = undo_fds[file == FAULT_FILE_LOG ? 0 : 1];
    struct stat status;
    if (setting(FAULT_UNDO) == 0 || undo < 0 || is_dsync(fd))
        return;
    must(fstat(fd, &status) == 0, "finding the inode");
    pthread_mutex_lock(&undo_mutex);
    while (size > 0) {
        size_t part = MIN(size, FAULT_UNDO_PAGE - (size_t)offset % FAULT_UNDO_PAGE);
        struct fault_undo record = { .inode = status.st_ino,
                                     .offset = (uint64_t)offset,
                                     .size = part };
        must(syscall(SYS_pread64, fd, record.before, part, offset) >= 0, "reading what was there");
        memcpy(record.after, bytes, part);
        must(syscall(SYS_write, undo, &record, sizeof record) == sizeof record, "undo file");
        bytes += part;
        offset += (off_t)part;
        size -= part;
    }
    pthread_mutex_unlock(&undo_mutex);
}

static void forget(int file)
{
    int undo = undo_fds[file == FAULT_FILE_LOG ? 0 : 1];
    if (undo < 0)
        return;
    pthread_mutex_lock(&undo_mutex);
    must(ftruncate(undo, 0) == 0, "undo file");
    pthread_mutex_unlock(&undo_mutex);
}

/* ---- a folder as a small disk, which needs no mount */

static thread_local int64_t used_bytes;

static int add_size(const char *path, const struct stat *status, int kind)
{
    (void)path;
    if (kind == FTW_F)
        used_bytes += status->st_size;
    return 0;
}

/* Shortens a write to the part that fits.  Returns false, with ENOSPC, if nothing fits.  An offset
 * of -1 stands for the file's position. */
static bool fit_on_disk(int fd, off_t offset, size_t *size)
{
    int64_t disk_bytes = setting(FAULT_DISK_BYTES);
    const char *disk = disk_bytes != 0 ? getenv("HOLDFAST_FAULTS_DISK") : NULL;
    char path[PATH_BYTES];
    struct stat status;
    if (disk == NULL || !path_of(fd, path) || strncmp(path, disk, strlen(disk)) != 0 ||
        path[strlen(disk)] != '/' || fstat(fd, &status) != 0)
        return true;
    used_bytes = 0;
    ftw(disk, add_size, 4);
    int64_t free_bytes = disk_bytes > used_bytes ? disk_bytes - used_bytes : 0;
    int64_t fitting = status.st_size + free_bytes - (offset < 0 ? lseek(fd, 0, SEEK_CUR) : offset);
    if (fitting <= 0)
        errno = ENOSPC;
    else if ((size_t)fitting < *size)
        *size = (size_t)fitting;
    return fitting > 0;
}

/* ---- writes */

/* Returns -2 if the write should proceed, and otherwise the result for the intercepted call. */
static ssize_t before_write(int fd, int file, const struct iovec *parts, int n, off_t offset)
{
    size_t size = 0;
    for (int i = 0; i < n; i++)
        size += parts[i].iov_len;
    bool meta = is_meta_page(offset);
    count(meta ? FAULT_META_WRITES : FAULT_PAGE_WRITES);
    int64_t limit = setting(FAULT_SIZE_LIMIT);
    struct stat now;
    if (limit > 0 && offset + (off_t)size > limit && fstat(fd, &now) == 0 &&
        offset + (off_t)size > now.st_size) {
        errno = ENOSPC; /* not counted: the node waits for space, and continues */
        return -1;
    }
    bool fail = fails(meta ? FAULT_CALL_META : FAULT_CALL_PAGES, file);
    if (fail && setting(FAULT_SHORT) == 0) {
        errno = (int)setting(FAULT_ERRNO);
        return -1;
    }
    if (fail) {
        size_t half = parts[0].iov_len / 2;
        remember(fd, file, parts[0].iov_base, half, offset);
        return syscall(SYS_pwrite64, fd, parts[0].iov_base, half, offset);
    }
    for (int i = 0; i < n; i++) {
        remember(fd, file, parts[i].iov_base, parts[i].iov_len, offset);
        offset += (off_t)parts[i].iov_len;
    }
    occupy_disk(size);
    if (is_dsync(fd)) {
        if (file == FAULT_FILE_STATE)
            hold_state();
        wait_for_disk();
    }
    return -2;
}

ssize_t pwrite(int fd, const void *bytes, size_t size, off_t offset)
{
    if (!fit_on_disk(fd, offset, &size))
        return -1;
    struct iovec part = { .iov_len = size };
    memcpy(&part.iov_base, &bytes, sizeof bytes); /* struct iovec knows no const */
    int file = file_of(fd);
    ssize_t result = file != 0 ? before_write(fd, file, &part, 1, offset) : -2;
    return result != -2 ? result : syscall(SYS_pwrite64, fd, bytes, size, offset);
}

ssize_t pwrite64(int fd, const void *bytes, size_t size, off_t offset)
{
    return pwrite(fd, bytes, size, offset);
}

ssize_t pwritev(int fd, const struct iovec *parts, int n, off_t offset)
{
    int file = file_of(fd);
    ssize_t result = file != 0 ? before_write(fd, file, parts, n, offset) : -2;
    return result != -2 ? result : syscall(SYS_pwritev, fd, parts, n, offset, 0);
}

/* LMDB seeks and writes where pages lie side by side. */
ssize_t writev(int fd, const struct iovec *parts, int n)
{
    int file = file_of(fd);
    ssize_t result = file != 0 ? before_write(fd, file, parts, n, lseek(fd, 0, SEEK_CUR)) : -2;
    return result != -2 ? result : syscall(SYS_writev, fd, parts, n);
}

ssize_t write(int fd, const void *bytes, size_t size)
{
    if (!fit_on_disk(fd, -1, &size))
        return -1;
    struct iovec part = { .iov_len = size };
    memcpy(&part.iov_base, &bytes, sizeof bytes);
    int file = file_of(fd);
    ssize_t result = file != 0 ? before_write(fd, file, &part, 1, lseek(fd, 0, SEEK_CUR)) : -2;
    return result != -2 ? result : syscall(SYS_write, fd, bytes, size);
}

ssize_t pread(int fd, void *bytes, size_t size, off_t offset)
{
    int file = setting(FAULT_CALLS) != 0 ? file_of(fd) : 0;
    if (file != 0 && fails(FAULT_CALL_READ, file)) {
        errno = (int)setting(FAULT_ERRNO);
        return -1;
    }
    return syscall(SYS_pread64, fd, bytes, size, offset);
}

/* A full disk has no blocks for a file that is to grow, either. */
int fallocate(int fd, int mode, off_t offset, off_t size)
{
    int64_t limit = setting(FAULT_SIZE_LIMIT);
    if (limit > 0 && offset + size > limit && file_of(fd) != 0) {
        errno = ENOSPC; /* not counted: the node waits for space, and continues */
        return -1;
    }
    return (int)syscall(SYS_fallocate, fd, mode, offset, size);
}

int fallocate64(int fd, int mode, off_t offset, off_t size)
{
    return fallocate(fd, mode, offset, size);
}

/* ---- flushes */

static int flush(int fd, long call)
{
    int file = file_of(fd);
    if (file == 0)
        return (int)syscall(call, fd);
    count(FAULT_SYNCS);
    wait_for_disk();
    if (fails(FAULT_CALL_SYNC, file)) {
        errno = (int)setting(FAULT_ERRNO);
        return -1;
    }
    if (setting(FAULT_LIE) != 0)
        return 0;
    int result = (int)syscall(call, fd);
    if (result == 0)
        forget(file);
    return result;
}

int fdatasync(int fd)
{
    return flush(fd, SYS_fdatasync);
}

int fsync(int fd)
{
    return flush(fd, SYS_fsync);
}

int sync_file_range(int fd, off64_t offset, off64_t size, unsigned flags)
{
    int file = file_of(fd);
    if (file != 0 && fails(FAULT_CALL_RANGE, file)) {
        errno = (int)setting(FAULT_ERRNO);
        return -1;
    }
    return (int)syscall(SYS_sync_file_range, fd, offset, size, flags);
}

/* ---- the clocks */

static void subtract(struct timespec *now, int64_t ms)
{
    int64_t ns = now->tv_nsec - ms % 1000 * 1000000;
    now->tv_sec -= ms / 1000 + (ns < 0 ? 1 : 0);
    now->tv_nsec = ns < 0 ? ns + 1000000000 : ns;
}

static int (*libc_clock_gettime)(clockid_t, struct timespec *);

/* Not at the first call, which can come from within a sanitizer's malloc: dlsym allocates too. */
[[gnu::constructor]] static void find_clock(void)
{
    void *found = dlsym(RTLD_NEXT, "clock_gettime");
    memcpy(&libc_clock_gettime, &found, sizeof found); /* ISO C knows no such cast */
}

int clock_gettime(clockid_t which, struct timespec *now)
{
    int result = libc_clock_gettime != NULL ? libc_clock_gettime(which, now)
                                            : (int)syscall(SYS_clock_gettime, which, now);
    if (result == 0 && which == CLOCK_REALTIME) {
        int64_t ms = setting(FAULT_WALL_MS);
        int64_t ns = now->tv_nsec + ms % 1000 * 1000000;
        now->tv_sec += ms / 1000 + (ns < 0 ? -1 : ns / 1000000000);
        now->tv_nsec = ns < 0 ? ns + 1000000000 : ns % 1000000000;
        count(FAULT_WALL_READS);
    }
    if (result == 0 && (which == CLOCK_MONOTONIC || which == CLOCK_MONOTONIC_COARSE))
        subtract(now, setting(FAULT_SUSPENDED_MS));
    return result;
}

/* The deadline was read from the shifted clock, but the kernel compares it with the real one. */
int pthread_cond_clockwait(pthread_cond_t *condition, pthread_mutex_t *mutex, clockid_t which,
                           const struct timespec *until)
{
    int (*next)(pthread_cond_t *, pthread_mutex_t *, clockid_t, const struct timespec *);
    void *found = dlsym(RTLD_NEXT, "pthread_cond_clockwait");
    struct timespec real = *until;
    memcpy(&next, &found, sizeof next);
    if (which == CLOCK_MONOTONIC)
        real.tv_sec += (setting(FAULT_SUSPENDED_MS) + 999) / 1000;
    return next(condition, mutex, which, &real);
}

/* ---- connections */

int connect(int fd, __CONST_SOCKADDR_ARG where, socklen_t size)
{
    const struct sockaddr *address = where.__sockaddr__;
    struct sockaddr_in other;
    if (n_routes > 0 && address->sa_family == AF_INET && size >= sizeof other) {
        memcpy(&other, address, sizeof other);
        for (unsigned i = 0; i < n_routes; i++)
            if (ntohs(other.sin_port) == routes[i].from) {
                other.sin_port = htons(routes[i].to);
                count(FAULT_CONNECTS);
                return (int)syscall(SYS_connect, fd, &other, sizeof other);
            }
    }
    return (int)syscall(SYS_connect, fd, address, size);
}
