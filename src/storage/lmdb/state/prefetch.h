/* prefetch.h - loads pages of the state into the page cache on another thread, so that the event
 * loop need not wait for the disk.  That thread returns no data, so it cannot make the result of a
 * read wrong. */
#ifndef STORAGE_LMDB_STATE_PREFETCH_H
#define STORAGE_LMDB_STATE_PREFETCH_H

#include <base/slice.h>
#include <storage/lmdb/state/state_env.h>
#include <storage/state_store.h>
#include <storage/storage.h>

#include <lmdb.h>

/* Loads pages of the state into the page cache before they are read.
 *
 * The event loop's prefetcher has `store` and `wake` set.  It loads the pages on a helper thread,
 * which then calls the callback in `wake` to wake the event loop.
 *
 * Other threads use a zeroed prefetcher.  It has no helper thread, and only asks the kernel to read
 * ahead (posix_fadvise). */
struct prefetcher {
    /* The store whose counters `pages_requested` and `pages_fetched` this prefetcher updates. */
    struct state_store *store;
    struct storage_options wake;
    /* The helper thread, or NULL until a page first has to be loaded.  Despite its name, struct
     * writer is a general worker thread with a job queue.  This one only reads. */
    struct writer *thread;
};

/* Checks whether a get of `key` would have to wait for pages that are not in the page cache.  If
 * so, asks the prefetch thread to load the next of those pages, and returns true.  Returns false if
 * no such page is found, so that the get can go ahead. */
bool prefetch_row(struct prefetcher *prefetcher, struct state_env *env, MDB_txn *txn,
                  enum state_table table, struct slice key);
/* Collects the requests that the prefetch thread has finished since the last call, and adds their
 * number to `prefetcher->store->pages_fetched`. */
void prefetch_drain(struct prefetcher *prefetcher);
void prefetch_close(struct prefetcher *prefetcher);

#endif
