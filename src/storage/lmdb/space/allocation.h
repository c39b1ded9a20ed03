/* allocation.h - the disk blocks that a store holds for its next writes, so that no other program
 * can take them.  The node decides how many blocks to hold ("Space" in docs/internals/STORAGE.md).
 *
 * There are two strategies.  At first the data file holds the blocks (in_place.h):
 *
 *     | pages in use, and free pages | not written yet          | end  |
 *     |<------------- store_space.allocated_bytes ------------->|
 *
 * If the file system turns out to be copy-on-write, the blocks are held in a separate filler file,
 * the *ballast* (copy_on_write.h):
 *
 *     | pages in use |  +  | ballast                            | end  |
 *     |<------------- store_space.allocated_bytes ------------->|
 *
 * The *end reserve* is one increment of growth that the store does not report to the node.  It is
 * kept for LMDB's list of free pages, and for transactions that free space. */
#ifndef STORAGE_LMDB_SPACE_ALLOCATION_H
#define STORAGE_LMDB_SPACE_ALLOCATION_H

#include <storage/lmdb/space/copy_on_write.h>
#include <storage/lmdb/space/in_place.h>
#include <storage/storage.h>

#include <lmdb.h>
#include <stdatomic.h>
#include <stdint.h>

struct allocation {
    /* True on a witness.  Its files grow in smaller increments: 32 pages (128 KiB with 4 KiB pages)
     * instead of 1 MiB. */
    bool is_witness;

    /* True once the file system has turned out to be copy-on-write, like btrfs.  The field
     * `copy_on_write` is then used instead of `in_place`.  The flag never changes back to false. */
    atomic_bool copies_on_write;
    struct in_place in_place;
    struct copy_on_write copy_on_write;
    /* A number that identifies the disk blocks that held LMDB's meta pages after the last flush,
     * or 0 if unknown.  Every commit overwrites a meta page.  An ordinary file system does that in
     * place, so a change of this number reveals a copy-on-write file system. */
    uint64_t meta_location;

    /* The total disk space that the event loop has asked the store to allocate, including the space
     * already in use.  The writer thread resets this field to 0 when it takes up the request. */
    atomic_uint_fast64_t requested_bytes;
    /* The bytes asked for in the latest allocation_request, minus the size of the pages in use.  On
     * a copy-on-write file system, the store reserves this many bytes in the ballast. */
    atomic_uint_fast64_t requested_spare_bytes;
    /* After the file system has refused an allocation, store_space.was_refused stays true until
     * this time. */
    atomic_uint_fast64_t refused_until_ms;
    /* The size of the pages in use, as the event loop last measured it. */
    uint64_t measured_used_bytes;
};

/* ---- Call these only on the store's writer thread. */

/* Call for a newly opened data file.  Checks whether the file system is copy-on-write, and measures
 * how much disk space is already reserved for the store. */
void allocation_start(struct allocation *allocation, MDB_env *env);
/* Empties the ballast, if the store has one.  Call this when the data file is about to be
 * replaced. */
void allocation_release_ballast(struct allocation *allocation, MDB_env *env);

/* Returns how many bytes the data file grows by at a time: 1 MiB, or less on a witness.
 *
 * One such increment is kept in reserve for deletes, and is never reported as available space. LMDB
 * needs new pages even to delete rows, so without that reserve a full store could never free
 * space. */
uint64_t allocation_increment_bytes(const struct allocation *allocation, MDB_env *env);

/* Tries to allocate disk blocks for the first `bytes` of the data file, leaving at least
 * `disk_left_bytes` free on the disk.  Returns the offset up to which LMDB may now write, which can
 * be less than `bytes`.  On a copy-on-write file system, allocates nothing and returns the size of
 * LMDB's map. */
uint64_t allocation_grow(struct allocation *allocation, MDB_env *env, uint64_t bytes,
                         uint64_t disk_left_bytes);
/* Makes the file at least `bytes` long.  `bytes` must not exceed the offset that allocation_grow
 * has returned.  Returns 0 or an errno.
 *
 * The file grows in large increments, because every change of its length slows down the next
 * fdatasync. */
int allocation_lengthen(const struct allocation *allocation, MDB_env *env, uint64_t bytes);

/* Call before a small commit that moves the end of LMDB's pages to `end`, to make the flushes of
 * the next ones cheaper.  Returns 0 or an errno. */
int allocation_zero_ahead(struct allocation *allocation, MDB_env *env, uint64_t end);

/* Call before writing pages with a total size of `bytes`.  Returns false if the write needs more
 * new blocks than the disk has free.  Otherwise reserves the blocks until this thread calls
 * allocation_end_write, so that the log store and the state store do not count on the same
 * blocks. */
bool allocation_begin_write(struct allocation *allocation, MDB_env *env, uint64_t bytes);
void allocation_end_write(void);

/* ---- Call these only on the store's writer thread, and never during a write transaction. */

/* Checks whether the file system has turned out to be copy-on-write.  Call this when LMDB's meta
 * pages are on the disk, because such a file system gives them a location only then. */
void allocation_check_meta_pages(struct allocation *allocation, MDB_env *env);
/* Call after each commit.  `grown_bytes` is how much the commit increased the total size of the
 * pages in use.  `freed_bytes` is the size of the pages that it freed.
 *
 * On a copy-on-write file system, this adjusts the store's reserve of disk blocks. */
void allocation_on_commit(struct allocation *allocation, MDB_env *env, uint64_t grown_bytes,
                          uint64_t freed_bytes);
/* Call when a write of `bytes` lacks disk space.  `code` is the errno with which the write failed,
 * or 0 if allocation_begin_write refused the write.  Returns true if the write should be tried
 * again.
 *
 * For EFBIG, a limit on the file's size, returns false because freeing space would not help.  For
 * any other `code`, including 0, the store treats the file system as copy-on-write from now on, and
 * frees space with copy_on_write_make_space. */
bool allocation_make_space(struct allocation *allocation, MDB_env *env, uint64_t bytes, int code);
/* Returns true if the store should punch holes in its file where LMDB has recently freed pages.
 * That is the case on a copy-on-write file system that is short of free blocks. */
bool allocation_wants_free_pages(const struct allocation *allocation, MDB_env *env);
/* Allocates the disk blocks that the event loop has asked for with allocation_request.  Also
 * refills the reserve of disk blocks, if earlier writes have used some of it. */
void allocation_maintain(struct allocation *allocation, MDB_env *env);

/* ---- Call these only on the event loop's thread. */

/* Asks the writer thread to allocate disk blocks until store_space.allocated_bytes reaches `bytes`.
 * The caller must wake that thread. */
void allocation_request(struct allocation *allocation, uint64_t bytes);
/* Fills *out with the store's current disk space figures.  The fields `pinned_bytes`, `pinned_by`
 * and `blocked` are left 0, for the caller to set. */
void allocation_measure(struct allocation *allocation, MDB_env *env, uint64_t used_bytes,
                        struct store_space *out);
/* Returns how much free space the disk will have once `env` is closed.  The data file of `env` has
 * already been unlinked, so closing it frees its blocks. */
uint64_t allocation_free_after_close(MDB_env *env);

/* ---- Any thread may call this. */

/* Returns the size of the largest snapshot that fits into the data directory `path`.  If the node's
 * current state file may be deleted first to make space, pass that file's size as `removed_bytes`.
 * Otherwise pass 0. */
uint64_t allocation_max_snapshot(const char *path, uint64_t map_bytes, uint64_t removed_bytes);

#endif
