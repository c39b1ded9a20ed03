/* state_lmdb.c - the state store on LMDB, with a named database for each table.
 *
 * Each batch of changes is written in one transaction, together with the applied index.  So the
 * stored index always matches the data.  Every value has a checksum that also covers its key, and
 * reads verify that checksum.
 *
 * Installing a snapshot replaces the whole LMDB environment.  The event loop keeps reading the old
 * environment until the loop collects the finished installation job from the writer thread (in
 * `drain`). */
#include <storage/lmdb/state/state_lmdb.h>

#include <base/blob.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/job_queue.h>
#include <base/limits.h>
#include <base/log.h>
#include <base/os/clock.h>
#include <base/panic.h>
#include <base/slice.h>
#include <storage/crash_point.h>
#include <storage/datadir/data_directory.h>
#include <storage/lmdb/committer.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb/lmdb_txn.h>
#include <storage/lmdb/loop_reader.h>
#include <storage/lmdb/page_waits.h>
#include <storage/lmdb/space/allocation.h>
#include <storage/lmdb/space/pinned_pages.h>
#include <storage/lmdb/state/long_keys.h>
#include <storage/lmdb/state/prefetch.h>
#include <storage/lmdb/state/state_env.h>
#include <storage/lmdb/state/warm_rows.h>
#include <storage/lmdb_internals/lmdb_private.h>
#include <storage/lmdb_internals/paced_flush.h>
#include <storage/lmdb_internals/page_access.h>
#include <storage/lmdb_internals/parts.h>
#include <storage/lmdb_internals/readahead.h>
#include <storage/lmdb_stores.h>
#include <storage/snapshot/snapshot_swap.h>
#include <storage/storage.h>
#include <storage/value_checksum.h>
#include <storage/writer_thread.h>

#include <lmdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

/* The threshold for a large transaction.  It has two uses:
 *   - A commit that writes at least this many bytes sends them to the disk a few pages at a time,
 *     so as not to delay writes to the Raft log.
 *   - A commit that shrinks the state by at least this many bytes is followed at once by a dummy
 *     commit, because LMDB reuses freed pages only after one more commit. */
enum { LARGE_FLUSH_BYTES = 1024 * 1024 };

struct install {
    struct job_link link;
    state_installed_fn *done;
    void *arg;
};

struct state_lmdb {
    struct state_store base;
    char directory[ENV_PATH_MAX], path[ENV_PATH_MAX];
    uint64_t map_bytes, cluster;
    struct writer *writer;
    /* The LMDB environment that the writer thread uses.  It is normally the same as `env`, which
     * the event loop reads.  When a snapshot is installed, `writing` switches to the new
     * environment at once, but `env` switches only at the event loop's next call of `drain`. */
    struct state_env *writing;
    struct commit_stats stats;
    atomic_uint_fast64_t revisions_bytes;
    struct committer committer;

    /* The count of the pinned pages in `env`. */
    struct pinned_pages pinned;
    /* The environment that the event loop reads.  Only the event loop changes this field and those
     * below. */
    struct state_env *env;
    struct install install;
    bool installing;
    /* After a snapshot has replaced the state file, the old file occupies disk space until it is
     * closed.  This is the free disk space, in bytes, to expect after that close.  It is 0 if no
     * old file is open. */
    uint64_t free_after_close;
    /* `retired` is the old environment that a snapshot has replaced.  `retire` is the job that
     * makes the writer thread release it. */
    struct job_link retire;
    struct state_env *retired;

    MDB_txn *txn; /* The read transaction, which is valid only while `reading` is true. */
    struct prefetcher prefetcher;
    struct readahead readahead[STATE_DATABASES];
    /* An array of the large rows that the current read has copied to the heap.  Its length is kept
     * in the public struct state_store, as `base.copies`. */
    struct blob **copies;
    size_t copies_capacity;
    struct parts_reader parts;
    struct warm_rows warm_rows;
    bool reading;
    /* True for a read-only store from state_lmdb_view_open, which must close `txn` and `env`
     * itself. */
    bool owns_txn;
    unsigned cursors; /* The number of open cursors, which must be 0 when the read ends. */
};

struct state_cursor {
    struct state_lmdb *store;
    enum state_table table;
    struct table_cursor at;
    struct leaf_scan scan;
    bool positioned;
};

static struct state_lmdb *self(struct state_store *store)
{
    return (struct state_lmdb *)store;
}

/* ---- Writing, on the writer thread */

/* Call this before writing change number `i` of the job.  It prefetches the pages that later
 * changes will need, so that the disk can read them in parallel.  If change `i + PARTS_AHEAD` is a
 * delete, the row to be deleted is prefetched too, because LMDB reads a large value's pages in
 * order to free them. */
static void request_pages(struct state_env *env, MDB_txn *txn, const struct state_job *job,
                          size_t i)
{
    enum { LEAVES_AHEAD = 256, PARTS_AHEAD = 32 };
    if (i % LEAVES_AHEAD == 0)
        readahead_changes(env, txn, &job->changes[i], MIN(LEAVES_AHEAD, job->n - i));
    const struct state_change *later = &job->changes[MIN(i + PARTS_AHEAD, job->n - 1)];
    if (later->value.data == NULL)
        prefetch_row(&(struct prefetcher){ 0 }, env, txn, later->table, later->key);
}

struct flush {
    struct state_lmdb *state;
    const struct state_job *job;
    uint64_t bytes, used_before, used, revisions_bytes;
};

static uint64_t build_flush(void *arg, struct lmdb_txn *txn, enum attempt attempt)
{
    struct flush *flush = arg;
    struct state_env *env = flush->state->writing;
    (void)attempt;
    flush->bytes = 0;
    flush->used_before = lmdb_txn_used_bytes(txn, env->dbis, STATE_DATABASES);
    for (size_t i = 0; i < flush->job->n; i++) {
        const struct state_change *change = &flush->job->changes[i];
        if (txn->code == 0 && atomic_load(&env->exceeds_memory))
            request_pages(env, txn->txn, flush->job, i);
        if (change->value.data == NULL)
            table_delete(txn, env->dbis, change->table, change->key);
        else
            table_put(txn, env->dbis, change);
        flush->bytes += change->key.size + change->value.size;
        crash_point("state: change put");
    }
    if (txn->code != 0)
        return 0;
    flush->used = lmdb_txn_used_bytes(txn, env->dbis, STATE_DATABASES);
    const MDB_dbi appended[] = { env->dbis[TABLE_REVISIONS], env->dbis[DATABASE_PARTS] };
    uint64_t lmdb_own_bytes = lmdb_txn_used_bytes(txn, NULL, 0);
    flush->revisions_bytes = lmdb_txn_used_bytes(txn, appended, 2) - lmdb_own_bytes;
    /* LMDB frees the old copy of each page that it rewrites.  So the number of freed pages shows
     * roughly how many pages were rewritten. */
    uint64_t rewritten = lmdb_private_count_freed(txn->txn) * lmdb_page_bytes(env->env);
    bool is_large_commit = flush->used + rewritten >= flush->used_before + LARGE_FLUSH_BYTES;
    /* Flushing a large commit all at once would delay writes to the Raft log. */
    paced_flush_enable(is_large_commit);
    crash_point("state: before commit");
    /* A full store must still be able to delete data.  So a transaction that needs no more pages
     * than it frees may use the space that is reserved for deletes.  For any other transaction,
     * return the bytes in use: the caller fails the transaction if it would need that reserve. */
    if (flush->used <= flush->used_before)
        return MAY_USE_RESERVE;
    return flush->used;
}

/* Writes the job in one transaction.  Returns false, without changing anything, if there is no
 * space for the job now. */
static bool write_job(struct state_lmdb *state, struct state_job *job)
{
    struct flush flush = { .state = state, .job = job };
    if (!committer_write(&state->committer, ATTEMPT_SINGLE_PAGES, build_flush, &flush))
        return false;
    crash_point("state: after commit");
    bool has_shrunk_much = flush.used_before >= flush.used + LARGE_FLUSH_BYTES;
    /* LMDB reuses freed pages only after one more commit.  Make that commit now.  Otherwise a long
     * read could begin before the next commit, and keep the pages unusable for as long as the read
     * lasts. */
    if (has_shrunk_much)
        committer_release_pages(&state->committer);
    commit_stats_add(&state->stats, job->n, flush.bytes, state->committer.commit_us, flush.used);
    atomic_store(&state->revisions_bytes, flush.revisions_bytes);
    return true;
}

/* Replaces the state's files with the verified incoming snapshot, and opens the new state.  The old
 * files are unlinked, but their LMDB environment stays open for the threads that still read from
 * it. */
static void swap_state(struct state_lmdb *state)
{
    struct error_text why;
    allocation_release_ballast(&state->committer.allocation, state->committer.env);
    int code = swap_in(state->directory);
    if (code != 0)
        panic(EXIT_STATUS_IO, "cannot install a snapshot in %s: %s", state->directory,
              mdb_strerror(code));
    enum err err =
        state_env_open(state->path, state->map_bytes, state->cluster, &state->writing, &why);
    if (err != OK)
        panic(err == ERR_CORRUPT ? EXIT_STATUS_CORRUPT : EXIT_STATUS_IO, "%s", why.text);
    committer_attach(&state->committer, "state", state->writing->env, state->writing->used_bytes);
    atomic_store(&state->stats.used_bytes, state->writing->used_bytes);
    atomic_store(&state->revisions_bytes, 0);
    code = swap_clear(state->directory);
    if (code != 0)
        log_warn("the replaced state was not removed", "path=%s why=\"%s\"", state->directory,
                 mdb_strerror(code));
}

/* If a snapshot's installation is queued, drops the jobs before it.  The snapshot would overwrite
 * their changes anyway. */
static void skip_to_install(struct state_lmdb *state, struct job_list *jobs)
{
    struct job_link *link = STAILQ_FIRST(jobs);
    while (link != NULL && link != &state->install.link)
        link = STAILQ_NEXT(link, next);
    while (link != NULL && STAILQ_FIRST(jobs) != link)
        job_list_pop(jobs);
}

static void write_jobs(void *arg, struct job_list *jobs, struct job_list *done)
{
    struct state_lmdb *state = arg;
    struct job_link *link = job_list_pop(jobs);
    if (link == &state->install.link) {
        swap_state(state);
    } else if (link == &state->retire) {
        /* Close the state file that a snapshot has replaced.  Freeing its disk blocks is slow, so
         * this is done here on the writer thread, not on the event loop. */
        state_env_unref(state->retired);
    } else if (!write_job(state, (struct state_job *)link)) {
        STAILQ_INSERT_HEAD(jobs, link, next);
        skip_to_install(state, jobs);
        return;
    }
    STAILQ_INSERT_TAIL(done, link, next);
}

static void on_idle(void *arg)
{
    committer_maintain(&self(arg)->committer);
}

static void state_allocate(struct state_store *store, uint64_t bytes)
{
    struct state_lmdb *state = self(store);
    if (state->installing || state->free_after_close > 0)
        return;
    allocation_request(&state->committer.allocation, bytes);
    writer_request_idle(state->writer);
}

static void state_submit(struct state_store *store, struct state_job *job)
{
    ASSERT(!self(store)->installing);
    value_check_job(job);
    writer_submit(self(store)->writer, &job->link);
}

static void state_install(struct state_store *store, state_installed_fn *done, void *arg)
{
    struct state_lmdb *state = self(store);
    ASSERT(!state->installing);
    state->installing = true;
    state->install.done = done;
    state->install.arg = arg;
    writer_submit(state->writer, &state->install.link);
}

/* Makes the event loop read from the newly installed state.  The old state is handed to the writer
 * thread, which closes it. */
static void finish_install(struct state_lmdb *state)
{
    ASSERT(!state->reading);
    state->retired = state->env;
    state->free_after_close = allocation_free_after_close(state->retired->env);
    state->env = state->writing;
    state->pinned = (struct pinned_pages){ 0 };
    state->installing = false;
    writer_submit(state->writer, &state->retire);
    state->install.done(state->install.arg);
}

static void state_drain(struct state_store *store, state_done_fn *done, void *arg)
{
    struct state_lmdb *state = self(store);
    struct job_list ready = STAILQ_HEAD_INITIALIZER(ready);
    writer_drain(state->writer, &ready);
    for (struct job_link *link; (link = job_list_pop(&ready)) != NULL;) {
        if (link == &state->install.link)
            finish_install(state);
        else if (link == &state->retire)
            state->free_after_close = 0;
        else
            done(arg, (struct state_job *)link);
    }
    prefetch_drain(&state->prefetcher);
}

struct state_env *state_lmdb_env(struct state_store *store)
{
    return state_env_ref(self(store)->env);
}

/* ---- Reading, on the event loop's thread */

static enum err begin_reading(struct state_store *store)
{
    struct state_lmdb *state = self(store);
    ASSERT(!state->reading);
    state->reading = true;
    state->parts.readahead = store->exceeds_memory ? &state->readahead[DATABASE_PARTS] : NULL;
    return OK;
}

static enum err state_read_begin(struct state_store *store)
{
    struct state_lmdb *state = self(store);
    state->txn = loop_reader_begin(state->env->env);
    readahead_adjust(state->env, state->txn, state->stats.used_bytes);
    store->exceeds_memory = atomic_load(&state->env->exceeds_memory);
    return begin_reading(store);
}

/* Keeps `copy`, a heap copy of a large row, alive until state_release or the end of the read
 * transaction, because a get returns pointers into it.  Takes ownership of `copy`. */
static void keep_copy(struct state_lmdb *state, struct blob *copy)
{
    if (state->base.copies == state->copies_capacity) {
        state->copies_capacity = MAX(16, 2 * state->copies_capacity);
        state->copies = memory_grow(state->copies, state->copies_capacity, sizeof *state->copies);
    }
    state->copies[state->base.copies] = copy;
    state->base.copies++;
}

static void state_release(struct state_store *store, size_t copies)
{
    while (store->copies > copies) {
        store->copies--;
        blob_unref(self(store)->copies[store->copies]);
    }
}

static void end_reading(struct state_store *store)
{
    struct state_lmdb *state = self(store);
    ASSERT(state->reading && state->cursors == 0);
    state_release(store, 0);
    parts_reader_reset(&state->parts);
    state->reading = false;
}

static void state_read_end(struct state_store *store)
{
    end_reading(store);
    loop_reader_end(self(store)->env->env);
}

/* Verifies the checksum at the end of `stored`, and sets *value to the bytes before the checksum.
 * Adds any time spent waiting for the disk to `state->base.waited_us`.
 *
 * `stored` points either into LMDB's map or, for a large row, into the heap buffer `copy`.  `copy`
 * serves to tell these two cases apart, and may be NULL if `stored` is in the map. */
static enum err load(struct state_lmdb *state, enum state_table table, struct slice key,
                     struct slice stored, const struct blob *copy, struct slice *value)
{
    bool is_copy = copy != NULL && (uintptr_t)stored.data - (uintptr_t)copy->data < copy->size;
    enum err err = value_load(table, key, stored, value);
    /* Disk waits are tracked per page of LMDB's map, so for a copy use the original's address. */
    const void *address_in_map = is_copy ? state->parts.first : stored.data;
    state->base.waited_us += page_waits_note(address_in_map);
    if (key.size > KEY_FRAGMENT_SIZE)
        state->base.verified_fragments += key_fragments(key) - 1;
    if (err == OK)
        return OK;
    /* A key may be a secret, so only `holdfast doctor` names the row. */
    log_error("a stored value does not match its checksum", "path=%s table=%s", state->path,
              state_table_names[table]);
    return err;
}

static enum err load_current(struct state_lmdb *state, enum state_table table,
                             struct table_cursor *at, struct slice *value)
{
    if (parts_is_id(at->stored))
        table_cursor_join(at);
    return load(state, table, at->key, at->stored, at->copies[0], value);
}

static int open_cursor(struct state_lmdb *state, enum state_table table, struct table_cursor *out)
{
    int code = table_cursor_open(out, state->txn, state->env->dbis[table], state->env->dbis);
    out->parts = &state->parts;
    return code;
}

/* Verifies the checksum of the cursor's row.  Also checks that the row sorts after `key` if `side`
 * is 1, or before `key` if `side` is -1. */
static enum err check_neighbour(struct state_lmdb *state, enum state_table table,
                                struct table_cursor *row, struct slice key, int side)
{
    struct slice unused;
    enum err err = load_current(state, table, row, &unused);
    if (err != OK)
        return err;
    int order = slice_compare(row->key, key);
    bool is_in_order = side > 0 ? order > 0 : order < 0;
    return is_in_order ? OK : ERR_CORRUPT;
}

/* Confirms that `key` is really absent.  A damaged key in the tree can mislead LMDB's search, which
 * then ends next to the damaged key or in the wrong place.  So this function verifies the rows
 * before and after the place where the search ended.  `searched` is the cursor that has searched,
 * or NULL. */
static enum err check_absent(struct state_lmdb *state, enum state_table table, struct slice key,
                             const struct table_cursor *searched)
{
    struct table_cursor cursor;
    int code = open_cursor(state, table, &cursor);
    if (code != 0)
        return lmdb_err(code);
    if (searched != NULL)
        table_cursor_reuse_check(&cursor, searched);
    code = table_cursor_seek(&cursor, key, false);
    enum err err = code == 0 ? check_neighbour(state, table, &cursor, key, 1) : OK;
    if (code == 0)
        code = table_cursor_move(&cursor, true);
    else if (code == MDB_NOTFOUND)
        code = table_cursor_seek(&cursor, slice_of(NULL, 0), true);
    if (err == OK && code == 0)
        err = check_neighbour(state, table, &cursor, key, -1);
    table_cursor_close(&cursor);
    return err != OK || code == MDB_NOTFOUND ? err : lmdb_err(code);
}

/* Returns true if a get of `key` would wait for the disk.  The prefetcher then loads the page. */
static bool prefetch_if_cold(struct state_lmdb *state, enum state_table table, struct slice key)
{
    uint64_t now_ms = clock_monotonic_us() / 1000;
    if (warm_rows_has(&state->warm_rows, table, key, now_ms))
        return false;
    bool is_cold = prefetch_row(&state->prefetcher, state->env, state->txn, table, key);
    state->base.waited_us += page_waits_note(key.data);
    if (!is_cold)
        warm_rows_add(&state->warm_rows, table, key, now_ms);
    return is_cold;
}

static enum err state_get(struct state_store *store, enum state_table table, struct slice key,
                          struct slice *value)
{
    struct state_lmdb *state = self(store);
    ASSERT(state->reading);
    if (key.size == 0) /* No row has an empty key, and LMDB would reject it as invalid. */
        return ERR_NOT_FOUND;
    page_waits_begin();
    bool checks_pages = store->no_wait && store->exceeds_memory;
    if (checks_pages && prefetch_if_cold(state, table, key))
        return ERR_OVERLOADED;
    /* prefetch_if_cold does not check the pages of keys longer than KEY_FRAGMENT_SIZE. */
    bool is_known_cached = checks_pages && key.size <= KEY_FRAGMENT_SIZE;
    struct readahead *parts_readahead = state->parts.readahead;
    /* For a row in the page cache, readahead would only waste a system call. */
    if (is_known_cached)
        state->parts.readahead = NULL;
    struct slice stored;
    struct blob *copy = NULL;
    int code = table_get(state->txn, state->env->dbis, table, key, &stored, &copy, &state->parts);
    state->parts.readahead = parts_readahead;
    if (copy != NULL)
        keep_copy(state, copy);
    enum err err = code == MDB_NOTFOUND ? check_absent(state, table, key, NULL) : OK;
    if (code != 0)
        return err != OK ? err : lmdb_err(code);
    if (store->exceeds_memory && copy == NULL)
        readahead_row(&state->readahead[table], stored);
    return load(state, table, key, stored, copy, value);
}

static struct state_cursor *state_cursor_open(struct state_store *store, enum state_table table)
{
    struct state_lmdb *state = self(store);
    ASSERT(state->reading);
    struct state_cursor *cursor = memory_new(sizeof *cursor);
    cursor->store = state;
    cursor->table = table;
    page_waits_begin();
    /* Opening an LMDB cursor fails only if memory runs out. */
    int code = open_cursor(state, table, &cursor->at);
    if (code != 0)
        panic(EXIT_STATUS_IO, "cannot read %s: %s", state->path, mdb_strerror(code));
    state->cursors++;
    return cursor;
}

static void state_cursor_close(struct state_cursor *cursor)
{
    if (cursor == NULL)
        return;
    for (int i = 0; i < 2; i++)
        if (cursor->at.copies[i] != NULL)
            keep_copy(cursor->store, blob_ref(cursor->at.copies[i]));
    table_cursor_close(&cursor->at);
    cursor->store->cursors--;
    free(cursor);
}

static enum err finish(struct state_cursor *cursor, int code, struct slice *found_key,
                       struct slice *value)
{
    cursor->positioned = code == 0;
    if (code != 0)
        return lmdb_err(code);
    *found_key = cursor->at.key;
    if (value == NULL && parts_is_id(cursor->at.stored))
        return OK;
    struct slice unused;
    return load_current(cursor->store, cursor->table, &cursor->at, value != NULL ? value : &unused);
}

static enum err state_seek(struct state_cursor *cursor, struct slice key, bool backward,
                           struct slice *found_key, struct slice *value)
{
    int code = table_cursor_seek(&cursor->at, key, backward);
    cursor->scan = (struct leaf_scan){ 0 };
    bool absent = code == MDB_NOTFOUND || (code == 0 && !slice_equal(cursor->at.key, key));
    enum err err =
        absent && key.size > 0 ? check_absent(cursor->store, cursor->table, key, &cursor->at) : OK;
    return finish(cursor, err == OK ? code : MDB_CORRUPTED, found_key, value);
}

static void look_ahead(struct state_cursor *cursor)
{
    const struct state_lmdb *state = cursor->store;
    if (state->base.exceeds_memory && cursor->at.key.size <= KEY_FRAGMENT_SIZE)
        readahead_scan(&cursor->scan, state->env, state->txn, cursor->table, cursor->at.key);
}

static enum err state_move(struct state_cursor *cursor, bool backward, struct slice *found_key,
                           struct slice *value)
{
    if (!cursor->positioned)
        return ERR_NOT_FOUND;
    int code = table_cursor_move(&cursor->at, backward);
    if (code == 0 && !backward)
        look_ahead(cursor);
    return finish(cursor, code, found_key, value);
}

/* Implements state_store_ops.skip: moves the cursor forward by up to *n_rows rows, staying below
 * the key `bound`.  Sets *n_rows to the number of rows skipped.
 *
 * The caller budgets only a little time for each row, so the function stops early in two cases:
 *   - Reading a row had to wait for the disk.
 *   - A key is longer than KEY_FRAGMENT_SIZE.  Such a key takes several LMDB rows. */
static enum err state_skip(struct state_cursor *cursor, struct slice bound, uint64_t *n_rows,
                           struct slice *found_key)
{
    struct state_lmdb *state = cursor->store;
    struct table_cursor *at = &cursor->at;
    struct slice key = at->key, stored = at->stored, unused;
    uint64_t most = key.size > KEY_FRAGMENT_SIZE ? 0 : *n_rows;
    uint64_t waited_us = 0;
    bool has_overshot = false;
    int code = 0;
    ASSERT(cursor->positioned);
    for (*n_rows = 0; *n_rows < most && waited_us == 0; ++*n_rows) {
        code = table_cursor_move(at, false);
        has_overshot = code != 0 || at->key.size > KEY_FRAGMENT_SIZE ||
                       (bound.size > 0 && slice_compare(at->key, bound) >= 0);
        if (has_overshot)
            break;
        bool is_new_page = (uintptr_t)at->key.data / PAGE_BYTES != (uintptr_t)key.data / PAGE_BYTES;
        if (is_new_page) {
            uint64_t skipped = most - *n_rows - 1;
            code = table_cursor_skip_page(at, bound, &skipped);
            if (code != 0)
                break;
            *n_rows += skipped;
            look_ahead(cursor);
        }
        key = at->key;
        stored = at->stored;
        waited_us = page_waits_note(key.data);
    }
    state->base.waited_us += waited_us;
    bool verifies = *n_rows > 0 && !parts_is_id(stored);
    enum err err = verifies ? load(state, cursor->table, key, stored, NULL, &unused) : OK;
    /* The cursor must end on `key`, the last row counted in *n_rows.  The loop above may have
     * overshot: step back if it stopped on the next row, or seek to `key` if it ran off the end of
     * the table. */
    if (err == OK && has_overshot && (code == 0 || code == MDB_NOTFOUND))
        code = code == 0 ? table_cursor_move(at, true) : table_cursor_seek(at, key, false);
    if (code == MDB_NOTFOUND || (code == 0 && !slice_equal(at->key, key)))
        code = MDB_CORRUPTED;
    cursor->positioned = err == OK && code == 0;
    *found_key = key;
    return err != OK ? err : lmdb_err(code);
}

static void state_stats_get(struct state_store *store, struct state_stats *out)
{
    struct state_lmdb *state = self(store);
    out->commits = state->stats.commits;
    out->changes_written = state->stats.items;
    out->commit_us_total = state->stats.commit_us_total;
    out->commit_us_max = state->stats.commit_us_max;
    out->map_bytes = lmdb_map_bytes(state->env->env);
    out->used_bytes = state->stats.used_bytes;
    out->revisions_bytes = atomic_load(&state->revisions_bytes);
    allocation_measure(&state->committer.allocation, state->env->env, out->used_bytes, &out->space);
    /* If a snapshot has just replaced the state, the old file is about to be freed.  So report the
     * free disk space that is expected afterwards, `free_after_close`. */
    if (state->free_after_close > 0) {
        out->space.disk_bytes = MAX(out->space.disk_bytes, state->free_after_close);
        out->space.was_refused = false;
    }
    pinned_pages_measure(&state->pinned, state->env->env, out->used_bytes, &out->space);
    out->space.blocked = state->committer.blocked;
}

/* ---- Opening and closing */

static void state_close(struct state_store *store)
{
    struct state_lmdb *state = self(store);
    /* writer_close returns the remaining jobs in `left`.  They belong to their submitters, so they
     * are not freed here. */
    struct job_list left = STAILQ_HEAD_INITIALIZER(left);
    ASSERT(!state->reading);
    prefetch_close(&state->prefetcher);
    if (state->writer != NULL)
        writer_close(state->writer, &left);
    /* `writing` and `env` differ if a snapshot was installed and the event loop has not switched to
     * it yet. */
    if (state->writing != state->env)
        state_env_unref(state->writing);
    state_env_unref(state->env);
    committer_fini(&state->committer);
    free(state->copies);
    free(state);
}

static const struct state_store_ops ops = {
    .submit = state_submit,
    .drain = state_drain,
    .read_begin = state_read_begin,
    .read_end = state_read_end,
    .release = state_release,
    .get = state_get,
    .cursor_open = state_cursor_open,
    .cursor_close = state_cursor_close,
    .seek = state_seek,
    .move = state_move,
    .skip = state_skip,
    .install = state_install,
    .allocate = state_allocate,
    .stats = state_stats_get,
    .close = state_close,
};

enum err state_lmdb_open(struct data_directory *dir, const struct storage_options *options,
                         struct state_store **out, struct error_text *why)
{
    struct state_lmdb *state = memory_new(sizeof *state);
    state->base.ops = &ops;
    state->prefetcher = (struct prefetcher){ .store = &state->base, .wake = *options };
    state->committer.allocation.is_witness = dir->identity.witness;
    state->map_bytes = options->state_map_bytes;
    state->cluster = dir->identity.cluster;
    snprintf(state->directory, sizeof state->directory, "%s", dir->path);
    snprintf(state->path, sizeof state->path, "%s/" STATE_DIRECTORY, dir->path);
    char empty[ENV_PATH_MAX];
    snprintf(empty, sizeof empty, "%s/" EMPTY_STATE_DIRECTORY, dir->path);
    state->base.damaged = dir->damage.text[0] != '\0';
    state->base.discarded = dir->discarded;
    enum err err = state_env_open(state->base.damaged ? empty : state->path, state->map_bytes,
                                  state->cluster, &state->env, why);
    if (err == OK) {
        state->writing = state->env;
        committer_attach(&state->committer, "state", state->env->env, state->env->used_bytes);
        atomic_store(&state->stats.used_bytes, state->env->used_bytes);
        state->writer = writer_new("state-writer", write_jobs, on_idle, state, options);
        if (state->writer == NULL)
            err = storage_fail(why, ERR_IO, "cannot create the state writer thread");
    }
    if (err != OK) {
        state_close(&state->base);
        return err;
    }
    *out = &state->base;
    return OK;
}

/* ---- Views: read-only stores that read in a transaction which the caller provides */

static enum err view_move(struct state_cursor *cursor, bool backward, struct slice *found_key,
                          struct slice *value)
{
    return is_cancelled() ? ERR_SHUTTING_DOWN : state_move(cursor, backward, found_key, value);
}

static void view_close(struct state_store *store)
{
    if (self(store)->owns_txn) {
        mdb_txn_abort(self(store)->txn);
        state_env_unref(self(store)->env);
    }
    free(self(store)->copies);
    free(store);
}

struct state_store *state_lmdb_view_new(struct state_env *env)
{
    static const struct state_store_ops view_ops = {
        .read_begin = begin_reading,
        .read_end = end_reading,
        .release = state_release,
        .get = state_get,
        .cursor_open = state_cursor_open,
        .cursor_close = state_cursor_close,
        .seek = state_seek,
        .move = view_move,
        .close = view_close,
    };
    struct state_lmdb *state = memory_new(sizeof *state);
    snprintf(state->path, sizeof state->path, "%s", lmdb_path(env->env));
    state->base.ops = &view_ops;
    state->env = env;
    return &state->base;
}

void state_lmdb_view_set(struct state_store *view, MDB_txn *txn)
{
    struct state_lmdb *state = self(view);
    state->txn = txn;
    readahead_adjust(state->env, txn, lmdb_used_bytes(txn, state->env->dbis, STATE_DATABASES));
    view->exceeds_memory = atomic_load(&state->env->exceeds_memory);
}

int state_lmdb_view_open(const char *file, struct state_store **out, uint64_t *used_bytes)
{
    MDB_env *lmdb;
    /* Pass a map size of 1, so that the map is no larger than the file.  LMDB raises a size that is
     * too small to the size of the existing pages. */
    int code = lmdb_try_open(file, MDB_NOSUBDIR | MDB_RDONLY | MDB_NOLOCK, 1, &lmdb);
    if (code != 0)
        return code;
    struct state_env *env = state_env_ref(memory_new(sizeof *env));
    env->env = lmdb;
    struct state_lmdb *view = self(state_lmdb_view_new(env));
    view->owns_txn = true;
    code = mdb_txn_begin(lmdb, NULL, MDB_RDONLY, &view->txn);
    for (unsigned i = 0; code == 0 && i < STATE_DATABASES; i++)
        code = mdb_dbi_open(view->txn, state_table_names[i], 0, &env->dbis[i]);
    if (code != 0) {
        view_close(&view->base);
        return code;
    }
    *used_bytes = lmdb_used_bytes(view->txn, env->dbis, STATE_DATABASES);
    state_lmdb_view_set(&view->base, view->txn);
    *out = &view->base;
    return 0;
}
