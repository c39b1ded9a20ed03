/* state_memory.c - the state store on a simulated disk.  It behaves like state_lmdb.c, but has no
 * thread.  Unlike LMDB, it changes its tables in place, so writes wait while a read transaction is
 * open. */
#include <base/blob.h>
#include <base/err.h>
#include <base/job_queue.h>
#include <base/panic.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <storage/memory/memory_disk.h>
#include <storage/memory_stores.h>
#include <storage/meta_table.h>
#include <storage/state_store.h>
#include <storage/storage.h>
#include <storage/value_checksum.h>
#include <wire/row_stream.h>

#include <stdlib.h>
#include <string.h>

/* The store's default size is 2^36 bytes (64 GiB), the same as the default map size of the LMDB
 * store. */
enum { DEFAULT_BYTES_LOG2 = 36 };

struct state_memory {
    struct state_store base;
    struct memory_disk *disk;
    struct storage_options options;
    struct job_list unwritten, done;
    size_t n_unwritten;
    unsigned cursors; /* The number of open cursors, which must be 0 when the read ends. */
    bool reading;

    /* True from the call of `install` until `drain` reports that the snapshot is installed. */
    bool installing;
    /* True once the snapshot's tables are on the simulated disk.  The previous tables are kept in
     * `old`, and reads use them until the next `drain`. */
    bool installed;
    state_installed_fn *install_done;
    void *install_arg;
    struct memory_table old[STATE_TABLES];
    struct state_stats stats;
};

struct state_cursor {
    struct state_memory *store;
    enum state_table table;
    struct memory_row *at; /* The current row, or NULL if the cursor is not on a row. */
};

static struct state_memory *self(struct state_store *store)
{
    return (struct state_memory *)store;
}

static void write_job(struct state_memory *state, struct state_job *job)
{
    for (size_t i = 0; i < job->n; i++) {
        const struct state_change *change = &job->changes[i];
        if (change->value.data == NULL)
            memory_table_delete(state->disk, change->table, change->key);
        else
            memory_table_set(state->disk, change->table, change->key, change->value);
    }
    state->stats.changes_written += job->n;
    state->stats.commits++;
}

static struct memory_table *table_of(struct state_memory *state, enum state_table table)
{
    return state->installed ? &state->old[table] : &state->disk->tables[table];
}

static bool install_pending(const struct state_memory *state)
{
    return state->installing && !state->installed;
}

static enum err install_row(void *disk, const struct stream_row *row)
{
    memory_table_set(disk, row->table, row->key, row->value);
    return OK;
}

static void replace_tables(struct memory_disk *disk, struct memory_table old[STATE_TABLES])
{
    memcpy(old, disk->tables, sizeof disk->tables);
    memset(disk->tables, 0, sizeof disk->tables);
    disk->damaged = false;
    disk->state_bytes = 0;
    enum err err = memory_read_incoming(disk, NULL, install_row);
    ASSERT(disk->incoming.verified && err == OK);
    memory_adopt_state(disk);
    memory_incoming_drop(disk);
}

static raft_index applied_index(struct memory_disk *disk)
{
    struct slice key = slice_text("applied_index");
    const struct memory_row *row = memory_table_seek(&disk->tables[TABLE_META], key);
    raft_index index = 0;
    if (row != NULL && slice_equal(row->key, key))
        slice_number(slice_of(row->stored, row->stored_size - META_CHECKSUM_SIZE), &index);
    return index;
}

/* Finishes installing a snapshot if the row `install` in the log's `meta` table says that an
 * installation is pending.  Called when the state store is opened. */
static void finish_install(struct memory_disk *disk)
{
    const struct meta_put *row = memory_meta_get(disk, "install");
    raft_index index = row != NULL ? strtoull(row->text, NULL, 10) : 0;
    if (index > applied_index(disk)) {
        struct memory_table old[STATE_TABLES];
        ASSERT(disk->incoming.info.index == index);
        replace_tables(disk, old);
        memory_tables_free(old);
    }
    /* No entry may be missing between the state's applied index and the start of the log.  A
     * simulated disk loses no files, so a gap would be a bug. */
    ASSERT(disk->log.base <= applied_index(disk));
}

static void install(struct state_memory *state)
{
    replace_tables(state->disk, state->old);
    state->installed = true;
}

bool state_memory_write_one(struct state_memory *state)
{
    /* Writes wait while a read transaction is open, so that the reader sees a consistent state. */
    struct job_link *link = state->reading ? NULL : job_list_pop(&state->unwritten);
    if (link != NULL) {
        state->n_unwritten--;
        write_job(state, (struct state_job *)link);
        STAILQ_INSERT_TAIL(&state->done, link, next);
    } else if (!state->reading && install_pending(state)) {
        install(state);
    } else {
        return false;
    }
    if (state->options.wake != NULL)
        state->options.wake(state->options.wake_arg);
    return true;
}

size_t state_memory_unwritten(const struct state_memory *state)
{
    return state->n_unwritten + (install_pending(state) ? 1 : 0);
}

void state_memory_crash(struct state_memory *state, size_t kept)
{
    struct job_link *link = STAILQ_FIRST(&state->unwritten);
    for (; link != NULL && kept > 0; kept--, link = STAILQ_NEXT(link, next))
        write_job(state, (struct state_job *)link);
    if (kept > 0 && install_pending(state))
        install(state);
    if (state->installed)
        memory_tables_free(state->old);
    free(state);
}

static void write_unless_held(struct state_memory *state)
{
    while (!state->disk->held && state_memory_write_one(state))
        ;
}

static void state_submit(struct state_store *store, struct state_job *job)
{
    struct state_memory *state = self(store);
    ASSERT(!state->installing);
    value_check_job(job);
    STAILQ_INSERT_TAIL(&state->unwritten, &job->link, next);
    state->n_unwritten++;
    write_unless_held(state);
}

static void state_install(struct state_store *store, state_installed_fn *done, void *arg)
{
    struct state_memory *state = self(store);
    ASSERT(!state->installing);
    state->installing = true;
    state->install_done = done;
    state->install_arg = arg;
    write_unless_held(state);
}

static void state_drain(struct state_store *store, state_done_fn *done, void *arg)
{
    struct state_memory *state = self(store);
    struct job_list ready = STAILQ_HEAD_INITIALIZER(ready);
    bool installed = state->installed;
    STAILQ_CONCAT(&ready, &state->done);
    struct job_link *link;
    while ((link = job_list_pop(&ready)) != NULL)
        done(arg, (struct state_job *)link);
    if (!installed)
        return;
    ASSERT(!state->reading);
    memory_tables_free(state->old);
    state->installed = state->installing = false;
    state->install_done(state->install_arg);
}

static enum err state_read_begin(struct state_store *store)
{
    struct state_memory *state = self(store);
    ASSERT(!state->reading);
    state->reading = true;
    return OK;
}

static void state_read_end(struct state_store *store)
{
    struct state_memory *state = self(store);
    ASSERT(state->reading && state->cursors == 0);
    state->reading = false;
    write_unless_held(state);
}

static enum err load(enum state_table table, const struct memory_row *row, struct slice *value)
{
    return value_load(table, row->key, slice_of(row->stored, row->stored_size), value);
}

static enum err state_get(struct state_store *store, enum state_table table, struct slice key,
                          struct slice *value)
{
    struct state_memory *state = self(store);
    ASSERT(state->reading);
    struct memory_row *row = memory_table_seek(table_of(state, table), key);
    if (row == NULL || !slice_equal(row->key, key))
        return ERR_NOT_FOUND;
    return load(table, row, value);
}

static struct state_cursor *state_cursor_open(struct state_store *store, enum state_table table)
{
    struct state_memory *state = self(store);
    ASSERT(state->reading);
    struct state_cursor *cursor = memory_new(sizeof *cursor);
    cursor->store = state;
    cursor->table = table;
    state->cursors++;
    return cursor;
}

static void state_cursor_close(struct state_cursor *cursor)
{
    if (cursor == NULL)
        return;
    cursor->store->cursors--;
    free(cursor);
}

static enum err deliver(struct state_cursor *cursor, struct memory_row *row,
                        struct slice *found_key, struct slice *value)
{
    cursor->at = row;
    if (row == NULL)
        return ERR_NOT_FOUND;
    *found_key = row->key;
    if (value == NULL)
        return OK;
    return load(cursor->table, row, value);
}

static enum err state_seek(struct state_cursor *cursor, struct slice key, bool backward,
                           struct slice *found_key, struct slice *value)
{
    struct memory_table *table = table_of(cursor->store, cursor->table);
    struct memory_row *row = memory_table_seek(table, key);
    if (backward && (row == NULL || key.size == 0))
        row = memory_table_last(table);
    else if (backward && !slice_equal(row->key, key))
        row = memory_table_prev(row);
    return deliver(cursor, row, found_key, value);
}

static enum err state_move(struct state_cursor *cursor, bool backward, struct slice *found_key,
                           struct slice *value)
{
    if (cursor->at == NULL)
        return ERR_NOT_FOUND;
    return deliver(cursor, backward ? memory_table_prev(cursor->at) : memory_table_next(cursor->at),
                   found_key, value);
}

static void state_allocate(struct state_store *store, uint64_t bytes)
{
    struct state_memory *state = self(store);
    memory_allocate(state->disk, &state->disk->state_file, bytes, &state->options);
}

static void state_stats_get(struct state_store *store, struct state_stats *out)
{
    struct state_memory *state = self(store);
    *out = state->stats;
    out->map_bytes = state->options.state_map_bytes > 0 ? state->options.state_map_bytes
                                                        : (uint64_t)1 << DEFAULT_BYTES_LOG2;
    out->used_bytes = state->disk->state_bytes;
    out->revisions_bytes = 0;
    out->space = memory_space(state->disk, &state->disk->state_file, out->map_bytes);
}

static void state_close(struct state_store *store)
{
    ASSERT(!self(store)->reading);
    self(store)->disk->state_store = NULL;
    /* Close the store by simulating a crash that loses nothing: SIZE_MAX lets all queued jobs be
     * written first. */
    state_memory_crash(self(store), SIZE_MAX);
}

static const struct state_store_ops ops = {
    .submit = state_submit,
    .drain = state_drain,
    .read_begin = state_read_begin,
    .read_end = state_read_end,
    .get = state_get,
    .cursor_open = state_cursor_open,
    .cursor_close = state_cursor_close,
    .seek = state_seek,
    .move = state_move,
    .install = state_install,
    .allocate = state_allocate,
    .stats = state_stats_get,
    .close = state_close,
};

struct state_store *state_memory_view(struct memory_disk *disk)
{
    struct state_memory *state = memory_new(sizeof *state);
    state->base.ops = &ops;
    state->disk = disk;
    return &state->base;
}

struct state_store *state_memory_open(struct memory_disk *disk,
                                      const struct storage_options *options)
{
    ASSERT(disk->state_store == NULL);
    if (!disk->damaged)
        finish_install(disk);
    struct state_memory *state = self(state_memory_view(disk));
    state->base.damaged = disk->damaged;
    if (options != NULL)
        state->options = *options;
    STAILQ_INIT(&state->unwritten);
    STAILQ_INIT(&state->done);
    disk->state_store = state;
    return &state->base;
}
