/* in_place.c - preallocates disk blocks for a data file with fallocate, without changing the file's
 * length. */
#include <storage/lmdb/space/in_place.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <storage/disk_size.h>
#include <storage/files.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb/space/data_file.h>

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

/* Allocates disk blocks for a range of the file.  Returns an errno if the file system lacks the
 * space, and otherwise 0.  Other errors are ignored, because some file systems have no fallocate.
 * If the disk is really broken, the next write will report it. */
static int allocate_piece(int fd, uint64_t from, uint64_t to)
{
    if (fallocate(fd, FALLOC_FL_KEEP_SIZE, (off_t)from, (off_t)(to - from)) == 0)
        return 0;
    /* A signal has interrupted fallocate, so the blocks may be missing.  Report ENOSPC, so that the
     * caller tries again later. */
    if (errno == EINTR)
        return ENOSPC;
    return lmdb_is_disk_full(errno) ? errno : 0;
}

/* Like allocate_piece, but with one fallocate call for each DATA_FILE_INCREMENT_BYTES.  Advances
 * `*at` past each piece that succeeds, also if a later one fails.
 *
 * Every store begins with this module, also on btrfs, which frees the blocks of one call only as a
 * whole.  After a single large call, one page in use would keep all of those blocks allocated. */
static int allocate(int fd, uint64_t *at, uint64_t to)
{
    while (*at < to) {
        uint64_t piece_end = MIN(*at + DATA_FILE_INCREMENT_BYTES, to);
        int code = allocate_piece(fd, *at, piece_end);
        if (code != 0)
            return code;
        *at = piece_end;
    }
    return 0;
}

void in_place_start(struct in_place *blocks, MDB_env *env, uint64_t increment_bytes)
{
    struct data_file file = data_file_of(env);
    /* Work out how many bytes are already allocated for the file's data.  `block_bytes` is slightly
     * too high, because it includes the file system's metadata for the file.  We always allocate
     * multiples of `increment_bytes`, so rounding down to such a multiple removes the metadata. */
    uint64_t allocated = MAX(file.length, file.block_bytes / increment_bytes * increment_bytes);
    /* If the data file was created by copying, it may be sparse.  This allocation fills the
     * holes. */
    blocks->alloc_errno = allocate(file.fd, &(uint64_t){ 0 }, allocated);
    /* The error alone does not prove that holes remain: on a full disk, XFS refuses the allocation
     * even for a file without holes. */
    bool has_holes = blocks->alloc_errno != 0 && data_file_of(env).block_bytes < allocated;
    if (has_holes) {
        off_t first_hole = lseek(file.fd, 0, SEEK_HOLE);
        allocated = (uint64_t)MAX(first_hole, 0);
    }
    blocks->allocated_end = allocated;
    blocks->zeroed_end = 0;
}

void in_place_grow(struct in_place *blocks, MDB_env *env, uint64_t increment_bytes, uint64_t bytes,
                   uint64_t disk_left_bytes)
{
    struct data_file file = data_file_of(env);
    uint64_t end = roundup(MAX(bytes, file.length), increment_bytes);
    /* Check the free space before calling fallocate.  An allocation that fails keeps the blocks
     * that it has already obtained, and so leaves the disk full. */
    uint64_t new_bytes = saturating_sub(end, file.block_bytes);
    bool fits = new_bytes + disk_left_bytes <= disk_size_of(file.fd).free_bytes;
    uint64_t allocated_end = blocks->allocated_end;
    blocks->alloc_errno = fits ? allocate(file.fd, &allocated_end, end) : ENOSPC;
    blocks->allocated_end = allocated_end;
}

int in_place_zero_ahead(struct in_place *blocks, MDB_env *env, uint64_t end)
{
    enum { AHEAD_BYTES = 256 * 1024 }; /* A cloud volume writes this much in 2 ms. */
    if (end <= blocks->zeroed_end)
        return 0;
    struct data_file file = data_file_of(env);
    size_t size = MIN(AHEAD_BYTES, saturating_sub(file.length, end));
    void *zeros = memory_new(AHEAD_BYTES);
    int code = files_write(file.fd, zeros, size, end);
    free(zeros);
    blocks->zeroed_end = end + size;
    return code;
}

bool in_place_is_ineffective(const struct in_place *blocks, MDB_env *env)
{
    struct data_file file = data_file_of(env);
    bool has_all_preallocated_blocks = file.block_bytes >= blocks->allocated_end;
    if (has_all_preallocated_blocks)
        return false;
    /* Preallocation only protects against a full disk.  A file system without a size limit, such as
     * ramfs, is never full and needs no such protection. */
    bool has_size_limit = disk_size_of(file.fd).total_bytes > 0;
    return has_size_limit;
}

int in_place_prepare(int fd, uint64_t bytes)
{
    uint64_t increment = DATA_FILE_INCREMENT_BYTES;
    uint64_t end = roundup(bytes, increment) + increment;
    struct stat file;
    if (fstat(fd, &file) != 0)
        return errno;
    if (saturating_sub(end, (uint64_t)file.st_blocks * DEV_BSIZE) > disk_size_of(fd).free_bytes)
        return ENOSPC;
    return allocate(fd, &(uint64_t){ 0 }, end);
}
