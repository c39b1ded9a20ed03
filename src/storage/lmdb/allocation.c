/* allocation.c - allocates blocks before LMDB writes to them, so that no other program can take
 * them.  The node decides how far ahead.
 *
 * There is no list of the file systems that copy on write.  The signs are: the file's first blocks
 * are shared with another file, a commit has moved them, fallocate takes no blocks, or a write to
 * allocated blocks lacks space.  The ballast file keeps that knowledge across restarts. */
#include "allocation.h"

#include "../disk_size.h"
#include "../files.h"
#include "../lmdb_internals/page_access.h"
#include "ballast.h"
#include "lmdb_env.h"
#include "loop_reader.h"
#include "pinned_pages.h"

#include <holdfast/arithmetic.h>
#include <holdfast/clock.h>
#include <holdfast/log.h>
#include <holdfast/panic.h>
#include <holdfast/shortage.h>

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <lmdb.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

enum { STEP_BYTES = 1024 * 1024, SMALL_STEP_PAGES = 32, REFUSED_MS = 1000 };

/* For writes in progress, in the process and in this thread. */
static atomic_uint_fast64_t claimed_bytes;
static _Thread_local uint64_t own_claim_bytes;

/* Some quotas are hidden from disk_size_of.  After a quota has refused a write of either store,
 * both stores assume for a while that little space is free, whatever the file system reports. */
enum { NEAR_QUOTA_MS = 60 * 1000, NEAR_QUOTA_FREE_BYTES = DISK_RESERVE_BYTES / 4 };
static atomic_uint_fast64_t near_quota_until_ms;

struct data_file {
    int fd;
    uint64_t length, block_bytes;
};

static struct data_file file_of(MDB_env *env)
{
    struct stat file;
    int fd = lmdb_fd(env);
    if (fstat(fd, &file) != 0)
        panic(EXIT_STATUS_IO, "cannot measure a data file: %s", mdb_strerror(errno));
    return (struct data_file){ fd, (uint64_t)file.st_size, (uint64_t)file.st_blocks * DEV_BSIZE };
}

uint64_t allocation_step_bytes(const struct allocation *allocation, MDB_env *env)
{
    return allocation->is_small ? SMALL_STEP_PAGES * lmdb_page_bytes(env) : STEP_BYTES;
}

/* ---- where overwriting needs new blocks */

static uint64_t unclaimed_bytes(int fd)
{
    return excess(disk_size_of(fd).free_bytes, claimed_bytes);
}

static void note_refusal(struct allocation *allocation, int code)
{
    allocation->refusal = code;
    if (code == EDQUOT)
        near_quota_until_ms = clock_monotonic_ms() + NEAR_QUOTA_MS;
}

/* Lowers the reported free space to what may be assumed near a hidden quota. */
static uint64_t assumed_free_bytes(uint64_t reported_bytes)
{
    bool is_near_quota = clock_monotonic_ms() < near_quota_until_ms;
    return is_near_quota ? MIN(reported_bytes, NEAR_QUOTA_FREE_BYTES) : reported_bytes;
}

/* For LMDB's header, which it writes after the flush.  A lack of space would be fatal then. */
static uint64_t margin_bytes(const struct allocation *allocation, MDB_env *env)
{
    return allocation_step_bytes(allocation, env) / 2;
}

static void publish_ballast(struct allocation *allocation, MDB_env *env)
{
    allocation->spare_bytes = MIN(ballast_bytes(lmdb_path(env)), allocation->wanted_spare_bytes);
}

/* Grows the ballast to `wanted` bytes, but leaves at least one step of the disk free for the writes
 * that are about to begin.  Returns 0 or an errno.
 *
 * A quota that disk_size_of cannot see shows only when it refuses a piece.  By then the ballast has
 * taken that last step, so it releases one piece, and pauses before it tries to grow again. */
static int grow_ballast(struct allocation *allocation, MDB_env *env, uint64_t wanted)
{
    const char *path = lmdb_path(env);
    uint64_t step = allocation_step_bytes(allocation, env);
    if (ballast_bytes(path) >= wanted)
        return 0;
    if (clock_monotonic_ms() < allocation->regrow_ms)
        return EDQUOT;
    int code = ballast_create(path);
    for (uint64_t left = unclaimed_bytes(file_of(env).fd);
         code == 0 && ballast_bytes(path) < wanted; left -= step) {
        code = left < 2 * step ? ENOSPC : ballast_grow(path, step);
        allocation->uncounted_bytes += code == 0 ? step : 0;
    }
    if (code == EDQUOT) {
        allocation->uncounted_bytes += ballast_shrink(path, excess(ballast_bytes(path), 1), step);
        allocation->regrow_ms = clock_monotonic_ms() + REFUSED_MS;
    }
    note_refusal(allocation, code);
    return code;
}

/* Brings the ballast to the wanted size, or to the least that lets a node vote and delete. */
static void resize_ballast(struct allocation *allocation, MDB_env *env)
{
    uint64_t step = allocation_step_bytes(allocation, env);
    uint64_t least = step + (allocation->is_small ? step : DISK_RESERVE_BYTES / 4);
    uint64_t wanted = allocation->wanted_spare_bytes = MAX(allocation->wanted_spare_bytes, least);
    allocation->uncounted_bytes += ballast_shrink(lmdb_path(env), wanted + step - 1, step);
    int code = grow_ballast(allocation, env, wanted);
    if (code == EIO || code == EROFS)
        panic(EXIT_STATUS_IO, "cannot write %s/" BALLAST_FILE ": %s", lmdb_path(env),
              mdb_strerror(code));
    publish_ballast(allocation, env);
}

/* Also makes the file system's figure true: btrfs counts taken and freed blocks only at its next
 * commit, up to half a minute later. */
static void return_free_pages(struct allocation *allocation, MDB_env *env)
{
    int fd = file_of(env).fd;
    size_t oldest = pinned_pages_oldest_read(env);
    bool has_more = oldest != allocation->returned_before;
    if (has_more)
        allocation->unreturned_bytes = lmdb_punch_free_pages(loop_reader_latest(env), oldest, fd);
    if (has_more || allocation->uncounted_bytes > 0)
        syncfs(fd);
    allocation->returned_before = oldest;
    allocation->uncounted_bytes = 0;
}

/* Whether `bytes` are worth that effort.  Far from the reserve, only a large part of the free space
 * is; on a full disk, every page. */
static bool is_worth_returning(MDB_env *env, uint64_t bytes)
{
    uint64_t disk = assumed_free_bytes(unclaimed_bytes(file_of(env).fd));
    return bytes > MAX(MIN(disk / 16, STEP_BYTES), excess(disk, DISK_RESERVE_BYTES) / 4);
}

static void return_free_pages_if_due(struct allocation *allocation, MDB_env *env)
{
    if (is_worth_returning(env, allocation->uncounted_bytes + allocation->unreturned_bytes))
        return_free_pages(allocation, env);
}

static void change_to_ballast(struct allocation *allocation, MDB_env *env)
{
    struct data_file file = file_of(env);
    const char *path = lmdb_path(env);
    if (!allocation->copies_on_write && !files_exist(path, BALLAST_FILE))
        log_info("the file system copies on write; keeping spare blocks in a ballast file",
                 "path=%s/" BALLAST_FILE, path);
    files_free_beyond_length(file.fd);
    ballast_empty_if_sparse(path);
    allocation->wanted_spare_bytes = ballast_bytes(path) + excess(file.block_bytes, file.length);
    allocation->unreturned_bytes = file.block_bytes;
    allocation->returned_before = 0;
    resize_ballast(allocation, env);
    allocation->copies_on_write = true;
}

static void look_for_copying(struct allocation *allocation, MDB_env *env)
{
    if (allocation->copies_on_write)
        return;
    struct file_place place = files_locate(file_of(env).fd, 2 * lmdb_page_bytes(env));
    bool has_moved = allocation->headers != 0 && place.id != 0 && place.id != allocation->headers;
    allocation->headers = place.id;
    if (place.is_shared || has_moved)
        change_to_ballast(allocation, env);
}

bool allocation_begin_write(struct allocation *allocation, MDB_env *env, uint64_t bytes)
{
    if (!allocation->copies_on_write)
        return true;
    own_claim_bytes = bytes + margin_bytes(allocation, env);
    uint64_t others = atomic_fetch_add(&claimed_bytes, own_claim_bytes);
    if (others + own_claim_bytes <= disk_size_of(file_of(env).fd).free_bytes)
        return true;
    allocation_end_write();
    return false;
}

void allocation_end_write(void)
{
    claimed_bytes -= own_claim_bytes;
    own_claim_bytes = 0;
}

bool allocation_wants_free_pages(const struct allocation *allocation, MDB_env *env)
{
    return allocation->copies_on_write &&
           allocation->unreturned_bytes >= margin_bytes(allocation, env) &&
           is_worth_returning(env, allocation->unreturned_bytes);
}

/* While the disk has more than its reserve, new pages come from there, and the ballast stays.  It
 * begins to pay a step earlier, so that the other store can get what this one does not need. */
void allocation_on_commit(struct allocation *allocation, MDB_env *env, uint64_t grown_bytes,
                          uint64_t freed_bytes)
{
    look_for_copying(allocation, env);
    if (!allocation->copies_on_write)
        return;
    allocation->uncounted_bytes += grown_bytes;
    allocation->unreturned_bytes += freed_bytes;
    return_free_pages_if_due(allocation, env);
    uint64_t disk = assumed_free_bytes(disk_size_of(file_of(env).fd).free_bytes);
    uint64_t deficit = excess(DISK_RESERVE_BYTES + STEP_BYTES, disk);
    allocation->wanted_spare_bytes =
        excess(allocation->wanted_spare_bytes, MIN(grown_bytes, deficit));
    resize_ballast(allocation, env);
    return_free_pages_if_due(allocation, env);
}

bool allocation_make_space(struct allocation *allocation, MDB_env *env, uint64_t bytes, int code)
{
    if (code != EFBIG && !allocation->copies_on_write)
        change_to_ballast(allocation, env);
    note_refusal(allocation, code);
    if (code == EFBIG)
        return false;
    int fd = file_of(env).fd;
    if (code != 0) /* it has written to free pages */
        allocation->returned_before = 0;
    return_free_pages(allocation, env);
    uint64_t needed = bytes + margin_bytes(allocation, env);
    uint64_t spare = ballast_bytes(lmdb_path(env));
    /* After a failed write, the file system's figure is not to be trusted. */
    uint64_t missing = code != 0 ? MIN(needed, spare) : excess(needed, unclaimed_bytes(fd));
    if (missing > spare)
        return false;
    if (missing > 0)
        allocation->uncounted_bytes +=
            ballast_shrink(lmdb_path(env), spare - missing, allocation_step_bytes(allocation, env));
    if (code == 0)
        return_free_pages(allocation, env);
    publish_ballast(allocation, env);
    return code == 0 || missing > 0;
}

bool allocation_wait_for_lock_page(const char *file)
{
    enum { LOG_AGAIN_MS = 60 * 1000 };
    static _Atomic uint64_t log_from_ms;
    char copy[ENV_PATH_MAX];
    snprintf(copy, sizeof copy, "%s", file);
    const char *path = dirname(copy);
    int code = ballast_create(path); /* from now on the store knows that it needs a ballast */
    if (code != 0 && !lmdb_is_disk_full(code))
        return false;
    if (ballast_shrink(path, excess(ballast_bytes(path), 1), STEP_BYTES) == 0) {
        if (clock_monotonic_ms() >= log_from_ms) {
            log_from_ms = clock_monotonic_ms() + LOG_AGAIN_MS;
            log_recurring(LOG_LEVEL_ERROR, "no space; a write is blocked until space is freed",
                          "path=%s", file);
        }
        usleep(REFUSED_MS * 1000);
    }
    return true;
}

/* ---- where the data file owns its blocks */

/* 0, or the errno with which the file system refuses.  The next write reports other errors. */
static int allocate(int fd, uint64_t from, uint64_t to)
{
    int result = fallocate(fd, FALLOC_FL_KEEP_SIZE, (off_t)from, (off_t)(to - from));
    return result == 0 ? 0 : errno == EINTR ? ENOSPC : lmdb_is_disk_full(errno) ? errno : 0;
}

static bool lacks_allocated_blocks(const struct allocation *allocation, MDB_env *env)
{
    struct data_file file = file_of(env);
    return !allocation->copies_on_write && file.block_bytes < allocation->owned_bytes &&
           disk_size_of(file.fd).total_bytes > 0;
}

/* Rounding down leaves out the file system's own blocks.  Allocating fills the holes of a sparse
 * copy; a full XFS refuses even if there are none. */
static void find_owned_blocks(struct allocation *allocation, MDB_env *env)
{
    struct data_file file = file_of(env);
    uint64_t step = allocation_step_bytes(allocation, env);
    uint64_t owned = MAX(file.length, file.block_bytes / step * step);
    allocation->refusal = allocate(file.fd, 0, owned);
    if (allocation->refusal != 0 && file_of(env).block_bytes < owned) {
        off_t hole = lseek(file.fd, 0, SEEK_HOLE);
        owned = (uint64_t)MAX(hole, 0);
    }
    allocation->owned_bytes = owned;
}

void allocation_find(struct allocation *allocation, MDB_env *env)
{
    allocation->requested_bytes = allocation->requested_spare_bytes = 0;
    allocation->refused_until_ms = allocation->regrow_ms = 0;
    allocation->headers = 0;
    if (allocation->copies_on_write || files_exist(lmdb_path(env), BALLAST_FILE))
        change_to_ballast(allocation, env);
    look_for_copying(allocation, env);
    if (!allocation->copies_on_write)
        find_owned_blocks(allocation, env);
}

void allocation_release_ballast(struct allocation *allocation, MDB_env *env)
{
    ballast_shrink(lmdb_path(env), 0, allocation_step_bytes(allocation, env));
}

static uint64_t writable_bytes(const struct allocation *allocation, MDB_env *env)
{
    uint64_t map = lmdb_map_bytes(env);
    return allocation->copies_on_write ? map : MIN(allocation->owned_bytes, map);
}

uint64_t allocation_grow(struct allocation *allocation, MDB_env *env, uint64_t bytes,
                         uint64_t reserve_bytes)
{
    bytes = MIN(bytes, lmdb_map_bytes(env));
    if (bytes > writable_bytes(allocation, env)) {
        struct data_file file = file_of(env);
        uint64_t step = allocation_step_bytes(allocation, env);
        bytes = howmany(MAX(bytes, file.length), step) * step;
        /* Asks first, because ext4 keeps the blocks of a failed attempt. */
        bool fits =
            excess(bytes, file.block_bytes) + reserve_bytes <= disk_size_of(file.fd).free_bytes;
        int refusal = fits ? allocate(file.fd, allocation->owned_bytes, bytes) : ENOSPC;
        allocation->refusal = refusal;
        if (refusal == 0)
            allocation->owned_bytes = bytes;
    }
    return writable_bytes(allocation, env);
}

/* In steps, so that btrfs can later free each on its own. */
int allocation_prepare(int fd, uint64_t bytes)
{
    bytes = (howmany(bytes, STEP_BYTES) + 1) * STEP_BYTES;
    struct stat file;
    int code = 0;
    if (fstat(fd, &file) != 0)
        return errno;
    if (excess(bytes, (uint64_t)file.st_blocks * DEV_BSIZE) > disk_size_of(fd).free_bytes)
        return ENOSPC;
    for (uint64_t at = 0; code == 0 && at < bytes; at += STEP_BYTES)
        code = allocate(fd, at, at + STEP_BYTES);
    return code;
}

void allocation_lengthen(const struct allocation *allocation, MDB_env *env, uint64_t bytes)
{
    struct data_file file = file_of(env);
    uint64_t step = allocation_step_bytes(allocation, env);
    uint64_t length = MIN(howmany(bytes, step) * step, writable_bytes(allocation, env));
    if (length > file.length && ftruncate(file.fd, (off_t)length) != 0)
        return; /* the commit lengthens the file itself */
}

/* ---- the loop's requests and measurements */

void allocation_request(struct allocation *allocation, uint64_t bytes)
{
    allocation->requested_spare_bytes = excess(bytes, allocation->measured_used_bytes);
    if (bytes > allocation->requested_bytes)
        allocation->requested_bytes = bytes;
}

/* False: the file system refuses. */
static bool serve_request(struct allocation *allocation, MDB_env *env, uint64_t bytes)
{
    uint64_t tail = allocation_step_bytes(allocation, env), before = allocation->wanted_spare_bytes;
    bytes = MIN(bytes, lmdb_map_bytes(env) - tail) + tail;
    if (!allocation->copies_on_write)
        return allocation_grow(allocation, env, bytes, 0) >= bytes;
    bytes = allocation->requested_spare_bytes + tail;
    allocation->wanted_spare_bytes = MAX(before, bytes);
    resize_ballast(allocation, env);
    allocation->wanted_spare_bytes = MAX(before, allocation->spare_bytes);
    return_free_pages_if_due(allocation, env);
    return allocation->spare_bytes >= bytes;
}

void allocation_maintain(struct allocation *allocation, MDB_env *env)
{
    uint64_t bytes = atomic_exchange(&allocation->requested_bytes, 0);
    if (lacks_allocated_blocks(allocation, env))
        change_to_ballast(allocation, env);
    allocation_on_commit(allocation, env, 0, 0);
    if (bytes > 0 && !serve_request(allocation, env, bytes))
        allocation->refused_until_ms = clock_monotonic_ms() + REFUSED_MS;
}

/* A snapshot that is fetched while the old state exists may use most of the disk's reserve, because
 * installing it frees the old state.  With ballasts, the log's holds half of the reserve. */
static uint64_t largest_snapshot(uint64_t free_bytes, uint64_t map_bytes, uint64_t removed_bytes,
                                 bool has_ballast)
{
    uint64_t keeping_old = excess(free_bytes, DISK_RESERVE_BYTES / 8);
    uint64_t replacing_old = excess(MIN(free_bytes, INT64_MAX) + removed_bytes,
                                    has_ballast ? DISK_RESERVE_BYTES / 2 : DISK_RESERVE_BYTES);
    return MIN(excess(map_bytes, STEP_BYTES), MAX(keeping_old, replacing_old));
}

uint64_t allocation_for_snapshot(const char *path, uint64_t map_bytes, uint64_t removed_bytes)
{
    char ballast[ENV_PATH_MAX];
    bool has_ballast = removed_bytes > 0 && files_join(ballast, path, "state/" BALLAST_FILE) == 0 &&
                       access(ballast, F_OK) == 0;
    return largest_snapshot(disk_size_at(path).free_bytes, map_bytes,
                            removed_bytes + (has_ballast ? files_own_bytes(ballast) : 0),
                            has_ballast);
}

uint64_t allocation_disk_without(MDB_env *env)
{
    struct data_file file = file_of(env);
    return MIN(disk_size_of(file.fd).free_bytes, INT64_MAX) + file.block_bytes;
}

void allocation_measure(struct allocation *allocation, MDB_env *env, uint64_t used_bytes,
                        struct store_space *out)
{
    bool copies_on_write = allocation->copies_on_write;
    uint64_t owned =
        copies_on_write ? used_bytes + allocation->spare_bytes : allocation->owned_bytes;
    uint64_t map = lmdb_map_bytes(env);
    struct data_file file = file_of(env);
    struct disk_size size = disk_size_of(file.fd);
    uint64_t disk = size.free_bytes;
    enum shortage shortage = shortage_of(allocation->refusal, NULL);
    allocation->measured_used_bytes = used_bytes;
    *out = (struct store_space){
        .allocated_bytes = excess(MIN(owned, map), allocation_step_bytes(allocation, env)),
        .limit_bytes = excess(map, allocation_step_bytes(allocation, env)),
        .disk_bytes = disk,
        .was_refused = clock_monotonic_ms() < allocation->refused_until_ms,
        .snapshot_bytes = largest_snapshot(disk, map, file.block_bytes + allocation->spare_bytes,
                                           copies_on_write),
        .file_bytes = file.length,
        .page_bytes = lmdb_page_bytes(env),
        .copies_on_write = copies_on_write,
        .shortage = shortage == SHORTAGE_BLOCKS && size.is_quota ? SHORTAGE_DISK_QUOTA : shortage,
    };
}
