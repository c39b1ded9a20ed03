/* in_place.h - reserves disk space for a store's future writes, on a file system that overwrites
 * blocks in place, such as ext4.  Copy-on-write file systems need another strategy, and
 * allocation.h chooses between the two.
 *
 * If blocks are overwritten in place, writing to a block that a file already has cannot fail for
 * lack of space.  So fallocate gives the data file its blocks ahead of LMDB's writes, without
 * changing the file's length.  The file has no holes, and never gives a block back. */
#ifndef STORAGE_LMDB_SPACE_IN_PLACE_H
#define STORAGE_LMDB_SPACE_IN_PLACE_H

#include <lmdb.h>
#include <stdatomic.h>
#include <stdint.h>

/* The disk space that is preallocated for the data file.  Only the writer thread changes these
 * fields.  The event loop reads them. */
struct in_place {
    atomic_uint_fast64_t allocated_end; /* The file has blocks from its start up to this offset. */
    atomic_int alloc_errno;             /* The last allocation's errno, or 0 on success. */
    uint64_t zeroed_end;                /* Where in_place_zero_ahead has stopped. */
};

/* Sets `blocks->allocated_end` for a newly opened file.  If the file has holes, allocates blocks
 * for them, provided that the disk has space. */
void in_place_start(struct in_place *blocks, MDB_env *env, uint64_t increment_bytes);

/* Allocates the file's disk blocks up to the offset `bytes`, rounded up to a multiple of
 * `increment_bytes`.  If that would leave less than `disk_left_bytes` free on the disk, it
 * allocates nothing and sets `blocks->alloc_errno` to ENOSPC. */
void in_place_grow(struct in_place *blocks, MDB_env *env, uint64_t increment_bytes, uint64_t bytes,
                   uint64_t disk_left_bytes);

/* Makes sure that some blocks after `end`, the end of LMDB's pages, have been written.  The first
 * write to an allocated block changes the file's metadata, so its flush also waits for the file
 * system's journal.  Writing zeros ahead pays that once for many small commits.  Returns 0 or an
 * errno. */
int in_place_zero_ahead(struct in_place *blocks, MDB_env *env, uint64_t end);

/* Returns true if fallocate has reported success without giving the file any blocks, as on ZFS.  On
 * such a file system, preallocating the data file cannot reserve space. */
bool in_place_is_ineffective(const struct in_place *blocks, MDB_env *env);

/* Allocates `bytes` of disk space, plus a margin of DATA_FILE_INCREMENT_BYTES, for the new file
 * `fd` that will replace a store's file.  Returns 0 or an errno. */
int in_place_prepare(int fd, uint64_t bytes);

#endif
