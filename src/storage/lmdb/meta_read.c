/* meta_read.c - reads and verifies the rows of a `meta` table.
 *
 * Each row's checksum covers both its key and its value.  So a read detects a value that was
 * changed, or that belongs to another key.  But a read cannot detect a damaged key: the lookup just
 * finds nothing, and many rows are optional.  At startup the node therefore verifies every row, and
 * compares the number of rows with LMDB's count. */
#include <storage/lmdb/meta_read.h>

#include <base/panic.h>
#include <base/slice.h>
#include <storage/format_version.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb_internals/page_check.h>
#include <storage/lmdb_internals/parts.h>
#include <storage/lmdb_internals/reader_table.h>
#include <storage/state_store.h>
#include <storage/value_checksum.h>
#include <wire/formats.h>

#include <ctype.h>
#include <lmdb.h>
#include <stdio.h>
#include <string.h>

enum err meta_fail_foreign(const char *path, struct error_text *why)
{
    return storage_fail(why, ERR_FOREIGN,
                        "%.300s is an LMDB environment, but not Holdfast's; choose another "
                        "--data-dir",
                        path);
}

enum err meta_get_row(MDB_txn *txn, MDB_dbi meta, const char *key, char out[META_TEXT_MAX])
{
    MDB_val k = val_of(slice_text(key)), v;
    struct slice text;
    int code = mdb_get(txn, meta, &k, &v);
    if (code != 0)
        return lmdb_err(code);
    if (value_load(TABLE_META, slice_text(key), slice_of_val(v), &text) != OK ||
        text.size >= META_TEXT_MAX)
        return ERR_CORRUPT;
    memset(out, 0, META_TEXT_MAX);
    slice_copy(out, text);
    return OK;
}

struct meta_scan {
    size_t rows, sound;
    /* The key of the first damaged row, made printable.  It is empty if no row is damaged. */
    char damaged[META_KEY_MAX];
};

static void note_damaged(struct meta_scan *scan, struct slice key)
{
    const unsigned char *bytes = key.data;
    if (scan->damaged[0] != '\0')
        return;
    scan->damaged[0] = '?';
    for (size_t i = 0; i < key.size && i < META_KEY_MAX - 1; i++)
        scan->damaged[i] = isprint(bytes[i]) ? (char)bytes[i] : '?';
}

/* Verifies the checksum of each row in the LMDB database `meta`, and counts the intact and the
 * damaged rows in *scan.  Returns false if the rows are out of order, or if their number differs
 * from LMDB's own count.
 *
 * Set `has_parts` if the file stores large values in a separate database, "parts".  The `meta` row
 * of such a value holds just an id that refers to "parts".  That row has no checksum, and does not
 * count as damaged.  The value itself is verified whenever it is read. */
static bool scan_rows(MDB_txn *txn, MDB_dbi meta, bool has_parts, struct meta_scan *scan)
{
    MDB_cursor *cursor;
    MDB_val key, value, before = { 0 };
    MDB_stat stat;
    struct slice text;
    int code;
    if (mdb_stat(txn, meta, &stat) != 0 || mdb_cursor_open(txn, meta, &cursor) != 0)
        return false;
    while ((code = mdb_cursor_get(cursor, &key, &value, MDB_NEXT)) == 0) {
        if (slice_compare(slice_of_val(before), slice_of_val(key)) >= 0)
            break;
        before = key;
        scan->rows++;
        if (value_load(TABLE_META, slice_of_val(key), slice_of_val(value), &text) == OK)
            scan->sound++;
        else if (!has_parts || !parts_is_id(slice_of_val(value)))
            note_damaged(scan, slice_of_val(key));
    }
    mdb_cursor_close(cursor);
    return code == MDB_NOTFOUND && scan->rows == stat.ms_entries;
}

enum err meta_verify(MDB_txn *txn, MDB_dbi meta, const char *format, struct error_text *why)
{
    char found[META_TEXT_MAX] = "";
    const char *path = lmdb_path(mdb_txn_env(txn));
    struct meta_scan scan = { 0 };
    /* A file in another format is not damaged, so return OK.  The caller then refuses the file with
     * a message that names its format. */
    if (meta_get_row(txn, meta, "format", found) == OK && found[0] != '\0' &&
        !format_is_readable(format, found))
        return OK;
    bool is_complete = scan_rows(txn, meta, strcmp(format, STATE_FORMAT) == 0, &scan);
    /* If not even one row has a valid checksum, the file probably belongs to another program.  Do
     * not report it as damaged. */
    if (is_complete && scan.sound == 0)
        return OK;
    if (scan.damaged[0] != '\0')
        return storage_fail(why, ERR_CORRUPT,
                            "the row \"%s\" of meta in %.300s does not match its checksum",
                            scan.damaged, path);
    if (!is_complete || found[0] == '\0')
        return storage_fail(why, ERR_CORRUPT, "a row of meta in %.300s is missing or out of place",
                            path);
    return OK;
}

static enum err verify_with_advice(MDB_txn *txn, MDB_dbi meta, const char *name,
                                   struct error_text *why)
{
    const char *format = strcmp(name, "log") == 0 ? LOG_FORMAT : STATE_FORMAT;
    enum err err = meta_verify(txn, meta, format, why);
    if (err != OK)
        error_text_append(why, "; %s", DAMAGE_ADVICE);
    return err;
}

enum err meta_read(const char *path, const char *name, struct meta_put *rows, size_t n,
                   struct error_text *why)
{
    char full[ENV_PATH_MAX];
    MDB_env *env;
    MDB_txn *txn = NULL;
    MDB_dbi meta = 0;
    snprintf(full, sizeof full, "%s/%s", path, name);
    enum err err = lmdb_env_open(full, 0, false, &env, why);
    if (err != OK)
        return err;
    int code = mdb_txn_begin(env, NULL, MDB_RDONLY, &txn);
    /* At startup, this function runs before the files have been verified, and LMDB can crash on a
     * damaged page.  So check the pages of `meta` first. */
    bool is_damaged = code == 0 && pages_database_is_damaged(lmdb_fd(env), "meta");
    if (code == 0 && !is_damaged)
        code = mdb_dbi_open(txn, "meta", 0, &meta);
    if (is_damaged)
        err = storage_fail(why, ERR_CORRUPT,
                           "a page of %.250s/data.mdb is damaged or missing; " DAMAGE_ADVICE, full);
    /* The file is a valid LMDB file, but without `meta` it is not Holdfast's. */
    else if (code == MDB_NOTFOUND)
        err = meta_fail_foreign(full, why);
    else if (code != 0)
        err = storage_fail_code(why, code, "read", full);
    else
        err = verify_with_advice(txn, meta, name, why);
    for (size_t i = 0; err == OK && i < n; i++) {
        enum err ignored = meta_get_row(txn, meta, rows[i].key, rows[i].text);
        /* Damage has been ruled out above.  So an error means that the row is absent, or that the
         * file is in a format whose rows this program cannot read.  In both cases rows[i].text
         * keeps the caller's default. */
        (void)ignored;
    }
    if (txn != NULL)
        mdb_txn_abort(txn);
    lmdb_env_close(env);
    return err;
}
