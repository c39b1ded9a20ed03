/* readonly.c - opens a node's log store or state store read-only, for `holdfast inspect` and
 * `doctor`.  It reads through LMDB, but expects damage.  A scan checks that keys ascend.  If a row
 * has a bad checksum, the scan reports the row to its caller and continues. */
#include <base/blob.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <storage/format_version.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb/log/log_row.h>
#include <storage/lmdb/log/log_slots.h>
#include <storage/lmdb/meta_read.h>
#include <storage/lmdb/state/long_keys.h>
#include <storage/lmdb/state/state_env.h>
#include <storage/lmdb/state/state_lmdb.h>
#include <storage/lmdb_internals/page_access.h>
#include <storage/lmdb_internals/page_check.h>
#include <storage/lmdb_internals/parts.h>
#include <storage/lmdb_internals/reader_table.h>
#include <storage/lmdb_version_check.h>
#include <storage/meta_table.h>
#include <storage/readonly.h>
#include <storage/snapshot/verify.h>
#include <storage/snapshot/verify_private.h>
#include <storage/state_store.h>
#include <storage/value_checksum.h>
#include <wire/formats.h>
#include <wire/log_record.h>

#include <errno.h>
#include <lmdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

struct readonly {
    enum readonly_env which;
    char path[ENV_PATH_MAX];
    MDB_env *env;
    MDB_txn *txn; /* This is NULL except between readonly_begin and readonly_end. */
    /* The number of databases that each read transaction opens.  It is 1, for `meta` alone, until
     * the file's format has been checked. */
    size_t n;
    MDB_dbi dbis[STATE_DATABASES];
    struct state_env view_env;
    /* The store that readonly_store returns.  It is NULL until the first call. */
    struct state_store *view;
    /* What the log's slots add to the current read transaction, or NULL if they are not read yet.
     * `hidden_err` is the result of reading them. */
    struct hidden_commits *hidden;
    enum err hidden_err;
};

/* The memory map covers the file plus this many bytes, in case a running node extends the file.  We
 * do not use the node's own map size, because it might not fit into this process's address
 * space. */
enum { GROWTH_BYTES = 64 * 1024 * 1024 };

/* The databases in the log's file, in the same order as the array `entries` in struct
 * readonly_stats. */
static const char *const log_databases[] = { "meta", "log" };

/* ---- Opening and closing */

static enum err open_env(struct readonly *readonly, struct error_text *why)
{
    char file[ENV_PATH_MAX + 16];
    struct stat found;
    snprintf(file, sizeof file, "%s/data.mdb", readonly->path);
    if (stat(file, &found) != 0 && (errno == ENOENT || errno == ENOTDIR))
        return storage_fail(why, ERR_NOT_FOUND, "there is no %.300s", file);
    if (stat(file, &found) == 0 && found.st_size == 0)
        return storage_fail(why, ERR_CORRUPT, "%.300s is empty", file);
    int code = lmdb_try_open(readonly->path, MDB_RDONLY, (uint64_t)found.st_size + GROWTH_BYTES,
                             &readonly->env);
    return code == 0 ? OK : storage_fail_code(why, code, "read", readonly->path);
}

static const char *known_format(const struct readonly *readonly)
{
    return readonly->which == READONLY_LOG ? LOG_FORMAT : STATE_FORMAT;
}

enum err readonly_verify_meta(struct readonly *readonly, struct error_text *why)
{
    return meta_verify(readonly->txn, readonly->dbis[TABLE_META], known_format(readonly), why);
}

/* Refuses a file that belongs to another program or has another format. */
static enum err check_format(struct readonly *readonly, struct error_text *why)
{
    char format[META_TEXT_MAX], version[META_TEXT_MAX];
    readonly->n = 1;
    enum err err = readonly_begin(readonly);
    if (err == ERR_NOT_FOUND)
        return storage_fail(why, ERR_FOREIGN, "%.300s is an LMDB environment, but not Holdfast's",
                            readonly->path);
    if (err != OK)
        return storage_fail(why, err, "cannot read %.300s: %s", readonly->path, err_text(err));
    if (!readonly_row(readonly, META_CLUSTER_VERSION, version, sizeof version))
        version[0] = '\0';
    /* If the `meta` table is damaged, the file's format is unknown.  Accept the file anyway, so
     * that the tools can still show what is in it. */
    if (readonly_verify_meta(readonly, why) != OK)
        why->text[0] = '\0';
    else if (!readonly_row(readonly, "format", format, sizeof format))
        err = storage_fail(why, ERR_FOREIGN, "%.300s is an LMDB environment, but not Holdfast's",
                           readonly->path);
    else
        err = format_check(readonly->path, known_format(readonly), format, version, why);
    readonly_end(readonly);
    readonly->n = readonly->which == READONLY_LOG ? 2 : STATE_DATABASES;
    return err;
}

enum err readonly_open(const char *path, enum readonly_env which, struct readonly **out,
                       struct error_text *why)
{
    *out = NULL;
    enum err err = lmdb_version_check_directory(path, why);
    if (err != OK)
        return err;
    struct readonly *readonly = memory_new(sizeof *readonly);
    readonly->which = which;
    int size = snprintf(readonly->path, sizeof readonly->path, "%s/%s", path,
                        which == READONLY_LOG ? "log" : "state");
    err = size < (int)sizeof readonly->path ? open_env(readonly, why)
                                            : storage_fail_code(why, ENAMETOOLONG, "read", path);
    if (err == OK)
        err = check_format(readonly, why);
    if (err != OK) {
        readonly_close(readonly);
        return err;
    }
    *out = readonly;
    return OK;
}

void readonly_close(struct readonly *readonly)
{
    if (readonly == NULL)
        return;
    readonly_end(readonly);
    if (readonly->view != NULL)
        readonly->view->ops->close(readonly->view);
    if (readonly->env != NULL)
        lmdb_env_close(readonly->env);
    free(readonly);
}

/* ---- Read transactions */

enum err readonly_begin(struct readonly *readonly)
{
    const char *const *names = readonly->which == READONLY_LOG ? log_databases : state_table_names;
    int code = mdb_txn_begin(readonly->env, NULL, MDB_RDONLY, &readonly->txn);
    while (code == MDB_MAP_RESIZED) { /* A running node has grown the file beyond our map. */
        code = mdb_env_set_mapsize(readonly->env, lmdb_map_bytes(readonly->env) + GROWTH_BYTES);
        if (code == 0)
            code = mdb_txn_begin(readonly->env, NULL, MDB_RDONLY, &readonly->txn);
    }
    if (code != 0) {
        readonly->txn = NULL;
        return lmdb_err(code);
    }
    for (size_t i = 0; code == 0 && i < readonly->n; i++)
        code = mdb_dbi_open(readonly->txn, names[i], 0, &readonly->dbis[i]);
    if (code != 0)
        readonly_end(readonly);
    return lmdb_err(code);
}

void readonly_end(struct readonly *readonly)
{
    if (readonly->txn != NULL)
        mdb_txn_abort(readonly->txn);
    readonly->txn = NULL;
    free(readonly->hidden);
    readonly->hidden = NULL;
}

enum { LOG_DATABASE = 1 };

/* visit_all calls a visit_fn for each row from the key `first` on, until the visit_fn returns
 * false.  An empty `first` means the beginning of the database. */
typedef bool visit_fn(void *arg, MDB_val key, MDB_val value);

static enum err visit_all(struct readonly *readonly, MDB_dbi dbi, struct slice first,
                          visit_fn *visit, void *arg)
{
    struct table_cursor cursor;
    MDB_val before = { 0, NULL };
    int code = table_cursor_open(&cursor, readonly->txn, dbi, readonly->dbis);
    if (code != 0)
        return lmdb_err(code);
    code = table_cursor_seek(&cursor, first, false);
    while (code == 0) {
        if (parts_is_id(cursor.stored))
            table_cursor_join(&cursor);
        MDB_val key = val_of(cursor.key), value = val_of(cursor.stored);
        /* A damaged page can point anywhere, and even form a cycle.  So stop if the keys do not
         * ascend. */
        if (slice_compare(cursor.key, slice_of_val(before)) <= 0) {
            code = MDB_CORRUPTED;
            break;
        }
        before = key;
        if (!visit(arg, key, value))
            break;
        code = table_cursor_move(&cursor, false);
    }
    table_cursor_close(&cursor);
    return code == MDB_NOTFOUND ? OK : lmdb_err(code);
}

/* ---- Reading the `meta` table */

/* Returns the text of a `meta` row without its checksum.  A damaged row is returned as it is
 * stored, and only readonly_verify_meta reports the damage. */
static struct slice text_of(MDB_val key, MDB_val value)
{
    struct slice stored = slice_of_val(value), text;
    return value_load(TABLE_META, slice_of_val(key), stored, &text) == OK ? text : stored;
}

struct rows_visit {
    readonly_row_fn *fn;
    void *arg;
};

static bool visit_row(void *arg, MDB_val key, MDB_val value)
{
    struct rows_visit *visit = arg;
    return visit->fn(visit->arg, slice_of_val(key), text_of(key, value));
}

enum err readonly_rows(struct readonly *readonly, readonly_row_fn *fn, void *arg)
{
    struct rows_visit visit = { fn, arg };
    return visit_all(readonly, readonly->dbis[TABLE_META], slice_of(NULL, 0), visit_row, &visit);
}

bool readonly_row(struct readonly *readonly, const char *key, char *out, size_t size)
{
    MDB_val k = val_of(slice_text(key)), v;
    if (mdb_get(readonly->txn, readonly->dbis[TABLE_META], &k, &v) != 0)
        return false;
    struct slice text = text_of(k, v);
    if (text.size >= size)
        return false;
    *(char *)slice_copy(out, text) = '\0';
    return true;
}

bool readonly_number(struct readonly *readonly, const char *key, uint64_t *out)
{
    char text[META_TEXT_MAX];
    return readonly_row(readonly, key, text, sizeof text) &&
           text_read_number(slice_text(text), out);
}

/* ---- Reading the log's entries */

/* Returns the index of the last entry in the log's rows, even if earlier rows are damaged. */
static raft_index last_in_rows(struct readonly *readonly)
{
    MDB_cursor *cursor;
    MDB_val key;
    raft_index last = 0;
    readonly_number(readonly, "base_index", &last);
    if (mdb_cursor_open(readonly->txn, readonly->dbis[LOG_DATABASE], &cursor) != 0)
        return last;
    if (mdb_cursor_get(cursor, &key, NULL, MDB_LAST) == 0)
        last = log_key_index(slice_of_val(key));
    mdb_cursor_close(cursor);
    return last;
}

/* Sets readonly->hidden to the commits that the next start of the node would take from the slots.
 */
static enum err read_slots(struct readonly *readonly)
{
    struct log_slots slots;
    MDB_envinfo info;
    if (readonly->hidden != NULL)
        return readonly->hidden_err;
    readonly->hidden = memory_new(sizeof *readonly->hidden);
    enum err err = log_slots_find(readonly->txn, readonly->dbis[TABLE_META], &slots);
    if (err == OK)
        err = log_slots_read(&slots, readonly->env, last_in_rows(readonly), readonly->hidden);
    /* If a running node has committed meanwhile, its slots may be far ahead, and hide nothing. */
    mdb_env_info(readonly->env, &info);
    if (info.me_last_txnid != mdb_txn_id(readonly->txn)) {
        readonly->hidden->n = 0;
        err = OK;
    }
    return readonly->hidden_err = err;
}

bool readonly_has_unusable_slots(const struct readonly *readonly)
{
    return readonly->hidden_err == ERR_CORRUPT;
}

struct entries_visit {
    raft_index first;
    readonly_entry_fn *fn;
    void *arg;
    struct log_joiner joiner;
    bool is_stopped; /* True once `fn` has returned false. */
};

static bool visit_entry(struct entries_visit *visit, const struct readonly_entry *entry)
{
    visit->is_stopped = !visit->fn(visit->arg, entry);
    return !visit->is_stopped;
}

static bool visit_records(struct entries_visit *visit, struct log_row row)
{
    while (row.first <= row.last && !visit->is_stopped) {
        struct readonly_entry entry = { .index = row.first };
        entry.bytes = log_row_take(&row);
        if (entry.index < visit->first)
            continue;
        entry.err = record_decode(entry.index, entry.bytes, &entry.record);
        visit_entry(visit, &entry);
    }
    return !visit->is_stopped;
}

static bool visit_entries(void *arg, MDB_val key, MDB_val value)
{
    struct entries_visit *visit = arg;
    raft_index last = log_key_index(slice_of_val(key));
    struct readonly_entry entry = { last, slice_of_val(value), ERR_CORRUPT, { 0 } };
    struct log_row row;
    /* `last` is the index of the last log entry in this row.  Skip the row if it ends before the
     * first entry that is wanted. */
    if (last != 0 && last < visit->first)
        return true;
    if (visit->joiner.missing == 0)
        log_joiner_clear(&visit->joiner);
    enum err err = log_joiner_add(&visit->joiner, slice_of_val(key), slice_of_val(value), &row);
    if (err == ERR_NOT_FOUND)
        return true;
    if (err != OK) {
        /* A batch of log entries is damaged, and it may span several LMDB values.  Advance
         * `visit->first` past the batch, so that its other values are skipped and the damage is
         * reported only once. */
        visit->first = last + 1;
        return visit_entry(visit, &entry);
    }
    return visit_records(visit, row);
}

enum err readonly_entries(struct readonly *readonly, raft_index first, readonly_entry_fn *fn,
                          void *arg)
{
    struct entries_visit visit = { .first = first, .fn = fn, .arg = arg };
    unsigned char key[LOG_KEY_SIZE];
    enum err err = visit_all(readonly, readonly->dbis[LOG_DATABASE], log_key(first, 0, key),
                             visit_entries, &visit);
    if (err == OK && visit.joiner.missing > 0)
        err = ERR_CORRUPT;
    log_joiner_clear(&visit.joiner);
    if (err != OK || visit.is_stopped)
        return err;
    err = read_slots(readonly);
    for (unsigned i = 0; i < readonly->hidden->n; i++)
        visit_records(&visit, readonly->hidden->rows[i]);
    return visit.is_stopped ? OK : err;
}

enum err readonly_bounds(struct readonly *readonly, raft_index *first, raft_index *last)
{
    MDB_cursor *cursor;
    *first = *last = 0;
    int code = mdb_cursor_open(readonly->txn, readonly->dbis[LOG_DATABASE], &cursor);
    if (code != 0)
        return lmdb_err(code);
    code = log_rows_bounds(cursor, first, last, &(uint32_t){ 0 });
    mdb_cursor_close(cursor);
    if (code != 0 && code != MDB_NOTFOUND)
        return lmdb_err(code);
    enum err err = read_slots(readonly);
    const struct hidden_commits *hidden = readonly->hidden;
    if (hidden->n > 0) {
        *first = *first != 0 ? *first : hidden->rows[0].first;
        *last = hidden->rows[hidden->n - 1].last;
    }
    return err;
}

/* ---- Reading the state's tables */

struct items_visit {
    enum state_table table;
    struct slice skip; /* The scan leaves out this key.  It is empty if no key is left out. */
    readonly_item_fn *fn;
    void *arg;
};

static bool visit_item(void *arg, MDB_val key, MDB_val value)
{
    struct items_visit *visit = arg;
    struct readonly_item item = { .table = visit->table, .key = slice_of_val(key) };
    if (visit->skip.size > 0 && slice_equal(item.key, visit->skip))
        return true;
    item.err = value_load(item.table, item.key, slice_of_val(value), &item.content);
    if (item.err != OK)
        item.content = slice_of_val(value);
    return visit->fn(visit->arg, &item);
}

enum err readonly_items(struct readonly *readonly, enum state_table table, struct slice first,
                        bool exclusive, readonly_item_fn *fn, void *arg)
{
    struct items_visit visit = { table, exclusive ? first : slice_of(NULL, 0), fn, arg };
    return visit_all(readonly, readonly->dbis[table], first, visit_item, &visit);
}

struct state_store *readonly_store(struct readonly *readonly, uint64_t *transaction)
{
    readonly->view_env.env = readonly->env;
    memcpy(readonly->view_env.dbis, readonly->dbis, sizeof readonly->dbis);
    if (readonly->view == NULL)
        readonly->view = state_lmdb_view_new(&readonly->view_env);
    state_lmdb_view_set(readonly->view, readonly->txn);
    *transaction = mdb_txn_id(readonly->txn);
    return readonly->view;
}

enum err readonly_check_pages(struct readonly *readonly)
{
    enum err err = readonly_begin(readonly);
    if (err == OK)
        err = pages_check(lmdb_fd(readonly->env), &(struct page_visitor){ 0 });
    readonly_end(readonly);
    return err;
}

enum err readonly_verify(struct readonly *readonly, struct verifier *verifier)
{
    /* The open read transaction keeps a running node from reusing the pages while they are
     * verified. */
    enum err err = readonly_begin(readonly);
    if (err == OK)
        err = verify_pages(verifier, lmdb_fd(readonly->env));
    else
        error_text_set(&verifier->fault, "cannot be read: %s", err_text(err));
    if (err == OK)
        err = verifier_load(verifier, readonly_store(readonly, &(uint64_t){ 0 }));
    readonly_end(readonly);
    return err;
}

/* ---- Statistics */

enum err readonly_stats(struct readonly *readonly, struct readonly_stats *out)
{
    MDB_envinfo info;
    MDB_stat stat;
    struct stat file;
    struct log_slots slots;
    int fd = lmdb_fd(readonly->env), code = 0;
    *out = (struct readonly_stats){ 0 };
    if (fstat(fd, &file) != 0)
        return lmdb_err(errno);
    mdb_env_info(readonly->env, &info);
    out->map_bytes = pages_map_bytes(fd);
    out->transaction = info.me_last_txnid;
    out->page_bytes = lmdb_page_bytes(readonly->env);
    out->file_bytes = (uint64_t)file.st_size;
    out->used_bytes = lmdb_used_bytes(readonly->txn, readonly->dbis, readonly->n);
    if (readonly->which == READONLY_LOG &&
        log_slots_find(readonly->txn, readonly->dbis[TABLE_META], &slots) == OK && slots.dbi != 0)
        out->used_bytes += LOG_SLOTS_FILE_BYTES + out->page_bytes; /* One page has their key. */
    for (size_t i = 0; code == 0 && i < readonly->n && i < STATE_TABLES; i++) {
        code = mdb_stat(readonly->txn, readonly->dbis[i], &stat);
        out->entries[i] = stat.ms_entries;
    }
    return lmdb_err(code);
}

struct readers_visit {
    MDB_env *env;
    readonly_reader_fn *fn;
    void *arg;
};

static void visit_reader(void *arg, const struct reader_slot *slot)
{
    struct readers_visit *visit = arg;
    if (slot->id == reader_own_id())
        return;
    struct readonly_reader reader = { .id = slot->id,
                                      .reads = slot->is_reading,
                                      .transaction = slot->transaction };
    reader.alive = reader_find_process(visit->env, reader.id, &reader.pid);
    visit->fn(visit->arg, &reader);
}

void readonly_readers(struct readonly *readonly, readonly_reader_fn *fn, void *arg)
{
    struct readers_visit visit = { readonly->env, fn, arg };
    reader_table_visit(readonly->env, visit_reader, &visit);
}
