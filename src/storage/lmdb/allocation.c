/* allocation.c - chooses between the two ways to hold disk blocks, in_place.c and copy_on_write.c,
 * and passes each call on to the chosen one.
 *
 * There is no list of the file systems that copy on write, because a snapshot or a reflink copy can
 * turn XFS into one at any moment.  A store switches at the first of these signs:
 *
 *   - the first blocks of its file are shared with another file, or a commit has moved them;
 *   - fallocate succeeds without taking blocks;
 *   - a write to allocated blocks fails for lack of space;
 *   - a ballast file exists, which means that an earlier run has seen one of the other signs. */
#include "allocation.h"

#include "../disk_size.h"
#include "../files.h"
#include "../lmdb_internals/lmdb_numbers.h"
#include "ballast.h"
#include "data_file.h"
#include "lmdb_env.h"

#include <holdfast/arithmetic.h>
#include <holdfast/clock.h>
#include <holdfast/log.h>
#include <holdfast/shortage.h>

#include <errno.h>
#include <sys/param.h>
#include <unistd.h>

enum {
    SMALL_STEP_PAGES = 32,
    /* After the file system has refused to allocate blocks, the node assumes for this long that the
     * disk has no free space. */
    REFUSED_MS = 1000,
};

uint64_t allocation_step_bytes(const struct allocation *allocation, MDB_env *env)
{
    return allocation->is_small ? SMALL_STEP_PAGES * lmdb_page_bytes(env) : DATA_FILE_STEP_BYTES;
}

/* ---- choosing the strategy */

static void switch_to_copy_on_write(struct allocation *allocation, MDB_env *env)
{
    const char *path = lmdb_path(env);
    if (!allocation->copies_on_write && !files_exist(path, BALLAST_FILE))
        log_info("the file system copies on write; keeping spare blocks in a ballast file",
                 "path=%s/" BALLAST_FILE, path);
    copy_on_write_start(&allocation->copy_on_write, env, allocation_step_bytes(allocation, env),
                        allocation->is_small);
    /* Set the flag last.  Once it is set, the event loop may measure the ballast file, so that file
     * must be ready. */
    allocation->copies_on_write = true;
}

/* Detects a copy-on-write file system, and switches to copy-on-write mode.  Every commit overwrites
 * one of LMDB's header pages.  If those pages have moved on the disk, or their blocks are shared,
 * then an overwrite needs new blocks. */
static void switch_if_headers_are_copied(struct allocation *allocation, MDB_env *env)
{
    if (allocation->copies_on_write)
        return;
    struct file_place place = files_locate(lmdb_fd(env), LMDB_META_PAGES * lmdb_page_bytes(env));
    bool are_both_known = allocation->header_place != 0 && place.id != 0;
    bool has_moved = are_both_known && place.id != allocation->header_place;
    allocation->header_place = place.id;
    if (place.is_shared || has_moved)
        switch_to_copy_on_write(allocation, env);
}

void allocation_start(struct allocation *allocation, MDB_env *env)
{
    allocation->requested_bytes = 0;
    allocation->requested_spare_bytes = 0;
    allocation->refused_until_ms = 0;
    allocation->header_place = 0;
    if (allocation->copies_on_write || files_exist(lmdb_path(env), BALLAST_FILE))
        switch_to_copy_on_write(allocation, env);
    switch_if_headers_are_copied(allocation, env);
    if (!allocation->copies_on_write)
        in_place_start(&allocation->in_place, env, allocation_step_bytes(allocation, env));
}

void allocation_release_ballast(struct allocation *allocation, MDB_env *env)
{
    ballast_shrink(lmdb_path(env), 0, allocation_step_bytes(allocation, env));
}

/* ---- commits */

/* Returns the offset up to which LMDB may write in the data file.  On a copy-on-write file system
 * that is the whole map, because allocation_begin_write checks the disk's free space instead. */
static uint64_t writable_bytes(const struct allocation *allocation, MDB_env *env)
{
    uint64_t map = lmdb_map_bytes(env);
    return allocation->copies_on_write ? map : MIN(allocation->in_place.owned_bytes, map);
}

uint64_t allocation_grow(struct allocation *allocation, MDB_env *env, uint64_t bytes,
                         uint64_t disk_left_bytes)
{
    bytes = MIN(bytes, lmdb_map_bytes(env));
    if (bytes > writable_bytes(allocation, env))
        in_place_grow(&allocation->in_place, env, allocation_step_bytes(allocation, env), bytes,
                      disk_left_bytes);
    return writable_bytes(allocation, env);
}

void allocation_lengthen(const struct allocation *allocation, MDB_env *env, uint64_t bytes)
{
    struct data_file file = data_file_of(env);
    uint64_t step = allocation_step_bytes(allocation, env);
    uint64_t length = MIN(roundup(bytes, step), writable_bytes(allocation, env));
    if (length > file.length && ftruncate(file.fd, (off_t)length) != 0)
        return; /* A failure does no harm, because the commit's writes lengthen the file too. */
}

bool allocation_begin_write(struct allocation *allocation, MDB_env *env, uint64_t bytes)
{
    return !allocation->copies_on_write ||
           copy_on_write_begin_write(&allocation->copy_on_write, env, bytes);
}

void allocation_end_write(void)
{
    copy_on_write_end_write();
}

void allocation_on_commit(struct allocation *allocation, MDB_env *env, uint64_t grown_bytes,
                          uint64_t freed_bytes)
{
    switch_if_headers_are_copied(allocation, env);
    if (allocation->copies_on_write)
        copy_on_write_on_commit(&allocation->copy_on_write, env, grown_bytes, freed_bytes);
}

/* Returns the field with the errno of the last refusal, in the strategy that is in use. */
static atomic_int *refusal(struct allocation *allocation)
{
    return allocation->copies_on_write ? &allocation->copy_on_write.refusal
                                       : &allocation->in_place.refusal;
}

bool allocation_make_space(struct allocation *allocation, MDB_env *env, uint64_t bytes, int code)
{
    /* The file has reached a size limit, so freeing disk space would not help. */
    if (code == EFBIG) {
        *refusal(allocation) = code;
        return false;
    }
    /* LMDB writes only to blocks that are already allocated.  If such a write ran out of space, the
     * file system must be copy-on-write. */
    if (!allocation->copies_on_write)
        switch_to_copy_on_write(allocation, env);
    return copy_on_write_make_space(&allocation->copy_on_write, env, bytes, code);
}

bool allocation_wants_free_pages(const struct allocation *allocation, MDB_env *env)
{
    return allocation->copies_on_write &&
           copy_on_write_wants_free_pages(&allocation->copy_on_write, env);
}

/* ---- the event loop's requests */

void allocation_request(struct allocation *allocation, uint64_t bytes)
{
    allocation->requested_spare_bytes = excess(bytes, allocation->measured_used_bytes);
    if (bytes > allocation->requested_bytes)
        allocation->requested_bytes = bytes;
}

/* Allocates the disk blocks that allocation_request asked for.  Returns false if the file system
 * refuses.  No disk space is held in reserve here, because the node has already subtracted the
 * reserve from its request. */
static bool serve_request(struct allocation *allocation, MDB_env *env, uint64_t bytes)
{
    uint64_t tail = allocation_step_bytes(allocation, env);
    if (allocation->copies_on_write)
        return copy_on_write_grow(&allocation->copy_on_write, env,
                                  allocation->requested_spare_bytes + tail);
    uint64_t end = MIN(bytes, lmdb_map_bytes(env) - tail) + tail;
    return allocation_grow(allocation, env, end, 0) >= end;
}

void allocation_maintain(struct allocation *allocation, MDB_env *env)
{
    uint64_t bytes = atomic_exchange(&allocation->requested_bytes, 0);
    if (!allocation->copies_on_write && in_place_is_ineffective(&allocation->in_place, env))
        switch_to_copy_on_write(allocation, env);
    /* Run the checks that follow a commit, even if the store is idle.  They notice a new file
     * system snapshot, and regrow the ballast (the file that reserves disk space). */
    allocation_on_commit(allocation, env, 0, 0);
    if (bytes > 0 && !serve_request(allocation, env, bytes))
        allocation->refused_until_ms = clock_monotonic_ms() + REFUSED_MS;
}

/* ---- measurements */

enum {
    /* A snapshot that is received while the old state still exists may fill the disk up to the last
     * 2 MiB.  The disk is that full only briefly, because installing the snapshot frees the old
     * state. */
    SNAPSHOT_NEXT_TO_STATE_LEAVES_BYTES = DISK_RESERVE_BYTES / 8,
    /* The disk space that a received snapshot must leave free if the old state is removed first.
     * Installing the snapshot then frees nothing, so the disk's whole reserve must stay free.  If
     * the stores reserve space in ballast files, half is enough, because the log's ballast holds
     * the other half. */
    SNAPSHOT_INSTEAD_OF_STATE_LEAVES_BYTES = DISK_RESERVE_BYTES,
    SNAPSHOT_WITH_BALLAST_LEAVES_BYTES = DISK_RESERVE_BYTES / 2,
};

static uint64_t largest_snapshot(uint64_t free_bytes, uint64_t map_bytes, uint64_t removed_bytes,
                                 bool has_ballast)
{
    uint64_t left_bytes =
        has_ballast ? SNAPSHOT_WITH_BALLAST_LEAVES_BYTES : SNAPSHOT_INSTEAD_OF_STATE_LEAVES_BYTES;
    uint64_t instead_of_state = excess(MIN(free_bytes, INT64_MAX) + removed_bytes, left_bytes);
    uint64_t next_to_state = excess(free_bytes, SNAPSHOT_NEXT_TO_STATE_LEAVES_BYTES);
    uint64_t in_map = excess(map_bytes, DATA_FILE_STEP_BYTES);
    return MIN(in_map, MAX(next_to_state, instead_of_state));
}

uint64_t allocation_for_snapshot(const char *path, uint64_t map_bytes, uint64_t removed_bytes)
{
    char ballast[ENV_PATH_MAX];
    bool removes_ballast = removed_bytes > 0 &&
                           files_join(ballast, path, "state/" BALLAST_FILE) == 0 &&
                           access(ballast, F_OK) == 0;
    if (removes_ballast)
        removed_bytes += files_own_bytes(ballast);
    return largest_snapshot(disk_size_at(path).free_bytes, map_bytes, removed_bytes,
                            removes_ballast);
}

uint64_t allocation_disk_without(MDB_env *env)
{
    struct data_file file = data_file_of(env);
    return MIN(disk_size_of(file.fd).free_bytes, INT64_MAX) + file.block_bytes;
}

void allocation_measure(struct allocation *allocation, MDB_env *env, uint64_t used_bytes,
                        struct store_space *out)
{
    bool copies_on_write = allocation->copies_on_write;
    uint64_t ballast = copies_on_write ? allocation->copy_on_write.spare_bytes : 0;
    uint64_t held = copies_on_write ? used_bytes + ballast : allocation->in_place.owned_bytes;
    uint64_t map = lmdb_map_bytes(env);
    uint64_t tail = allocation_step_bytes(allocation, env);
    struct data_file file = data_file_of(env);
    struct disk_size disk = disk_size_of(file.fd);
    enum shortage shortage = shortage_of(*refusal(allocation), NULL);
    if (shortage == SHORTAGE_BLOCKS && disk.is_quota)
        shortage = SHORTAGE_DISK_QUOTA;
    allocation->measured_used_bytes = used_bytes;
    *out = (struct store_space){
        .allocated_bytes = excess(MIN(held, map), tail),
        .limit_bytes = excess(map, tail),
        .disk_bytes = disk.free_bytes,
        .was_refused = clock_monotonic_ms() < allocation->refused_until_ms,
        .snapshot_bytes =
            largest_snapshot(disk.free_bytes, map, file.block_bytes + ballast, copies_on_write),
        .file_bytes = file.length,
        .page_bytes = lmdb_page_bytes(env),
        .copies_on_write = copies_on_write,
        .shortage = shortage,
    };
}
