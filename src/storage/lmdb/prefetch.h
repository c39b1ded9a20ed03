/* prefetch.h - loads pages of the state into the page cache on another thread, so that the event
 * loop need not wait for the disk.  That thread returns no data, so it cannot make the result of a
 * read wrong. */
#ifndef STORAGE_LMDB_PREFETCH_H
#define STORAGE_LMDB_PREFETCH_H

#include "state_env.h"

#include <holdfast/slice.h>
#include <holdfast/state_store.h>
#include <holdfast/storage.h>

#include <lmdb.h>

/* The event loop's prefetcher has `store` and `wake` set.  Any other thread passes a zeroed struct,
 * and prefetch_row then calls posix_fadvise directly. */
struct prefetcher {
    /* The requested and the loaded pages are counted in this store's `pages_requested` and
     * `pages_fetched`. */
    struct state_store *store;
    struct storage_options wake;
    struct writer *thread; /* The thread is started by the first request. */
};

/* Requests the next pages that a get of `key` would have to wait for.  Returns false if it finds no
 * such page, so that the get can go ahead. */
bool prefetch_row(struct prefetcher *prefetcher, struct state_env *env, MDB_txn *txn,
                  enum state_table table, struct slice key);
/* Increases the store's `pages_fetched` by the number of pages loaded since the last call. */
void prefetch_drain(struct prefetcher *prefetcher);
void prefetch_close(struct prefetcher *prefetcher);

#endif
