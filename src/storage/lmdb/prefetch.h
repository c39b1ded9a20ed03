/* prefetch.h - reads pages of the state into memory on another thread, so that the loop need not
 * wait for them.  It reads only the file, and has no result, so it cannot make an answer wrong. */
#ifndef STORAGE_LMDB_PREFETCH_H
#define STORAGE_LMDB_PREFETCH_H

#include "state_env.h"

#include <holdfast/blob.h>
#include <holdfast/storage.h>

#include <lmdb.h>

/* The loop sets `store` and `wake`.  Other threads leave all fields zero, and call posix_fadvise
 * themselves. */
struct prefetcher {
    struct state_store *store; /* has the counters */
    struct storage_options wake;
    struct writer *thread; /* started on first use */
};

/* Requests the next pages that a get would wait for.  False: none is known. */
bool prefetch_row(struct prefetcher *prefetcher, struct state_env *env, MDB_txn *txn,
                  enum state_table table, struct slice key);
void prefetch_drain(struct prefetcher *prefetcher); /* counts the pages that have arrived */
void prefetch_close(struct prefetcher *prefetcher);

#endif
