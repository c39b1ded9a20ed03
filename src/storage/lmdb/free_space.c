/* free_space.c - see free_space.h. */
#include "free_space.h"

#include <holdfast/log.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

enum { GROW_BYTES = 1024 * 1024 }; /* a growing file gets its blocks in steps */

void room_init(struct room *room, MDB_env *env)
{
    *room = (struct room){ .reader.env = env };
}

void room_fini(struct room *room)
{
    lmdb_reader_fini(&room->reader);
}

/* ---- readers */

struct readers {
    bool others;      /* other processes hold reader slots */
    bool dead;        /* some had, and were dead */
    size_t oldest;    /* as in struct room */
    long oldest_pid;
};

/* A line of LMDB's list: pid, thread, and the transaction or "-". */
static int note_reader(const char *line, void *arg)
{
    struct readers *readers = arg;
    size_t transaction;
    long pid;
    int n = sscanf(line, "%ld %*s %zu", &pid, &transaction);
    if (n >= 1 && pid != (long)getpid())
        readers->others = true;
    if (n == 2 && (readers->oldest == 0 || transaction < readers->oldest)) {
        readers->oldest = transaction;
        readers->oldest_pid = pid;
    }
    return 0;
}

static struct readers find_readers(MDB_env *env)
{
    struct readers readers = { 0 };
    int dead = 0;
    mdb_reader_list(env, note_reader, &readers);
    if (!readers.others || mdb_reader_check(env, &dead) != 0 || dead == 0)
        return readers;
    const char *path = "?";
    mdb_env_get_path(env, &path);
    log_info("cleared stale reader slots", "path=%s readers=%d", path, dead);
    readers = (struct readers){ .dead = true };
    mdb_reader_list(env, note_reader, &readers);
    return readers;
}

bool room_is_pinned(MDB_env *env)
{
    MDB_envinfo info;
    struct readers readers = find_readers(env);
    return readers.dead || (readers.oldest != 0 && mdb_env_info(env, &info) == 0 &&
                            readers.oldest < info.me_last_txnid);
}

/* Database 0 holds what each transaction has freed: the number of pages, then the pages.  What is
 * pinned stays as it is, so each record is looked at once. */
static void count_pinned(struct room *room)
{
    MDB_cursor *cursor;
    if (lmdb_reader_begin(&room->reader) != OK)
        return;
    if (mdb_cursor_open(room->reader.txn, 0, &cursor) == 0) {
        size_t from = room->counted + 1;
        MDB_val key = { sizeof from, &from }, value;
        int code = mdb_cursor_get(cursor, &key, &value, MDB_SET_RANGE);
        for (; code == 0; code = mdb_cursor_get(cursor, &key, &value, MDB_NEXT)) {
            room->pinned_pages += *(const size_t *)value.mv_data;
            room->counted = *(const size_t *)key.mv_data;
        }
        mdb_cursor_close(cursor);
    }
    lmdb_reader_end(&room->reader);
}

/* ---- room */

static uint64_t less(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* Pages that are free within the file count as room on the disk: the file never shrinks. */
static uint64_t disk_bytes(MDB_env *env, uint64_t used)
{
    struct statvfs disk;
    struct stat file;
    int fd;
    if (mdb_env_get_fd(env, &fd) != 0 || fstat(fd, &file) != 0 || fstatvfs(fd, &disk) != 0)
        return UINT64_MAX; /* the disk itself will say */
    return (uint64_t)disk.f_bavail * disk.f_frsize + less((uint64_t)file.st_size, used);
}

void room_look(struct room *room, uint64_t used, struct store_space *out)
{
    MDB_env *env = room->reader.env;
    MDB_envinfo info;
    MDB_stat stat;
    struct readers readers = find_readers(env);
    mdb_env_info(env, &info);
    mdb_env_stat(env, &stat);
    if (readers.oldest != room->oldest) {
        room->oldest = readers.oldest;
        room->counted = readers.oldest - 1;
        room->pinned_pages = 0;
    }
    if (readers.oldest != 0)
        count_pinned(room);
    uint64_t pinned = room->pinned_pages * stat.ms_psize;
    atomic_store_explicit(&room->pinned_bytes, pinned, memory_order_relaxed);
    used += pinned;
    uint64_t map = info.me_mapsize, disk = disk_bytes(env, used);
    *out = (struct store_space){
        .bytes = least(less(map / 10 * 9, used), less(disk, DISK_RESERVE_BYTES)),
        .emergency_bytes = least(less(map / 20 * 19, used), less(disk, DISK_RESERVE_BYTES / 2)),
        .pinned_bytes = pinned,
        .pinned_by = pinned > 0 && readers.oldest_pid != (long)getpid() ? readers.oldest_pid : 0,
    };
}

int room_take(const struct room *room, MDB_env *env, uint64_t used, uint64_t bytes)
{
    MDB_envinfo info;
    MDB_stat stat;
    struct stat file;
    int fd;
    if (mdb_env_info(env, &info) != 0 || mdb_env_stat(env, &stat) != 0 ||
        mdb_env_get_fd(env, &fd) != 0 || fstat(fd, &file) != 0)
        return 0; /* the commit will say */
    uint64_t end = (info.me_last_pgno + 1) * (uint64_t)stat.ms_psize;
    used += atomic_load_explicit(&room->pinned_bytes, memory_order_relaxed);
    /* Of the free pages half may lie so that they are of no use now. */
    end = least(end + less(bytes, less(end, used) / 2), info.me_mapsize);
    uint64_t size = (uint64_t)file.st_size;
    uint64_t step = least(end + GROW_BYTES, info.me_mapsize);
    if (end <= size || fallocate(fd, 0, (off_t)size, (off_t)(step - size)) == 0)
        return 0;
    if ((errno == ENOSPC || errno == EDQUOT) &&
        fallocate(fd, 0, (off_t)size, (off_t)(end - size)) == 0)
        return 0;
    return errno == ENOSPC || errno == EDQUOT ? ENOSPC : 0; /* some file systems cannot do it */
}
