/* allocation.h - the disk blocks that an environment's file owns.  They begin at its start, have no
 * holes, and may reach beyond its length:
 *
 *     | pages in use, and free pages | not written yet          | tail |
 *     |<------------- store_space.allocated_bytes ------------->|
 *
 * The tail is for LMDB's list of free pages, and for transactions that free space. */
#ifndef STORAGE_LMDB_ALLOCATION_H
#define STORAGE_LMDB_ALLOCATION_H

#include "lmdb_env.h"

#include <stdatomic.h>

struct allocation {
    atomic_uint_fast64_t owned_bytes;
    atomic_uint_fast64_t requested_bytes; /* by the loop, without the tail; 0: no request */
    atomic_uint_fast64_t refused_until_ms;
    atomic_int refusal;   /* the errno of the last attempt, or 0 */
    atomic_bool pretends; /* the file system cannot allocate ahead */
    bool is_small;        /* a witness's file: its steps and its tail are a few pages */
};

uint64_t allocation_tail_bytes(const struct allocation *allocation, MDB_env *env);

/* Measures a newly opened file's blocks.  This and the next three run on the writer thread. */
void allocation_find(struct allocation *allocation, MDB_env *env);
/* Grows to `bytes`, or to the size of the map, if that leaves `reserve_bytes` of the disk free.
 * Returns what the file owns now.  Both include the tail. */
uint64_t allocation_grow(struct allocation *allocation, MDB_env *env, uint64_t bytes,
                         uint64_t reserve_bytes);
void allocation_serve_request(struct allocation *allocation, MDB_env *env);
/* Lengthens the file in steps, because a flush that changes the length is slower. */
void allocation_lengthen(const struct allocation *allocation, MDB_env *env, uint64_t bytes);

/* Loop thread, like the next. */
void allocation_request(struct allocation *allocation, uint64_t bytes);
/* Fills in *out; the fields for readers and jobs are 0. */
void allocation_measure(const struct allocation *allocation, MDB_env *env, struct store_space *out);
/* What will be free on the disk once this removed file is closed. */
uint64_t allocation_disk_without(MDB_env *env);

/* Allocates `bytes` plus the tail for a replacement file.  0 or errno. */
int allocation_prepare(int fd, uint64_t bytes);

/* The largest snapshot that can be received on the file system of `path`, if a file with
 * `removed_bytes` of blocks may be removed for it. */
uint64_t allocation_for_snapshot(const char *path, uint64_t map_bytes, uint64_t removed_bytes);

#endif
