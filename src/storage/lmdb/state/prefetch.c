/* prefetch.c - the thread that loads pages of the state into the page cache.  One thread is enough
 * to keep a disk busy, because it first asks the kernel for a whole batch of pages, and only then
 * waits for each. */
#include <storage/lmdb/state/prefetch.h>

#include <base/blob.h>
#include <base/job_queue.h>
#include <base/limits.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb_internals/cold_pages.h>
#include <storage/lmdb_internals/parts.h>
#include <storage/writer_thread.h>

#include <fcntl.h>
#include <lmdb.h>
#include <stdlib.h>
#include <unistd.h>

enum { REQUESTS_MAX = 4096, BATCH_MAX = 64 };

struct request {
    struct job_link link;
    /* The request holds a reference to the environment, which keeps `fd` open. */
    struct state_env *env;
    int fd;
    off_t offset;
};

static void read_pages(void *arg, struct job_list *jobs, struct job_list *done)
{
    struct request *request;
    struct job_link *link;
    (void)arg;
    for (int n = 0; n < BATCH_MAX && !STAILQ_EMPTY(jobs); n++) {
        request = job_list_pop(jobs);
        posix_fadvise(request->fd, request->offset, 1, POSIX_FADV_WILLNEED);
        STAILQ_INSERT_TAIL(done, &request->link, next);
    }
    STAILQ_FOREACH(link, done, next)
    {
        char byte;
        request = (struct request *)link;
        /* This one-byte read blocks until the page is in the page cache.  Errors are ignored,
         * because the event loop will get them when it reads the page itself. */
        (void)!pread(request->fd, &byte, 1, request->offset);
        state_env_unref(request->env);
    }
}

/* Starts to load the page at the file offset `offset` in the background.  An `offset` of 0 means
 * that there is no page to load.  Returns true if the caller should retry its read later: either
 * the page is being loaded, or the queue is too full to take the request. */
static bool request_page(struct prefetcher *prefetcher, struct state_env *env, uint64_t offset)
{
    struct state_store *store = prefetcher->store;
    if (offset == 0)
        return false;
    int fd = lmdb_fd(env->env);
    if (store == NULL)
        return posix_fadvise(fd, (off_t)offset, 1, POSIX_FADV_WILLNEED) == 0;
    if (store->pages_requested - store->pages_fetched >= REQUESTS_MAX)
        return true;
    if (prefetcher->thread == NULL)
        prefetcher->thread = writer_new("prefetcher", read_pages, NULL, NULL, &prefetcher->wake);
    if (prefetcher->thread == NULL)
        return false;
    struct request *request = memory_new(sizeof *request);
    *request = (struct request){ .env = state_env_ref(env), .fd = fd, .offset = (off_t)offset };
    store->pages_requested++;
    writer_submit(prefetcher->thread, &request->link);
    return true;
}

/* Prefetches the uncached pages of the large value `id`, which is stored in pieces in the database
 * `parts`.  Returns true if it found such a page.
 *
 * Finding the pieces means reading the B-tree leaves that list them, which blocks if a leaf is not
 * cached.  So if the leaf with the first piece is not cached, only that leaf is prefetched.  Later
 * leaves are read without that check. */
static bool request_parts(struct prefetcher *prefetcher, struct state_env *env, MDB_txn *txn,
                          struct slice id)
{
    struct cold_search search = cold_search_in(env->map, txn, state_table_names[DATABASE_PARTS]);
    MDB_val key = val_of(id), part;
    MDB_cursor *cursor;
    if (request_page(prefetcher, env, cold_page_for_key(&search, id)))
        return true;
    if (mdb_cursor_open(txn, env->dbis[DATABASE_PARTS], &cursor) != 0)
        return false;
    bool requested = false;
    for (MDB_cursor_op op = MDB_SET_RANGE;
         mdb_cursor_get(cursor, &key, &part, op) == 0 && slice_has_prefix(slice_of_val(key), id);
         op = MDB_NEXT)
        requested |= request_page(prefetcher, env, cold_page_at(&search, part.mv_data));
    mdb_cursor_close(cursor);
    return requested;
}

/* Keys longer than KEY_FRAGMENT_SIZE are not prefetched, because their rows are in a separate LMDB
 * database (long_keys.c). */
bool prefetch_row(struct prefetcher *prefetcher, struct state_env *env, MDB_txn *txn,
                  enum state_table table, struct slice key)
{
    struct cold_search search = cold_search_in(env->map, txn, state_table_names[table]);
    MDB_val name = val_of(key), value;
    if (key.size > KEY_FRAGMENT_SIZE)
        return false;
    if (request_page(prefetcher, env, cold_page_for_key(&search, key)))
        return true;
    return mdb_get(txn, env->dbis[table], &name, &value) == 0 && parts_is_id(slice_of_val(value)) &&
           request_parts(prefetcher, env, txn, slice_of_val(value));
}

static void collect(struct prefetcher *prefetcher, void take(struct writer *, struct job_list *))
{
    struct job_list done = STAILQ_HEAD_INITIALIZER(done);
    if (prefetcher->thread != NULL)
        take(prefetcher->thread, &done);
    while (!STAILQ_EMPTY(&done)) {
        free(job_list_pop(&done));
        prefetcher->store->pages_fetched++;
    }
}

void prefetch_drain(struct prefetcher *prefetcher)
{
    collect(prefetcher, writer_drain);
}

void prefetch_close(struct prefetcher *prefetcher)
{
    collect(prefetcher, writer_close);
}
