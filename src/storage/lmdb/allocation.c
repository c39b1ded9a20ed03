/* allocation.c - allocates blocks before LMDB writes to them, so that no other program can take
 * them.  The node decides how far ahead. */
#include "allocation.h"
#include "../files.h"

#include <holdfast/arithmetic.h>
#include <holdfast/clock.h>
#include <holdfast/panic.h>

#include <errno.h>
#include <fcntl.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    STEP_BYTES = 1024 * 1024,
    TAIL_BYTES = STEP_BYTES,
    SMALL_STEP_PAGES = 32,
    REFUSED_MS = 1000
};

struct data_file {
    int fd;
    uint64_t length, block_bytes;
};

static struct data_file file_of(MDB_env *env)
{
    struct stat file;
    int fd = -1;
    if (mdb_env_get_fd(env, &fd) != 0 || fstat(fd, &file) != 0)
        panic(EXIT_STATUS_IO, "cannot measure a data file: %s", mdb_strerror(errno));
    return (struct data_file){ fd, (uint64_t)file.st_size, (uint64_t)file.st_blocks * S_BLKSIZE };
}

static uint64_t step_bytes(const struct allocation *allocation, MDB_env *env)
{
    return allocation->is_small ? SMALL_STEP_PAGES * lmdb_page_bytes(env) : STEP_BYTES;
}

uint64_t allocation_tail_bytes(const struct allocation *allocation, MDB_env *env)
{
    return step_bytes(allocation, env);
}

/* False: the file system refuses. */
static bool allocate(struct allocation *allocation, int fd, uint64_t from, uint64_t to)
{
    int result = fallocate(fd, FALLOC_FL_KEEP_SIZE, (off_t)from, (off_t)(to - from));
    allocation->refusal = result == 0                ? 0
                          : errno == EINTR           ? ENOSPC
                          : lmdb_is_disk_full(errno) ? errno
                                                     : 0;
    if (allocation->refusal != 0)
        return false;
    allocation->pretends = result != 0; /* the next commit reports a broken disk */
    return true;
}

static uint64_t owned_bytes(const struct allocation *allocation, MDB_env *env)
{
    uint64_t owned = allocation->owned_bytes;
    if (allocation->pretends) {
        struct data_file file = file_of(env);
        owned -= excess(excess(owned, file.length), files_disk(file.fd).free_bytes);
    }
    return MIN(owned, lmdb_map_bytes(env));
}

/* Rounding down leaves out the file system's own blocks.  Allocating fills the holes of a sparse
 * copy; a full XFS refuses even if there are none. */
void allocation_find(struct allocation *allocation, MDB_env *env)
{
    struct data_file file = file_of(env);
    uint64_t step = step_bytes(allocation, env);
    uint64_t owned = MAX(file.length, file.block_bytes / step * step);
    if (!allocate(allocation, file.fd, 0, owned) && file_of(env).block_bytes < owned) {
        off_t hole = lseek(file.fd, 0, SEEK_HOLE);
        owned = (uint64_t)MAX(hole, 0);
    }
    allocation->owned_bytes = owned;
    allocation->requested_bytes = 0;
    allocation->refused_until_ms = 0;
}

uint64_t allocation_grow(struct allocation *allocation, MDB_env *env, uint64_t bytes,
                         uint64_t reserve_bytes)
{
    bytes = MIN(bytes, lmdb_map_bytes(env));
    if (bytes > allocation->owned_bytes) {
        struct data_file file = file_of(env);
        uint64_t step = step_bytes(allocation, env);
        bytes = howmany(MAX(bytes, file.length), step) * step;
        uint64_t missing = excess(bytes, allocation->pretends ? file.length : file.block_bytes);
        /* Asks first, because ext4 keeps the blocks of a failed attempt. */
        if (missing + reserve_bytes > files_disk(file.fd).free_bytes)
            allocation->refusal = ENOSPC;
        else if (allocate(allocation, file.fd, allocation->owned_bytes, bytes))
            allocation->owned_bytes = bytes;
    }
    return owned_bytes(allocation, env);
}

int allocation_prepare(int fd, uint64_t bytes)
{
    bytes = howmany(bytes + TAIL_BYTES, STEP_BYTES) * STEP_BYTES;
    struct allocation allocation = { 0 };
    struct stat file;
    if (fstat(fd, &file) != 0)
        return errno;
    if (excess(bytes, (uint64_t)file.st_blocks * S_BLKSIZE) > files_disk(fd).free_bytes)
        return ENOSPC;
    return allocate(&allocation, fd, 0, bytes) ? 0 : allocation.refusal;
}

void allocation_request(struct allocation *allocation, uint64_t bytes)
{
    if (bytes > allocation->requested_bytes)
        allocation->requested_bytes = bytes;
}

void allocation_serve_request(struct allocation *allocation, MDB_env *env)
{
    uint64_t bytes = atomic_exchange(&allocation->requested_bytes, 0);
    if (bytes == 0)
        return;
    uint64_t tail = allocation_tail_bytes(allocation, env);
    bytes = MIN(bytes, lmdb_map_bytes(env) - tail) + tail;
    if (allocation_grow(allocation, env, bytes, 0) < bytes)
        allocation->refused_until_ms = clock_monotonic_ms() + REFUSED_MS;
}

void allocation_lengthen(const struct allocation *allocation, MDB_env *env, uint64_t bytes)
{
    struct data_file file = file_of(env);
    uint64_t step = step_bytes(allocation, env);
    uint64_t length = MIN(howmany(bytes, step) * step, owned_bytes(allocation, env));
    if (length > file.length && ftruncate(file.fd, (off_t)length) != 0)
        return; /* the commit lengthens the file itself */
}

/* A snapshot that is fetched while the old state exists may use most of the disk's reserve, because
 * installing it frees the old state. */
static uint64_t largest_snapshot(uint64_t free_bytes, uint64_t map_bytes, uint64_t removed_bytes)
{
    uint64_t keeping_old = excess(free_bytes, DISK_RESERVE_BYTES / 8);
    uint64_t replacing_old = excess(MIN(free_bytes, INT64_MAX) + removed_bytes, DISK_RESERVE_BYTES);
    return MIN(excess(map_bytes, TAIL_BYTES), MAX(keeping_old, replacing_old));
}

uint64_t allocation_for_snapshot(const char *path, uint64_t map_bytes, uint64_t removed_bytes)
{
    return largest_snapshot(files_disk_at(path).free_bytes, map_bytes, removed_bytes);
}

uint64_t allocation_disk_without(MDB_env *env)
{
    struct data_file file = file_of(env);
    return MIN(files_disk(file.fd).free_bytes, INT64_MAX) + file.block_bytes;
}

void allocation_measure(const struct allocation *allocation, MDB_env *env, struct store_space *out)
{
    uint64_t owned = owned_bytes(allocation, env), map = lmdb_map_bytes(env);
    struct data_file file = file_of(env);
    uint64_t disk = files_disk(file.fd).free_bytes;
    *out = (struct store_space){
        .allocated_bytes = excess(owned, allocation_tail_bytes(allocation, env)),
        .limit_bytes = excess(map, allocation_tail_bytes(allocation, env)),
        .disk_bytes = disk,
        .snapshot_bytes = largest_snapshot(disk, map, file.block_bytes),
        .file_bytes = file.length,
        .page_bytes = lmdb_page_bytes(env),
        .shortage = shortage_of(allocation->refusal, NULL),
    };
    if (clock_monotonic_ms() < allocation->refused_until_ms)
        out->disk_bytes = 0;
    else if (allocation->pretends && disk != UINT64_MAX)
        out->disk_bytes = excess(disk, excess(owned, file.length));
}
