/* create.c - creates a data directory atomically: after a crash at any point, the directory is
 * either complete or holds no node.
 *
 * The LMDB environments `state` and `log` are built in the subfolder `creating`, and flushed.  Then
 * they are moved up into the data directory: `state` first, and `log` last.  Moving `log` is the
 * commit point, because a data directory without `log` counts as holding no node.  `creating` is
 * removed at the very end, so its presence shows that a creation was interrupted. */
#include <storage/datadir/create.h>

#include <base/encoding/text.h>
#include <base/os/shortage.h>
#include <base/progress_report.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <storage/crash_point.h>
#include <storage/datadir/data_directory.h>
#include <storage/directory_identity.h>
#include <storage/files.h>
#include <storage/lmdb/bulk_load.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb/lmdb_txn.h>
#include <storage/lmdb/state/long_keys.h>
#include <storage/lmdb/state/state_env.h>
#include <storage/lmdb_internals/reader_table.h>
#include <storage/lmdb_stores.h>
#include <storage/mark_row.h>
#include <storage/meta_rows.h>
#include <storage/meta_table.h>
#include <storage/snapshot/snapshot_file.h>
#include <storage/snapshot/snapshot_swap.h>
#include <storage/snapshot/state_stream.h>
#include <storage/state_store.h>
#include <storage/storage.h>
#include <wire/node_identity.h>
#include <wire/row_stream.h>

#include <errno.h>
#include <lmdb.h>
#include <string.h>

static void put_rows(struct lmdb_txn *txn, MDB_dbi dbi, const struct meta_put *rows, size_t n)
{
    for (size_t i = 0; i < n; i++)
        lmdb_txn_put_meta(txn, dbi, &rows[i]);
}

static void write_log(struct lmdb_txn *txn, const struct creation *creation)
{
    struct meta_put rows[IDENTITY_ROWS + VOTE_ROWS], base[BASE_ROWS];
    meta_of_identity(creation->identity, rows);
    meta_of_vote(creation->info.term, 0, rows + IDENTITY_ROWS);
    meta_of_base(creation->info.index, creation->info.term, base);
    MDB_dbi entries = lmdb_txn_database(txn, "log", MDB_CREATE);
    MDB_dbi meta = lmdb_txn_database(txn, "meta", MDB_CREATE);
    put_rows(txn, meta, rows, IDENTITY_ROWS + VOTE_ROWS);
    if (creation->info.index > 0)
        put_rows(txn, meta, base, BASE_ROWS);
    if (creation->identity->witness) {
        meta_put_text(&rows[0], META_WITNESS, "yes");
        meta_of_mark((struct raft_position){ 0 }, &rows[1]);
        put_rows(txn, meta, rows, 2);
    }
    if (creation->identity->lineage.founded_ms != 0) {
        meta_put_text(&rows[0], META_LINEAGE, "");
        lineage_text(creation->identity->lineage, rows[0].text);
        put_rows(txn, meta, rows, 1);
    }
    if (creation->identity->lineage.purpose != PURPOSE_UNSTATED) {
        meta_put_text(&rows[0], META_PURPOSE,
                      recovery_purpose_name(creation->identity->lineage.purpose));
        put_rows(txn, meta, rows, 1);
    }
    if (creation->adopt != NULL) {
        meta_put_id(&rows[0], META_RESTORED_FROM, creation->info.checksum);
        put_rows(txn, meta, rows, 1);
    }
    if (creation->extend_log != NULL)
        creation->extend_log(creation->arg, txn, entries, meta);
}

/* These rows of the state's `meta` table describe the members of its cluster, so a restore into a
 * new cluster deletes them. */
static const char *const membership_rows[] = { "configuration", "initial_configuration", "removed",
                                               "divergence" };

static void write_state(struct lmdb_txn *txn, const struct creation *creation)
{
    struct meta_put cluster, origin;
    MDB_dbi dbis[STATE_DATABASES];
    state_env_create(txn, creation->identity, dbis);
    meta_of_cluster(creation->identity->cluster, &cluster);
    lmdb_txn_put_meta(txn, dbis[TABLE_META], &cluster);
    meta_of_origin(creation->identity->lineage, &origin);
    if (creation->identity->lineage.founded_ms != 0)
        lmdb_txn_put_meta(txn, dbis[TABLE_META], &origin);
    for (unsigned i = 0; creation->adopt && i < sizeof membership_rows / sizeof *membership_rows;
         i++)
        table_delete(txn, dbis, TABLE_META, slice_text(membership_rows[i]));
}

typedef void fill_fn(struct lmdb_txn *txn, const struct creation *creation);

/* Opens or creates the LMDB environment in `path`, lets `fill` write one transaction, and commits
 * it durably.  LMDB syncs only the data file, so this function also syncs the directory. */
static enum err create_one(const char *path, fill_fn *fill, const struct creation *creation,
                           struct error_text *why)
{
    MDB_env *env;
    struct lmdb_txn txn;
    enum err err = lmdb_env_open(path, 0, true, &env, why);
    if (err != OK)
        return err;
    crash_point("create: environment opened");
    lmdb_txn_begin(&txn, env);
    fill(&txn, creation);
    crash_point("create: before commit");
    int code = lmdb_txn_commit(&txn);
    crash_point("create: after commit");
    lmdb_env_close(env);
    files_sync(&code, path, "data.mdb");
    files_sync(&code, path, ".");
    return code == 0 ? OK : storage_fail_code(why, code, "create", path);
}

struct copy {
    struct bulk_load load;
    uint64_t done_bytes, total_bytes;
};

static enum err copy_row(void *arg, const struct stream_row *row)
{
    struct copy *copy = arg;
    progress_line_show("restoring", copy->done_bytes, copy->total_bytes, PROGRESS_BYTES);
    copy->done_bytes += ROW_HEADER_SIZE + row->key.size + row->value.size;
    bulk_load_state_row(&copy->load, row);
    return bulk_load_commit_if_due(&copy->load);
}

static enum err copy_snapshot(const char *state, const struct creation *creation,
                              struct error_text *why)
{
    const struct snapshot_file *file = creation->snapshot;
    struct copy copy = { .total_bytes = file->info.size };
    bulk_load_open(&copy.load, state, "data.mdb", 0, file->info.space);
    state_env_create(&copy.load.txn, creation->identity, copy.load.dbis);
    enum err err = state_stream_scan(file->store, NULL, copy_row, &copy);
    if (err == OK)
        err = bulk_load_finish(&copy.load, 0);
    int code = copy.load.txn.code != 0 ? copy.load.txn.code : EIO;
    bulk_load_close(&copy.load);
    progress_line_clear();
    if (snapshot_file_has_changed(file))
        return storage_fail(why, ERR_IO, "the backup changed while it was read; try again");
    if (err != OK && code == ENOSPC && shortage_of(code, state) == SHORTAGE_BLOCKS) {
        char size[TEXT_SIZE_MAX];
        text_size(file->info.space, size);
        return storage_fail(why, ERR_NO_SPACE,
                            "cannot write %.300s: %s; the backup says that its data needs %s; "
                            "free some space, or choose another --data-dir",
                            state, strerror(code), size);
    }
    return err == OK ? OK : storage_fail_code(why, code, "write", state);
}

typedef enum err state_fn(void *arg, struct state_store *state);

/* Opens the state that is being built in `path`, and calls `fn` with it. */
static enum err with_state(const char *path, const struct creation *creation, state_fn *fn,
                           void *arg, struct error_text *why)
{
    const struct storage_options options = { .state_map_bytes = creation->adopt->state_map_bytes };
    char creating[ENV_PATH_MAX];
    struct data_directory dir = { .path = creating, .identity = *creation->identity };
    struct state_store *state;
    struct state_stats stats;
    int code = files_join(creating, path, CREATING_DIRECTORY);
    enum err err = code == 0 ? state_lmdb_open(&dir, &options, &state, why)
                             : storage_fail_code(why, code, "create a node in", path);
    if (err != OK)
        return err;
    err = fn(arg, state);
    state->ops->stats(state, &stats);
    state->ops->close(state);
    enum shortage shortage = stats.space.shortage;
    return err == OK ? OK
                     : storage_fail(why, err, "cannot prepare the state in %.300s: %s", path,
                                    shortage != SHORTAGE_BLOCKS ? shortage_cause(shortage)
                                                                : err_text(err));
}

/* Applies later log entries to the state restored from a backup, by calling `adopt->replay`.
 * Records the last applied entry in `creation->info`, because the restored node's Raft log must
 * begin after that entry. */
static enum err replay(void *arg, struct state_store *state)
{
    struct creation *creation = arg;
    struct raft_position last = { 0 };
    enum err err = creation->adopt->replay(creation->adopt->arg, state, &last);
    creation->info.index = last.index;
    creation->info.term = last.term;
    return err;
}

/* Creates the folder `path`/`name`, and writes its full path to `out`.  `name` is a subfolder of
 * CREATING_DIRECTORY, such as "creating/log".  That parent is created first if it is missing. */
static enum err make_folder(const char *path, const char *name, char *out, struct error_text *why)
{
    int code = 0;
    if (!files_exist(path, CREATING_DIRECTORY))
        files_make_directory(&code, path, CREATING_DIRECTORY);
    files_make_directory(&code, path, name);
    if (code == 0)
        code = files_join(out, path, name);
    return code == 0 ? OK : storage_fail_code(why, code, "create a node in", path);
}

static enum err build(const char *path, struct creation creation, struct error_text *why)
{
    const struct adoption *adopt = creation.adopt;
    char log[ENV_PATH_MAX], state[ENV_PATH_MAX];
    enum err err = make_folder(path, CREATING_DIRECTORY "/log", log, why);
    if (err == OK)
        err = make_folder(path, CREATING_DIRECTORY "/state", state, why);
    if (err == OK && creation.snapshot != NULL)
        err = copy_snapshot(state, &creation, why);
    /* When restoring a backup, `adopt->replay` applies backed-up log entries to the copied state.
     * The replay must precede write_log and write_state: the new log begins after the last replayed
     * entry, and the cluster's id is computed from the replayed state. */
    if (err == OK && adopt != NULL && adopt->replay != NULL)
        err = with_state(path, &creation, replay, &creation, why);
    if (err == OK)
        err = create_one(log, write_log, &creation, why);
    if (err == OK)
        err = create_one(state, write_state, &creation, why);
    if (err == OK && adopt != NULL && adopt->edit != NULL)
        err = with_state(path, &creation, adopt->edit, adopt->arg, why);
    return err;
}

enum err data_directory_scratch_copy(const char *path, const struct snapshot_file *file,
                                     enum err (*fn)(void *arg, struct state_store *state),
                                     void *arg, struct error_text *why)
{
    const struct identity identity = { 0 };
    const struct adoption adopt = { 0 };
    const struct creation creation = { &identity, file, file->info, .adopt = &adopt };
    char state[ENV_PATH_MAX];
    enum err err = make_folder(path, CREATING_DIRECTORY "/state", state, why);
    if (err == OK)
        err = copy_snapshot(state, &creation, why);
    return err == OK ? with_state(path, &creation, fn, arg, why) : err;
}

static void remove_creating(int *code, const char *path)
{
    files_remove_environment(code, path, CREATING_DIRECTORY "/log");
    files_remove_environment(code, path, CREATING_DIRECTORY "/state");
    files_remove_directory(code, path, CREATING_DIRECTORY);
}

enum err create_environments(const char *path, const struct creation *creation,
                             struct error_text *why)
{
    enum err err = build(path, *creation, why);
    int code = 0;
    if (err != OK) {
        /* If this cleanup fails too, the next start removes the folder. */
        remove_creating(&code, path);
        return err;
    }
    files_sync(&code, path, CREATING_DIRECTORY);
    /* Make the folder `creating` durable before moving `state` and `log` out of it. */
    files_sync(&code, path, ".");
    files_move(&code, path, CREATING_DIRECTORY "/state", "state");
    files_sync(&code, path, ".");
    files_move(&code, path, CREATING_DIRECTORY "/log", "log");
    files_sync(&code, path, ".");
    files_remove_directory(&code, path, CREATING_DIRECTORY);
    files_sync(&code, path, ".");
    return code == 0 ? OK : storage_fail_code(why, code, "create a node in", path);
}

/* Creates an LMDB environment in the subfolder `name`.  First removes any environment that an
 * interrupted attempt has left there. */
static enum err create_anew(const char *path, const char *name, fill_fn *fill,
                            const struct creation *creation, struct error_text *why)
{
    char full[ENV_PATH_MAX];
    int code = files_join(full, path, name);
    files_remove_environment(&code, path, name);
    files_make_directory(&code, path, name);
    return code == 0 ? create_one(full, fill, creation, why)
                     : storage_fail_code(why, code, "create", full);
}

enum err create_log(const char *path, const char *name, const struct creation *creation,
                    struct error_text *why)
{
    return create_anew(path, name, write_log, creation, why);
}

enum err create_empty_state(const char *path, const struct identity *identity,
                            struct error_text *why)
{
    const struct creation creation = { .identity = identity };
    return create_anew(path, EMPTY_STATE_DIRECTORY, write_state, &creation, why);
}

/* ---- Cleaning up */

enum err create_clean_up(const char *path, bool committed, struct error_text *why)
{
    int code = 0;
    if (!committed)
        files_remove_environment(&code, path, "state");
    remove_creating(&code, path);
    if (code == ENOTEMPTY || code == EEXIST)
        return storage_fail(why, ERR_FOREIGN,
                            "the folder " CREATING_DIRECTORY " in %.300s holds files that are not "
                            "Holdfast's; move them away, or choose another --data-dir",
                            path);
    return code == 0 ? OK
                     : storage_fail_code(why, code, "clean up an interrupted creation in", path);
}

enum err remove_created_environments(const char *path, struct error_text *why)
{
    int code = 0;
    files_make_directory(&code, path, CREATING_DIRECTORY);
    files_sync(&code, path, ".");
    files_move(&code, path, "log", CREATING_DIRECTORY "/log");
    files_sync(&code, path, ".");
    return code == 0 ? create_clean_up(path, false, why)
                     : storage_fail_code(why, code, "clear the data directory", path);
}
