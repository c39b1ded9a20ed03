/* files.c - wrappers around the system calls that create, flush, rename and remove files.  Each
 * such change is followed by a crash point, where the crash tests kill the process. */
#include <storage/files.h>

#include <base/arithmetic.h>
#include <base/os/thread.h>
#include <storage/crash_point.h>
#include <storage/disk_size.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb_internals/paced_flush.h>
#include <storage/storage.h>

#include <errno.h>
#include <fcntl.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    WRITE_CHUNK_BYTES = 1024 * 1024,
    FREE_CHUNK_BYTES = 4 * 1024 * 1024,
    LARGE_FILE_BYTES = 16 * FREE_CHUNK_BYTES,
};

static bool is_shared;
/* `n_freeing` counts the files whose disk blocks files_close_paced is still freeing.  `n_waiters`
 * counts the threads that wait for those files in files_free_now. */
static atomic_uint n_freeing, n_waiters;

int files_join(char *out, const char *path, const char *name)
{
    int size = snprintf(out, ENV_PATH_MAX, "%s/%s", path, name);
    return size < ENV_PATH_MAX ? 0 : ENAMETOOLONG;
}

int files_open(const char *path, const char *name, int flags)
{
    char full[ENV_PATH_MAX];
    errno = files_join(full, path, name);
    return errno == 0 ? open(full, flags | O_CLOEXEC, files_mode(0600)) : -1;
}

bool files_exist(const char *path, const char *name)
{
    char full[ENV_PATH_MAX];
    errno = files_join(full, path, name);
    return errno == 0 && stat(full, &(struct stat){ 0 }) == 0;
}

void files_share_with_group(bool shared)
{
    is_shared = shared;
    if (shared)
        umask(S_IRWXO);
}

unsigned files_mode(unsigned owner_mode)
{
    unsigned group_mode = owner_mode >> 3;
    return is_shared ? owner_mode | group_mode : owner_mode;
}

void files_make_directory(int *code, const char *path, const char *name)
{
    char full[ENV_PATH_MAX];
    if (*code == 0)
        *code = files_join(full, path, name);
    if (*code == 0 && mkdir(full, files_mode(0700)) != 0)
        *code = errno;
    crash_point("files: directory made");
}

void files_sync(int *code, const char *path, const char *name)
{
    if (*code != 0)
        return;
    int fd = files_open(path, name, O_RDONLY);
    if (fd < 0) {
        *code = errno;
        return;
    }
    if (fsync(fd) != 0)
        *code = errno;
    close(fd);
    crash_point("files: flushed");
}

void files_move(int *code, const char *path, const char *from, const char *to)
{
    char full_from[ENV_PATH_MAX], full_to[ENV_PATH_MAX];
    if (*code == 0)
        *code = files_join(full_from, path, from);
    if (*code == 0)
        *code = files_join(full_to, path, to);
    if (*code == 0 && rename(full_from, full_to) != 0)
        *code = errno;
    crash_point("files: moved");
}

static void remove_one(int *code, const char *path, const char *name, bool directory)
{
    char full[ENV_PATH_MAX];
    if (*code == 0)
        *code = files_join(full, path, name);
    if (*code == 0 && (directory ? rmdir(full) : unlink(full)) != 0 && errno != ENOENT)
        *code = errno;
    crash_point("files: removed one");
}

void files_remove(int *code, const char *path, const char *name)
{
    remove_one(code, path, name, false);
}

void files_remove_directory(int *code, const char *path, const char *name)
{
    remove_one(code, path, name, true);
}

/* Removes the directory of an LMDB environment.  Only files with known names are deleted, so
 * another program's file is never lost.  If the directory contains an unknown file, the rmdir
 * fails. */
void files_remove_environment(int *code, const char *path, const char *name)
{
    static const char *const known[] = { "data.mdb", "lock.mdb",  "info",
                                         "info.new", "discarded", "ballast" };
    char inner[64];
    for (size_t i = 0; i < sizeof known / sizeof *known; i++) {
        snprintf(inner, sizeof inner, "%s/%s", name, known[i]);
        files_remove(code, path, inner);
    }
    files_remove_directory(code, path, name);
}

void files_free_beyond_length(int fd)
{
    struct stat file;
    if (fstat(fd, &file) != 0 || ftruncate(fd, file.st_size) != 0)
        return; /* A failure is harmless: the blocks merely stay allocated. */
}

struct file_location files_locate(int fd, uint64_t size)
{
    union {
        struct fiemap map;
        char bytes[sizeof(struct fiemap) + 2 * sizeof(struct fiemap_extent)];
    } query = { .bytes = { 0 } };
    struct file_location where = { 0 };
    query.map.fm_length = size;
    query.map.fm_extent_count = 2;
    uint32_t n = ioctl(fd, FS_IOC_FIEMAP, &query) == 0 ? query.map.fm_mapped_extents : 0;
    if (n == 0)
        return where;
    const struct fiemap_extent *first = query.map.fm_extents, *last = first + n - 1;
    where.is_shared = ((first->fe_flags | last->fe_flags) & FIEMAP_EXTENT_SHARED) != 0;
    if (((first->fe_flags | last->fe_flags) & FIEMAP_EXTENT_UNKNOWN) == 0)
        where.id = first->fe_physical + last->fe_physical - last->fe_logical;
    return where;
}

uint64_t files_unshared_bytes(const char *file)
{
    enum { EXTENTS = 64 };
    union {
        struct fiemap map;
        char bytes[sizeof(struct fiemap) + EXTENTS * sizeof(struct fiemap_extent)];
    } query = { .bytes = { 0 } };
    uint64_t shared = 0;
    struct stat status;
    int fd = open(file, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return 0;
    query.map.fm_length = FIEMAP_MAX_OFFSET;
    query.map.fm_extent_count = EXTENTS;
    while (ioctl(fd, FS_IOC_FIEMAP, &query) == 0 && query.map.fm_mapped_extents > 0) {
        const struct fiemap_extent *extent = query.map.fm_extents;
        for (; extent < query.map.fm_extents + query.map.fm_mapped_extents; extent++) {
            if (extent->fe_flags & FIEMAP_EXTENT_SHARED)
                shared += extent->fe_length;
            query.map.fm_start = extent->fe_logical + extent->fe_length;
        }
    }
    uint64_t all = fstat(fd, &status) == 0 ? (uint64_t)status.st_blocks * DEV_BSIZE : 0;
    close(fd);
    return saturating_sub(all, shared);
}

/* Returns true if the disk has at least twice `file_size` free, so that a new file of that size
 * would fit with space to spare.  There is then no hurry to free the blocks of a deleted file of
 * that size. */
static bool is_space_ample(int fd, off_t file_size)
{
    return disk_size_of(fd).free_bytes >= 2 * (uint64_t)file_size;
}

static void *free_in_chunks(void *arg)
{
    int fd = (int)(intptr_t)arg;
    off_t size = lseek(fd, 0, SEEK_END) - FREE_CHUNK_BYTES;
    while (size > 0 && atomic_load(&n_waiters) == 0 && is_space_ample(fd, size) &&
           ftruncate(fd, size) == 0 && fdatasync(fd) == 0)
        size -= FREE_CHUNK_BYTES;
    close(fd);
    atomic_fetch_sub(&n_freeing, 1);
    return NULL;
}

/* Returns true if no other descriptor or mapping of the file exists, in any process.  The test is
 * to take a write lease (F_SETLEASE), which the kernel grants only in that case.  If another
 * process opens the file during the lease, the kernel sends us a signal.  The default, SIGIO, would
 * kill this process, so we choose SIGURG, which is ignored. */
static bool is_only_user(int fd)
{
    return fcntl(fd, F_SETSIG, SIGURG) == 0 && fcntl(fd, F_SETLEASE, F_WRLCK) == 0 &&
           fcntl(fd, F_SETLEASE, F_UNLCK) == 0;
}

void files_close_paced(int fd)
{
    struct stat file;
    pthread_t thread;
    atomic_fetch_add(&n_freeing, 1);
    bool close_frees_file = fstat(fd, &file) == 0 && file.st_nlink == 0 && is_only_user(fd);
    bool needs_space_now =
        close_frees_file && !is_space_ample(fd, file.st_size + DISK_RESERVE_BYTES);
    /* If the space is needed at once, truncate the file and sync.  After a plain close, XFS would
     * be slow to free the blocks, and btrfs even slower to report them as free. */
    if (needs_space_now && ftruncate(fd, 0) == 0)
        syncfs(fd);
    if (close_frees_file && !needs_space_now && file.st_size >= LARGE_FILE_BYTES &&
        thread_start(&thread, "file-remover", free_in_chunks, (void *)(intptr_t)fd)) {
        pthread_detach(thread);
        return;
    }
    close(fd);
    atomic_fetch_sub(&n_freeing, 1);
}

void files_free_now(void)
{
    atomic_fetch_add(&n_waiters, 1);
    while (atomic_load(&n_freeing) > 0)
        usleep(1000);
    atomic_fetch_sub(&n_waiters, 1);
}

int files_write(int fd, const void *data, size_t size, uint64_t offset)
{
    const unsigned char *at = data;
    while (size > 0) {
        ssize_t part = pwrite(fd, at, size, (off_t)offset);
        if (part < 0 && errno == EINTR)
            continue;
        if (part <= 0)
            return part < 0 ? errno : ENOSPC;
        at += part;
        size -= (size_t)part;
        offset += (uint64_t)part;
    }
    return 0;
}

int files_write_paced(int fd, const void *data, size_t size, uint64_t offset)
{
    int code = files_write(fd, data, size, offset);
    bool completes_chunk = offset / WRITE_CHUNK_BYTES != (offset + size) / WRITE_CHUNK_BYTES;
    if (code != 0 || !completes_chunk)
        return code;
    return paced_flush_start(fd);
}

bool files_has_environment(const char *path, const char *name)
{
    char file[ENV_PATH_MAX];
    return snprintf(file, sizeof file, "%s/%s/data.mdb", path, name) < (int)sizeof file &&
           access(file, F_OK) == 0;
}
