/* allocation.h - the disk blocks that a store holds for its next writes, so that no other program
 * can take them.  The node decides how many blocks to hold (docs/internals/SPACE.md).
 *
 * There are two strategies.  At first the data file holds the blocks (in_place.h):
 *
 *     | pages in use, and free pages | not written yet          | tail |
 *     |<------------- store_space.allocated_bytes ------------->|
 *
 * If the file system turns out to copy on write, a separate file without contents holds them, the
 * *ballast* (copy_on_write.h):
 *
 *     | pages in use |  +  | ballast                            | tail |
 *     |<------------- store_space.allocated_bytes ------------->|
 *
 * The *tail* is one step of 1 MiB that the node is never told about.  It is kept for LMDB's list of
 * free pages, and for transactions that free space. */
#ifndef STORAGE_LMDB_ALLOCATION_H
#define STORAGE_LMDB_ALLOCATION_H

#include <holdfast/storage.h>

#include <lmdb.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "copy_on_write.h"
#include "in_place.h"

struct allocation {
    /* True for a witness, whose files grow by 32 pages at a time instead of 1 MiB. */
    bool is_small;

    /* Selects which of the next two fields is in use.  It never changes back to false. */
    atomic_bool copies_on_write;
    struct in_place in_place;
    struct copy_on_write copy_on_write;
    /* Where on the disk LMDB's header pages were after the last commit; 0 if that is unknown. */
    uint64_t header_place;

    /* The `allocated_bytes` that the event loop has asked for; 0 if no request is waiting. */
    atomic_uint_fast64_t requested_bytes;
    /* The part of that request that exceeds the pages in use, which is what a ballast must hold. */
    atomic_uint_fast64_t requested_spare_bytes;
    /* After a request was refused, store_space.was_refused is reported until this time. */
    atomic_uint_fast64_t refused_until_ms;
    uint64_t measured_used_bytes; /* The pages in use at the event loop's last measurement. */
};

/* ---- Call these only on the store's writer thread. */

/* Chooses the strategy for a newly opened file, and finds out which blocks the store has. */
void allocation_start(struct allocation *allocation, MDB_env *env);
/* Empties the ballast, if there is one, because the data file is about to be replaced. */
void allocation_release_ballast(struct allocation *allocation, MDB_env *env);

/* Returns the amount by which the file grows at a time.  The unreported tail has this size too. */
uint64_t allocation_step_bytes(const struct allocation *allocation, MDB_env *env);

/* Tries to make the file writable up to the offset `bytes`, without taking the last
 * `disk_left_bytes` of the disk.  Returns the offset up to which LMDB may write now. */
uint64_t allocation_grow(struct allocation *allocation, MDB_env *env, uint64_t bytes,
                         uint64_t disk_left_bytes);
/* Extends the file's length to at least `bytes`, as far as it has blocks.  The length grows in
 * whole steps, because an fdatasync is slower when the length has changed. */
void allocation_lengthen(const struct allocation *allocation, MDB_env *env, uint64_t bytes);

/* Returns false if writing `bytes` of pages needs new blocks that the disk lacks.  After true, the
 * other store leaves those blocks alone until this thread calls allocation_end_write. */
bool allocation_begin_write(struct allocation *allocation, MDB_env *env, uint64_t bytes);
void allocation_end_write(void);

/* ---- Call these only on the store's writer thread, and never during a write transaction. */

/* Call after a commit that added `grown_bytes` to the pages in use, and freed `freed_bytes`. */
void allocation_on_commit(struct allocation *allocation, MDB_env *env, uint64_t grown_bytes,
                          uint64_t freed_bytes);
/* Releases disk blocks for a write of `bytes`, and returns true if the write should be tried again.
 * `code` is the errno with which the write failed, or 0 if allocation_begin_write refused it. */
bool allocation_make_space(struct allocation *allocation, MDB_env *env, uint64_t bytes, int code);
/* Returns true if the disk is short, and would gain from the pages that the last commit freed. */
bool allocation_wants_free_pages(const struct allocation *allocation, MDB_env *env);
/* Serves the event loop's request, and regains the blocks that were released for earlier writes. */
void allocation_maintain(struct allocation *allocation, MDB_env *env);

/* ---- Call these only on the event loop's thread. */

/* Asks for store_space.allocated_bytes to reach `bytes`.  The caller wakes the writer thread. */
void allocation_request(struct allocation *allocation, uint64_t bytes);
/* Overwrites *out.  `pinned_bytes`, `pinned_by` and `blocked` are left 0 for the caller to set. */
void allocation_measure(struct allocation *allocation, MDB_env *env, uint64_t used_bytes,
                        struct store_space *out);
/* Returns the free space that the disk will have once the removed file of `env` is closed. */
uint64_t allocation_disk_without(MDB_env *env);

/* ---- Any thread may call this. */

/* Returns the size of the largest snapshot that the data directory `path` can receive.
 * `removed_bytes` is the size of the old state if that may be removed first, and otherwise 0. */
uint64_t allocation_for_snapshot(const char *path, uint64_t map_bytes, uint64_t removed_bytes);

#endif
