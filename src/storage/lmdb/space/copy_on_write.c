/* copy_on_write.c - on a copy-on-write file system, makes sure that each commit finds the new disk
 * blocks that it needs.
 *
 * To that end, it moves blocks between three places:
 *   - the file system's free space;
 *   - the free pages of the store's data file;
 *   - the ballast (ballast.h). */
#include <storage/lmdb/space/copy_on_write.h>

#include <base/arithmetic.h>
#include <base/log.h>
#include <base/os/clock.h>
#include <base/panic.h>
#include <storage/disk_size.h>
#include <storage/files.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb/loop_reader.h>
#include <storage/lmdb/space/ballast.h>
#include <storage/lmdb/space/data_file.h>
#include <storage/lmdb/space/pinned_pages.h>
#include <storage/lmdb_internals/page_access.h>
#include <storage/storage.h>

#include <errno.h>
#include <libgen.h>
#include <stdio.h>
#include <sys/param.h>
#include <unistd.h>

enum {
    /* The disk space that the ballast keeps in reserve for deletes, which must work on a full
     * disk. */
    BALLAST_FOR_DELETES_BYTES = DISK_RESERVE_BYTES / 4,
    RETRY_MS = 1000, /* The pause before asking again for blocks that the file system refused. */
};

/* ---- the free space of the disk */

/* The disk space that writes in progress will take.  `in_flight_bytes` is the total for the log
 * store and the state store, and `thread_bytes` is this thread's part of it. */
static atomic_uint_fast64_t in_flight_bytes;
static thread_local uint64_t thread_bytes;

/* disk_size_of cannot see every kind of disk quota.  So after a write to the log or the state has
 * failed with EDQUOT, both stores assume for NEAR_QUOTA_MS that at most NEAR_QUOTA_FREE_BYTES are
 * free, whatever the file system reports. */
enum { NEAR_QUOTA_MS = 60 * 1000, NEAR_QUOTA_FREE_BYTES = DISK_RESERVE_BYTES / 4 };
static atomic_uint_fast64_t near_quota_until_ms;

static uint64_t disk_free_bytes(MDB_env *env)
{
    return disk_size_of(lmdb_fd(env)).free_bytes;
}

static uint64_t available_bytes(MDB_env *env)
{
    return saturating_sub(disk_free_bytes(env), in_flight_bytes);
}

static void note_alloc_errno(struct copy_on_write *blocks, int code)
{
    blocks->alloc_errno = code;
    if (code == EDQUOT)
        near_quota_until_ms = clock_monotonic_ms() + NEAR_QUOTA_MS;
}

/* Returns the free space that the store may count on: the file system's figure, `reported_bytes`,
 * capped at NEAR_QUOTA_FREE_BYTES for a while after a quota has refused a write. */
static uint64_t assumed_free_bytes(uint64_t reported_bytes)
{
    bool is_near_quota = clock_monotonic_ms() < near_quota_until_ms;
    return is_near_quota ? MIN(reported_bytes, NEAR_QUOTA_FREE_BYTES) : reported_bytes;
}

/* Returns how much free disk space a write needs in addition to its pages.  LMDB ends a commit by
 * overwriting a meta page, which needs new blocks on a copy-on-write file system.  Running out of
 * space at that point would end the process, so the margin is generous: normally 512 KiB. */
static uint64_t meta_page_margin(const struct copy_on_write *blocks)
{
    return blocks->increment_bytes / 2;
}

/* ---- the ballast */

static void publish_ballast(struct copy_on_write *blocks, MDB_env *env)
{
    blocks->spare_bytes = MIN(ballast_bytes(lmdb_path(env)), blocks->target_bytes);
}

static void shrink_ballast(struct copy_on_write *blocks, MDB_env *env, uint64_t bytes)
{
    blocks->unsynced_bytes += ballast_shrink(lmdb_path(env), bytes, blocks->increment_bytes);
}

/* Frees up to `piece_bytes` of disk space by truncating the ballast.  Returns the number of bytes
 * freed. */
static uint64_t release_ballast_piece(const char *path, uint64_t piece_bytes)
{
    uint64_t last_byte_offset = saturating_sub(ballast_bytes(path), 1);
    uint64_t last_piece_offset = last_byte_offset / piece_bytes * piece_bytes;
    return ballast_shrink(path, last_piece_offset, piece_bytes);
}

/* Grows the ballast to `target_bytes`, in pieces of `increment_bytes`.  Leaves at least
 * `increment_bytes` of the disk free for upcoming writes.  Returns 0 or an errno.
 *
 * The disk may have a quota that disk_size_of cannot see.  The ballast then grows until an
 * allocation fails with EDQUOT, which leaves no space for writes.  So after EDQUOT this function
 * shrinks the ballast by one piece, and does not try to grow it again for RETRY_MS. */
static int grow_ballast(struct copy_on_write *blocks, MDB_env *env)
{
    const char *path = lmdb_path(env);
    uint64_t increment = blocks->increment_bytes;
    if (ballast_bytes(path) >= blocks->target_bytes)
        return 0;
    if (clock_monotonic_ms() < blocks->regrow_after_ms)
        return EDQUOT;
    int code = ballast_create(path);
    uint64_t free_bytes = available_bytes(env);
    while (code == 0 && ballast_bytes(path) < blocks->target_bytes) {
        bool leaves_an_increment = saturating_sub(free_bytes, increment) >= increment;
        code = leaves_an_increment ? ballast_grow(path, increment) : ENOSPC;
        if (code == 0) {
            blocks->unsynced_bytes += increment;
            free_bytes -= increment;
        }
    }
    if (code == EDQUOT) {
        blocks->unsynced_bytes += release_ballast_piece(path, increment);
        blocks->regrow_after_ms = clock_monotonic_ms() + RETRY_MS;
    }
    note_alloc_errno(blocks, code);
    return code;
}

/* Under a quota that it cannot see, the state may have taken the blocks that the log's ballast has
 * released.  Without them the log could store no delete.  So if this ballast is below its minimum,
 * this function frees a piece of what the state's has above it, and returns true.  A write that
 * was admitted for those blocks may then have to wait, as it may under such a quota anyway. */
static bool reclaim_from_state(const struct copy_on_write *blocks, MDB_env *env)
{
    char state[ENV_PATH_MAX];
    return ballast_bytes(lmdb_path(env)) < blocks->min_bytes &&
           files_join(state, lmdb_path(env), "../state") == 0 &&
           ballast_bytes(state) > blocks->min_bytes &&
           release_ballast_piece(state, blocks->increment_bytes) > 0;
}

static void resize_ballast(struct copy_on_write *blocks, MDB_env *env)
{
    blocks->target_bytes = MAX(blocks->target_bytes, blocks->min_bytes);
    shrink_ballast(blocks, env, roundup(blocks->target_bytes, blocks->increment_bytes));
    int code = grow_ballast(blocks, env);
    while (code == EDQUOT && reclaim_from_state(blocks, env)) {
        blocks->regrow_after_ms = 0;
        code = grow_ballast(blocks, env);
    }
    if (code == EIO || code == EROFS)
        panic(EXIT_STATUS_IO, "cannot write %s/" BALLAST_FILE ": %s", lmdb_path(env),
              mdb_strerror(code));
    publish_ballast(blocks, env);
}

/* ---- the free pages of the data file */

/* Punches holes in the data file, so that the file system gets the blocks of free pages back.
 * Skips the pages that a reader can still see.  Then calls syncfs, because btrfs would otherwise
 * take up to half a minute to report the freed space. */
static void punch_holes_and_sync(struct copy_on_write *blocks, MDB_env *env)
{
    int fd = lmdb_fd(env);
    size_t oldest = pinned_pages_oldest_read(env);
    bool has_new_pages = oldest != blocks->punched_before_txn;
    if (has_new_pages)
        blocks->unpunched_bytes = lmdb_punch_free_pages(loop_reader_latest(env), oldest, fd);
    if (has_new_pages || blocks->unsynced_bytes > 0)
        syncfs(fd);
    blocks->punched_before_txn = oldest;
    blocks->unsynced_bytes = 0;
}

/* Returns true if giving `bytes` back to the file system is worth the cost of punching holes and
 * calling syncfs.  The threshold falls as the disk fills up, and is 0 when no space is free. */
static bool is_worth_returning(MDB_env *env, uint64_t bytes)
{
    enum { AMPLE_DISK_DIVISOR = 4, FULL_DISK_DIVISOR = 16 };
    uint64_t free_bytes = assumed_free_bytes(available_bytes(env));
    uint64_t on_ample_disk = saturating_sub(free_bytes, DISK_RESERVE_BYTES) / AMPLE_DISK_DIVISOR;
    uint64_t on_full_disk = MIN(free_bytes / FULL_DISK_DIVISOR, DATA_FILE_INCREMENT_BYTES);
    uint64_t threshold = MAX(on_ample_disk, on_full_disk);
    return bytes > threshold;
}

static void return_free_pages_if_due(struct copy_on_write *blocks, MDB_env *env)
{
    if (is_worth_returning(env, blocks->unsynced_bytes + blocks->unpunched_bytes))
        punch_holes_and_sync(blocks, env);
}

bool copy_on_write_wants_free_pages(const struct copy_on_write *blocks, MDB_env *env)
{
    /* `unpunched_bytes` is the size of the free pages for which no hole has been punched yet.  If
     * we return true, the caller commits an empty transaction, so that recently freed pages can be
     * punched.  That commit itself frees a few pages.  So ignore amounts below `min_bytes`
     * (normally 512 KiB), or each such commit would trigger another. */
    uint64_t min_bytes = meta_page_margin(blocks);
    return blocks->unpunched_bytes >= min_bytes && is_worth_returning(env, blocks->unpunched_bytes);
}

/* ---- allocating */

void copy_on_write_start(struct copy_on_write *blocks, MDB_env *env, uint64_t increment_bytes,
                         bool is_witness)
{
    struct data_file file = data_file_of(env);
    const char *path = lmdb_path(env);
    uint64_t beyond_length = saturating_sub(file.block_bytes, file.length);
    files_free_beyond_length(file.fd);
    ballast_empty_if_sparse(path);
    blocks->increment_bytes = increment_bytes;
    blocks->min_bytes =
        increment_bytes + (is_witness ? increment_bytes : BALLAST_FOR_DELETES_BYTES);
    blocks->target_bytes = ballast_bytes(path) + beyond_length;
    blocks->regrow_after_ms = 0;
    /* We do not know yet how many of the data file's blocks belong to free pages.  Assume that all
     * of them do. */
    blocks->unpunched_bytes = file.block_bytes;
    blocks->punched_before_txn = 0;
    resize_ballast(blocks, env);
}

bool copy_on_write_grow(struct copy_on_write *blocks, MDB_env *env, uint64_t bytes)
{
    uint64_t wanted_before = blocks->target_bytes;
    blocks->target_bytes = MAX(wanted_before, bytes);
    resize_ballast(blocks, env);
    /* The ballast may have failed to grow to `bytes`.  Set `target_bytes` to the size actually
     * obtained, but not below the previous target.  With a target of `bytes`, the file would grab
     * disk space that is freed later, even if no write needs it. */
    uint64_t obtained = blocks->spare_bytes;
    blocks->target_bytes = MAX(wanted_before, obtained);
    return_free_pages_if_due(blocks, env);
    return blocks->spare_bytes >= bytes;
}

/* ---- writing */

bool copy_on_write_begin_write(const struct copy_on_write *blocks, MDB_env *env, uint64_t bytes)
{
    thread_bytes = bytes + meta_page_margin(blocks);
    uint64_t other_bytes = atomic_fetch_add(&in_flight_bytes, thread_bytes);
    if (other_bytes + thread_bytes <= disk_free_bytes(env))
        return true;
    copy_on_write_end_write();
    return false;
}

void copy_on_write_end_write(void)
{
    in_flight_bytes -= thread_bytes;
    thread_bytes = 0;
}

bool copy_on_write_make_space(struct copy_on_write *blocks, MDB_env *env, uint64_t bytes, int code)
{
    bool has_failed = code != 0;
    note_alloc_errno(blocks, code);
    /* A failed write may have filled some of the holes that we punched for LMDB's free pages.
     * Resetting `punched_before_txn` makes punch_holes_and_sync punch them again. */
    if (has_failed)
        blocks->punched_before_txn = 0;
    punch_holes_and_sync(blocks, env);

    uint64_t needed = bytes + meta_page_margin(blocks);
    uint64_t ballast = ballast_bytes(lmdb_path(env));
    /* If a write has just failed for lack of space, do not trust the free space that the file
     * system reports.  Assume that none is free, and shrink the ballast by `needed`.  If the
     * ballast is smaller than that, empty it, because the write may still fit. */
    uint64_t missing =
        has_failed ? MIN(needed, ballast) : saturating_sub(needed, available_bytes(env));
    if (missing > ballast)
        return false;
    if (missing > 0)
        shrink_ballast(blocks, env, ballast - missing);
    if (has_failed) {
        publish_ballast(blocks, env);
        return missing > 0;
    }
    /* Call this for its syncfs.  The caller checks the free disk space next, and without a sync the
     * file system might not yet report the blocks freed by shrink_ballast. */
    punch_holes_and_sync(blocks, env);
    publish_ballast(blocks, env);
    return true;
}

void copy_on_write_on_commit(struct copy_on_write *blocks, MDB_env *env, uint64_t grown_bytes,
                             uint64_t freed_bytes)
{
    blocks->unsynced_bytes += grown_bytes;
    blocks->unpunched_bytes += freed_bytes;
    return_free_pages_if_due(blocks, env);

    /* This code runs for both the log store and the state store, which share the disk.  So on top
     * of DISK_RESERVE_BYTES, each leaves DATA_FILE_INCREMENT_BYTES free for the other to grow. */
    uint64_t wanted_free_bytes = DISK_RESERVE_BYTES + DATA_FILE_INCREMENT_BYTES;
    uint64_t free_bytes = assumed_free_bytes(disk_free_bytes(env));
    uint64_t deficit = saturating_sub(wanted_free_bytes, free_bytes);
    /* Cover the deficit by shrinking the ballast.  But cover only the part that this commit has
     * caused, at most `grown_bytes`.  Otherwise the store would lose its ballast whenever something
     * else fills the disk. */
    blocks->target_bytes = saturating_sub(blocks->target_bytes, MIN(grown_bytes, deficit));
    resize_ballast(blocks, env);
    return_free_pages_if_due(blocks, env);
}

bool copy_on_write_wait_for_lock_page(const char *file)
{
    enum { LOG_AGAIN_MS = 60 * 1000 };
    static _Atomic uint64_t log_from_ms;
    char copy[ENV_PATH_MAX];
    snprintf(copy, sizeof copy, "%s", file);
    const char *path = dirname(copy);
    /* Overwriting the lock file has just failed for lack of space.  An overwrite in place needs no
     * space, so the file system must be copy-on-write.  Record that for the next startup by
     * creating BALLAST_FILE.  Even an empty file is enough. */
    int code = ballast_create(path);
    if (code != 0 && !lmdb_is_disk_full(code))
        return false;
    if (release_ballast_piece(path, DATA_FILE_INCREMENT_BYTES) > 0)
        return true;
    if (clock_monotonic_ms() >= log_from_ms) {
        log_from_ms = clock_monotonic_ms() + LOG_AGAIN_MS;
        log_recurring(LOG_LEVEL_ERROR, "no space; a write is blocked until space is freed",
                      "path=%s", file);
    }
    usleep(RETRY_MS * 1000);
    return true;
}
