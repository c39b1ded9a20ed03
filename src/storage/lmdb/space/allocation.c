/* allocation.c - chooses how a store reserves disk blocks, and passes each call on to in_place.c or
 * copy_on_write.c.
 *
 * The file system's type does not show which is needed.  For example, XFS behaves as a
 * copy-on-write file system once someone makes a reflink copy of the file.  So a store starts with
 * in_place.c, and switches to copy_on_write.c at any of these signs:
 *
 *   - The data file shares its first blocks with another file.
 *   - Overwriting those blocks has changed their physical location on the disk.
 *   - fallocate succeeds without allocating any blocks.
 *   - A write to allocated blocks fails for lack of space.
 *   - An earlier process has switched, and left its ballast behind. */
#include <storage/lmdb/space/allocation.h>

#include <base/arithmetic.h>
#include <base/log.h>
#include <base/os/clock.h>
#include <base/os/shortage.h>
#include <storage/disk_size.h>
#include <storage/files.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb/space/ballast.h>
#include <storage/lmdb/space/data_file.h>
#include <storage/lmdb_internals/lmdb_numbers.h>

#include <errno.h>
#include <sys/param.h>
#include <unistd.h>

enum {
    SMALL_INCREMENT_PAGES = 32,
    /* After the file system has refused to allocate blocks, the node assumes for this long that the
     * disk has no free space. */
    REFUSED_MS = 1000,
};

uint64_t allocation_increment_bytes(const struct allocation *allocation, MDB_env *env)
{
    return allocation->is_witness ? SMALL_INCREMENT_PAGES * lmdb_page_bytes(env)
                                  : DATA_FILE_INCREMENT_BYTES;
}

/* ---- choosing the strategy */

static void switch_to_copy_on_write(struct allocation *allocation, MDB_env *env)
{
    const char *path = lmdb_path(env);
    if (!allocation->copies_on_write && !files_exist(path, BALLAST_FILE))
        log_info("the file system copies on write; keeping spare blocks in a ballast file",
                 "path=%s/" BALLAST_FILE, path);
    copy_on_write_start(&allocation->copy_on_write, env,
                        allocation_increment_bytes(allocation, env), allocation->is_witness);
    /* Set the flag last.  Once it is set, the event loop may measure the ballast file, so that file
     * must be ready. */
    allocation->copies_on_write = true;
}

/* Switches `allocation` to copy-on-write mode if the file system writes changed data to new blocks.
 * The function tests LMDB's two meta pages, because every commit writes one of them.  It switches
 * in either of these cases:
 *   - The pages have moved on the disk since the last check.
 *   - The pages share their blocks with a reflink copy or a file system snapshot. */
void allocation_check_meta_pages(struct allocation *allocation, MDB_env *env)
{
    if (allocation->copies_on_write)
        return;
    struct file_location where = files_locate(lmdb_fd(env), LMDB_META_PAGES * lmdb_page_bytes(env));
    bool are_both_known = allocation->meta_location != 0 && where.id != 0;
    bool has_moved = are_both_known && where.id != allocation->meta_location;
    allocation->meta_location = where.id;
    if (where.is_shared || has_moved)
        switch_to_copy_on_write(allocation, env);
}

void allocation_start(struct allocation *allocation, MDB_env *env)
{
    allocation->requested_bytes = 0;
    allocation->requested_spare_bytes = 0;
    allocation->refused_until_ms = 0;
    allocation->meta_location = 0;
    if (allocation->copies_on_write || files_exist(lmdb_path(env), BALLAST_FILE))
        switch_to_copy_on_write(allocation, env);
    allocation_check_meta_pages(allocation, env);
    if (!allocation->copies_on_write)
        in_place_start(&allocation->in_place, env, allocation_increment_bytes(allocation, env));
}

void allocation_release_ballast(struct allocation *allocation, MDB_env *env)
{
    ballast_shrink(lmdb_path(env), 0, allocation_increment_bytes(allocation, env));
}

/* ---- commits */

/* Returns the offset up to which LMDB may write in the data file.  Normally that is the end of the
 * disk blocks that were allocated in advance.  On a copy-on-write file system it is the end of the
 * map, because there allocation_begin_write checks the disk's free space for each write. */
static uint64_t writable_bytes(const struct allocation *allocation, MDB_env *env)
{
    uint64_t map = lmdb_map_bytes(env);
    return allocation->copies_on_write ? map : MIN(allocation->in_place.allocated_end, map);
}

uint64_t allocation_grow(struct allocation *allocation, MDB_env *env, uint64_t bytes,
                         uint64_t disk_left_bytes)
{
    bytes = MIN(bytes, lmdb_map_bytes(env));
    if (bytes > writable_bytes(allocation, env))
        in_place_grow(&allocation->in_place, env, allocation_increment_bytes(allocation, env),
                      bytes, disk_left_bytes);
    return writable_bytes(allocation, env);
}

int allocation_lengthen(const struct allocation *allocation, MDB_env *env, uint64_t bytes)
{
    struct data_file file = data_file_of(env);
    uint64_t increment = allocation_increment_bytes(allocation, env);
    uint64_t length = MIN(roundup(bytes, increment), writable_bytes(allocation, env));
    if (length <= file.length || ftruncate(file.fd, (off_t)length) == 0)
        return 0;
    return file.length >= bytes ? 0 : errno;
}

int allocation_zero_ahead(struct allocation *allocation, MDB_env *env, uint64_t end)
{
    return allocation->copies_on_write ? 0 : in_place_zero_ahead(&allocation->in_place, env, end);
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
    if (allocation->copies_on_write)
        copy_on_write_on_commit(&allocation->copy_on_write, env, grown_bytes, freed_bytes);
}

/* Returns the field that holds the errno with which the file system last refused to allocate disk
 * blocks. */
static atomic_int *alloc_errno(struct allocation *allocation)
{
    return allocation->copies_on_write ? &allocation->copy_on_write.alloc_errno
                                       : &allocation->in_place.alloc_errno;
}

bool allocation_make_space(struct allocation *allocation, MDB_env *env, uint64_t bytes, int code)
{
    /* The file has reached a size limit, so freeing disk space would not help. */
    if (code == EFBIG) {
        *alloc_errno(allocation) = code;
        return false;
    }
    /* LMDB writes only to blocks that we have already allocated.  Overwriting them in place needs
     * no new space, yet the write ran out of space.  So this file system must be copy-on-write: it
     * puts each write into new blocks. */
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
    allocation->requested_spare_bytes = saturating_sub(bytes, allocation->measured_used_bytes);
    if (bytes > allocation->requested_bytes)
        allocation->requested_bytes = bytes;
}

/* Allocates the disk blocks that the event loop asked for with allocation_request.  Returns false
 * if the file system refuses. */
static bool serve_request(struct allocation *allocation, MDB_env *env, uint64_t bytes)
{
    uint64_t end_reserve = allocation_increment_bytes(allocation, env);
    if (allocation->copies_on_write)
        return copy_on_write_grow(&allocation->copy_on_write, env,
                                  allocation->requested_spare_bytes + end_reserve);
    uint64_t end = MIN(bytes, lmdb_map_bytes(env) - end_reserve) + end_reserve;
    /* The event loop chose `bytes` so as to leave a margin of free disk space.  So allocation_grow
     * needs no extra margin, and may take even the disk's last free block. */
    uint64_t extra_margin_bytes = 0;
    return allocation_grow(allocation, env, end, extra_margin_bytes) >= end;
}

void allocation_maintain(struct allocation *allocation, MDB_env *env)
{
    uint64_t bytes = atomic_exchange(&allocation->requested_bytes, 0);
    if (!allocation->copies_on_write && in_place_is_ineffective(&allocation->in_place, env))
        switch_to_copy_on_write(allocation, env);
    /* An idle store makes no commits.  It must still notice when overwrites begin to need new
     * blocks, as they do after a file system snapshot, and refill its reserved space. */
    allocation_check_meta_pages(allocation, env);
    allocation_on_commit(allocation, env, 0, 0);
    if (bytes > 0 && !serve_request(allocation, env, bytes))
        allocation->refused_until_ms = clock_monotonic_ms() + REFUSED_MS;
}

/* ---- measurements */

enum {
    /* The disk space (2 MiB) that must remain free if the node keeps its old state while it
     * downloads a snapshot.  This margin can be small, because installing the snapshot soon frees
     * the old state's space. */
    SNAPSHOT_NEXT_TO_STATE_LEAVES_BYTES = DISK_RESERVE_BYTES / 8,
    /* The disk space that a downloaded snapshot must leave free for the log if the node deletes its
     * old state first.  The margin is large because installing the snapshot will then free
     * nothing. */
    SNAPSHOT_INSTEAD_OF_STATE_LEAVES_BYTES = DISK_RESERVE_BYTES,
    /* The disk space that must remain free if the node deletes its old state before downloading a
     * snapshot, on a copy-on-write file system.  Half the usual margin is enough there, because the
     * log has already reserved blocks in its ballast. */
    SNAPSHOT_WITH_BALLAST_LEAVES_BYTES = DISK_RESERVE_BYTES / 2,
};

static uint64_t largest_snapshot(uint64_t free_bytes, uint64_t map_bytes, uint64_t removed_bytes,
                                 bool has_ballast)
{
    uint64_t left_bytes =
        has_ballast ? SNAPSHOT_WITH_BALLAST_LEAVES_BYTES : SNAPSHOT_INSTEAD_OF_STATE_LEAVES_BYTES;
    uint64_t instead_of_state =
        saturating_sub(MIN(free_bytes, INT64_MAX) + removed_bytes, left_bytes);
    uint64_t next_to_state = saturating_sub(free_bytes, SNAPSHOT_NEXT_TO_STATE_LEAVES_BYTES);
    uint64_t in_map = saturating_sub(map_bytes, DATA_FILE_INCREMENT_BYTES);
    return MIN(in_map, MAX(next_to_state, instead_of_state));
}

uint64_t allocation_max_snapshot(const char *path, uint64_t map_bytes, uint64_t removed_bytes)
{
    char ballast[ENV_PATH_MAX];
    bool removes_ballast = removed_bytes > 0 &&
                           files_join(ballast, path, "state/" BALLAST_FILE) == 0 &&
                           access(ballast, F_OK) == 0;
    if (removes_ballast)
        removed_bytes += files_unshared_bytes(ballast);
    return largest_snapshot(disk_size_at(path).free_bytes, map_bytes, removed_bytes,
                            removes_ballast);
}

uint64_t allocation_free_after_close(MDB_env *env)
{
    struct data_file file = data_file_of(env);
    return MIN(disk_size_of(file.fd).free_bytes, INT64_MAX) + file.block_bytes;
}

void allocation_measure(struct allocation *allocation, MDB_env *env, uint64_t used_bytes,
                        struct store_space *out)
{
    bool copies_on_write = allocation->copies_on_write;
    uint64_t ballast = copies_on_write ? allocation->copy_on_write.spare_bytes : 0;
    uint64_t held = copies_on_write ? used_bytes + ballast : allocation->in_place.allocated_end;
    uint64_t map = lmdb_map_bytes(env);
    uint64_t end_reserve = allocation_increment_bytes(allocation, env);
    struct data_file file = data_file_of(env);
    struct disk_size disk = disk_size_of(file.fd);
    enum shortage shortage = shortage_of(*alloc_errno(allocation), NULL);
    if (shortage == SHORTAGE_BLOCKS && disk.is_quota)
        shortage = SHORTAGE_DISK_QUOTA;
    allocation->measured_used_bytes = used_bytes;
    *out = (struct store_space){
        .allocated_bytes = saturating_sub(MIN(held, map), end_reserve),
        .limit_bytes = saturating_sub(map, end_reserve),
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
