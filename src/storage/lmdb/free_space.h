/* free_space.h - how much more an environment can store, and which readers pin its pages.
 *
 * LMDB reuses a freed page only when no transaction reads a version that contains it.  A slow or
 * stopped reader therefore pins every page freed since it began.  So does a dead one, until its
 * slot in the reader table is cleared.  For example:
 *
 *     map 1000 MiB, of which 90 % are usable    900 MiB
 *     pages in use                             -600 MiB
 *     pages pinned by a stopped mdb_dump       -250 MiB
 *     free, if the disk has as much              50 MiB */
#ifndef STORAGE_LMDB_FREE_SPACE_H
#define STORAGE_LMDB_FREE_SPACE_H

#include "lmdb_env.h"

#include <stdatomic.h>

struct free_space {
    MDB_env *env;
    uint64_t reserve_bytes; /* of the disk */
    size_t oldest;         /* the oldest transaction with a reader; 0: no readers */
    size_t counted;        /* the last transaction included in `pinned_pages` */
    uint64_t pinned_pages;
    long pinning_id, pinning_pid; /* of the last other process that pinned pages */
    bool logged;                  /* that it runs in another container */
    atomic_uint_fast64_t pinned_bytes; /* the same, for the writer's thread */
};

/* The log may go further into the disk's reserve.  The state's file can take part of that reserve
 * for deletes and never returns it, which must not leave the log full for ever. */
enum { LOG_RESERVE_BYTES = DISK_RESERVE_BYTES / 4 };

/* The largest snapshot that can be received on the file system of `path`, if a file of
 * `removed_bytes` may be removed for it. */
uint64_t free_space_for_snapshot(const char *path, uint64_t map_bytes, uint64_t removed_bytes);

void free_space_init(struct free_space *space, MDB_env *env, uint64_t reserve_bytes);
/* The environment was replaced by `env`.  Loop thread. */
void free_space_move(struct free_space *space, MDB_env *env);

/* `used`: bytes of pages in use.  Loop thread. */
void free_space_measure(struct free_space *space, uint64_t used, struct store_space *out);

/* Whether a reader, possibly dead by now, is the cause of a full map. */
bool free_space_is_pinned(MDB_env *env);

/* Allocates disk blocks for a commit that may need `bytes` of new pages, so that the disk cannot
 * fill up in the middle of it.  0 or ENOSPC.  Writer thread. */
int free_space_preallocate(const struct free_space *space, MDB_env *env, uint64_t used,
                           uint64_t bytes);

#endif
