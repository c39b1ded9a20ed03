/* free_space.c - measures the space left in an environment's map and on its disk, counts the pages
 * that readers pin, and allocates blocks before a commit.  A full disk is thus detected before
 * anything is written; src/node/health/space.c decides what the node does about it. */
#include "free_space.h"

#include <holdfast/log.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

enum { GROW_BYTES = 1024 * 1024 }; /* a growing file gets its blocks in steps */

void free_space_init(struct free_space *space, MDB_env *env, uint64_t reserve_bytes)
{
    *space = (struct free_space) { .env = env, .reserve_bytes = reserve_bytes };
}

void free_space_move(struct free_space *space, MDB_env *env)
{
    space->env = env;
    space->oldest = space->counted = space->pinned_pages = 0;
    atomic_store_explicit(&space->pinned_bytes, 0, memory_order_relaxed);
}

/* ---- readers */

struct readers {
    MDB_env *env;
    bool with_loop; /* the loop's reads count too */
    size_t oldest;  /* as in struct free_space */
    long oldest_id;
};

/* A line of LMDB's list: process, thread, and the transaction or "-". */
static int note_reader(const char *line, void *arg)
{
    struct readers *readers = arg;
    size_t thread, transaction;
    long id;
    if (sscanf(line, "%ld %zx %zu", &id, &thread, &transaction) != 3 ||
        (!readers->with_loop && id == reader_own_id() && loop_reader_owns(readers->env, thread)))
        return 0;
    if (readers->oldest == 0 || transaction < readers->oldest) {
        readers->oldest = transaction;
        readers->oldest_id = id;
    }
    return 0;
}

bool free_space_is_pinned(MDB_env *env)
{
    MDB_envinfo info;
    struct readers readers = { .env = env, .with_loop = true };
    mdb_reader_list(env, note_reader, &readers);
    return readers.oldest != 0 && mdb_env_info(env, &info) == 0 &&
           readers.oldest < info.me_last_txnid;
}

/* Database 0 holds what each transaction has freed: the number of pages, then the pages.  Pinned
 * records do not change, so each is counted only once. */
static void count_pinned(struct free_space *space)
{
    MDB_cursor *cursor;
    if (mdb_cursor_open(loop_reader_begin(space->env), 0, &cursor) == 0) {
        size_t from = space->counted + 1;
        MDB_val key = { sizeof from, &from }, value;
        int code = mdb_cursor_get(cursor, &key, &value, MDB_SET_RANGE);
        for (; code == 0; code = mdb_cursor_get(cursor, &key, &value, MDB_NEXT)) {
            space->pinned_pages += *(const size_t *)value.mv_data;
            space->counted = *(const size_t *)key.mv_data;
        }
        mdb_cursor_close(cursor);
    }
    loop_reader_end(space->env);
}

/* ---- free space */

static uint64_t remaining(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

static uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* Pages that are free within the file count as space on the disk. */
static uint64_t disk_bytes(MDB_env *env, uint64_t used)
{
    struct statvfs disk;
    struct stat file;
    int fd;
    if (mdb_env_get_fd(env, &fd) != 0 || fstat(fd, &file) != 0 || fstatvfs(fd, &disk) != 0)
        return UINT64_MAX; /* unknown: let the write fail */
    return (uint64_t)disk.f_bavail * disk.f_frsize + remaining((uint64_t)file.st_size, used);
}

/* Beside the old state it may take most of the reserve, because that state is removed next. */
uint64_t free_space_for_snapshot(const char *path, uint64_t map_bytes, uint64_t removed_bytes)
{
    struct statvfs disk;
    if (statvfs(path, &disk) != 0)
        return map_bytes / 10 * 9; /* unknown: let the write fail */
    uint64_t free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
    uint64_t beside = remaining(free_bytes, LOG_RESERVE_BYTES / 2);
    uint64_t instead = remaining(free_bytes + removed_bytes, DISK_RESERVE_BYTES);
    return smaller(map_bytes / 10 * 9, beside > instead ? beside : instead);
}

static uint64_t file_bytes(MDB_env *env)
{
    struct stat file;
    int fd;
    return mdb_env_get_fd(env, &fd) == 0 && fstat(fd, &file) == 0 ? (uint64_t)file.st_size : 0;
}

/* The node can only name a process that has a pid in its namespace. */
static void name_pinning_process(struct free_space *space, long id, struct store_space *out)
{
    MDB_env *env = space->env;
    const char *path = "?";
    if (id != space->pinning_id && reader_find_process(env, id, &space->pinning_pid))
        space->pinning_id = id;
    out->pinned_by = space->pinning_pid;
    if (id != space->pinning_id || out->pinned_by != 0 || out->pinned_bytes < out->bytes ||
        space->logged)
        return;
    space->logged = true;
    mdb_env_get_path(env, &path);
    log_warn("a process in another container is reading the data directory and pinning free pages; "
             "stop it before the storage is full",
             "path=%s pinned=%llu", path, (unsigned long long)out->pinned_bytes);
}

void free_space_measure(struct free_space *space, uint64_t used, struct store_space *out)
{
    MDB_env *env = space->env;
    MDB_envinfo info;
    MDB_stat stat;
    struct readers readers = { .env = env }; /* the loop's own read is about to end */
    mdb_reader_list(env, note_reader, &readers);
    mdb_env_info(env, &info);
    mdb_env_stat(env, &stat);
    if (readers.oldest != space->oldest) {
        space->oldest = readers.oldest;
        space->counted = readers.oldest - 1;
        space->pinned_pages = 0;
        space->logged = false;
    }
    if (readers.oldest != 0)
        count_pinned(space);
    uint64_t pinned = space->pinned_pages * stat.ms_psize;
    atomic_store_explicit(&space->pinned_bytes, pinned, memory_order_relaxed);
    used += pinned;
    uint64_t map = info.me_mapsize, disk = disk_bytes(env, used), file = file_bytes(env);
    const char *path = "";
    mdb_env_get_path(env, &path);
    *out = (struct store_space) {
        .bytes = smaller(remaining(map / 10 * 9, used), remaining(disk, space->reserve_bytes)),
        .emergency_bytes =
            smaller(remaining(map / 20 * 19, used), remaining(disk, space->reserve_bytes / 2)),
        .spare_bytes = smaller(remaining(map / 10 * 9, used), remaining(disk, DISK_RESERVE_BYTES)),
        .snapshot_bytes = free_space_for_snapshot(path, map, file),
        .pinned_bytes = pinned,
        .file_bytes = file,
    };
    if (pinned > 0 && readers.oldest_id != reader_own_id())
        name_pinning_process(space, readers.oldest_id, out);
}

int free_space_preallocate(const struct free_space *space, MDB_env *env, uint64_t used,
                           uint64_t bytes)
{
    MDB_envinfo info;
    MDB_stat stat;
    struct stat file;
    int fd;
    if (mdb_env_info(env, &info) != 0 || mdb_env_stat(env, &stat) != 0 ||
        mdb_env_get_fd(env, &fd) != 0 || fstat(fd, &file) != 0)
        return 0; /* let the commit fail */
    uint64_t end = (info.me_last_pgno + 1) * (uint64_t)stat.ms_psize;
    used += atomic_load_explicit(&space->pinned_bytes, memory_order_relaxed);
    /* Assume that half of the free pages are unusable now, because of fragmentation. */
    end = smaller(end + remaining(bytes, remaining(end, used) / 2), info.me_mapsize);
    uint64_t size = (uint64_t)file.st_size;
    uint64_t step = smaller(end + GROW_BYTES, info.me_mapsize);
    if (end <= size || fallocate(fd, 0, (off_t)size, (off_t)(step - size)) == 0)
        return 0;
    if ((errno == ENOSPC || errno == EDQUOT) &&
        fallocate(fd, 0, (off_t)size, (off_t)(end - size)) == 0)
        return 0;
    return errno == ENOSPC || errno == EDQUOT ? ENOSPC : 0; /* some file systems cannot do it */
}
