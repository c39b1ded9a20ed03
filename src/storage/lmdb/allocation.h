/* allocation.h - the disk blocks that a store holds for its next writes.
 *
 * At first its data file holds them.  They begin at its start, have no holes, and may reach beyond
 * its length:
 *
 *     | pages in use, and free pages | not written yet          | tail |
 *     |<------------- store_space.allocated_bytes ------------->|
 *
 * The tail is for LMDB's list of free pages, and for transactions that free space.
 *
 * Those blocks are worth nothing if the file system copies on write, which a snapshot can bring
 * about at any moment.  At the first sign of that, a ballast file (ballast.h) holds the blocks
 * instead, and free pages go back to the file system:
 *
 *     | pages in use |  +  | ballast                            | tail |
 *     |<------------- store_space.allocated_bytes ------------->|
 *
 * All calls are the writer thread's, unless they say otherwise. */
#ifndef STORAGE_LMDB_ALLOCATION_H
#define STORAGE_LMDB_ALLOCATION_H

#include <holdfast/storage.h>

#include <lmdb.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct allocation {
    atomic_uint_fast64_t owned_bytes;     /* by the data file */
    atomic_uint_fast64_t requested_bytes; /* by the loop, without the tail; 0: no request */
    atomic_uint_fast64_t refused_until_ms;
    atomic_int refusal; /* the errno of the last attempt, or 0 */
    bool is_small;      /* a witness's file: its steps and its tail are a few pages */
    uint64_t headers;   /* where the disk had LMDB's two header pages; 0: not known */

    atomic_bool copies_on_write;                             /* the rest is used only then */
    atomic_uint_fast64_t spare_bytes, requested_spare_bytes; /* in the ballast */
    uint64_t wanted_spare_bytes;
    uint64_t regrow_ms; /* after a refusal by a quota, the ballast does not grow before this time */
    uint64_t measured_used_bytes; /* the loop's */
    uint64_t uncounted_bytes;     /* taken or released, perhaps not yet in the disk's figure */
    uint64_t unreturned_bytes;    /* freed pages that may still have blocks */
    size_t returned_before;       /* the pages freed before this transaction were given back */
};

/* By which the file grows; also the size of the tail. */
uint64_t allocation_step_bytes(const struct allocation *allocation, MDB_env *env);

/* Any thread, as mapped_retry_fn.  LMDB writes to its lock file through a map, and even that can
 * lack a block.  Releases a piece of the ballast, or waits a moment. */
bool allocation_wait_for_lock_page(const char *file);
/* Measures a newly opened file's blocks. */
void allocation_find(struct allocation *allocation, MDB_env *env);
/* Releases the ballast of a file that is about to be replaced; the new file gets its own. */
void allocation_release_ballast(struct allocation *allocation, MDB_env *env);
/* Grows to `bytes`, or to the size of the map, if that leaves `reserve_bytes` of the disk free.
 * Returns how far the file may be written now.  Both include the tail. */
uint64_t allocation_grow(struct allocation *allocation, MDB_env *env, uint64_t bytes,
                         uint64_t reserve_bytes);
/* Lengthens the file in steps, because a flush that changes the length is slower. */
void allocation_lengthen(const struct allocation *allocation, MDB_env *env, uint64_t bytes);

/* Whether the disk has the new blocks that writing `bytes` needs, if any.  If so, the other store
 * leaves them alone until allocation_end_write. */
bool allocation_begin_write(struct allocation *allocation, MDB_env *env, uint64_t bytes);
void allocation_end_write(void);

/* The next four must not be called during a transaction. */
void allocation_on_commit(struct allocation *allocation, MDB_env *env, uint64_t grown_bytes,
                          uint64_t freed_bytes);
/* A write of `bytes` could not begin (`code` 0), or has failed with this errno.  True: blocks were
 * released for it. */
bool allocation_make_space(struct allocation *allocation, MDB_env *env, uint64_t bytes, int code);
/* The disk is short, and free pages should go back to it. */
bool allocation_wants_free_pages(const struct allocation *allocation, MDB_env *env);
/* Allocates what the loop has requested, and what was released for earlier writes. */
void allocation_maintain(struct allocation *allocation, MDB_env *env);

/* Loop thread, like the next two. */
void allocation_request(struct allocation *allocation, uint64_t bytes);
/* Fills in *out; the fields for readers and jobs are 0. */
void allocation_measure(struct allocation *allocation, MDB_env *env, uint64_t used_bytes,
                        struct store_space *out);
/* What will be free on the disk once this removed file is closed. */
uint64_t allocation_disk_without(MDB_env *env);

/* Allocates `bytes` plus the tail for a replacement file.  0 or errno. */
int allocation_prepare(int fd, uint64_t bytes);

/* The largest snapshot that can be received on the file system of `path`, if a file with
 * `removed_bytes` of blocks may be removed for it. */
uint64_t allocation_for_snapshot(const char *path, uint64_t map_bytes, uint64_t removed_bytes);

#endif
