/* meta_read.c - opens an environment briefly to read rows of its `meta`.  The checks at startup use
 * this before the stores are open. */
#include "meta_read.h"
#include "../value_checksum.h"
#include "lmdb_env.h"

#include <stdio.h>

enum err meta_fail_foreign(const char *path, char *message)
{
    return storage_fail(message, ERR_FOREIGN,
                        "%.300s is an LMDB environment, but not Holdfast's; choose another "
                        "--data-dir",
                        path);
}

enum err meta_read(const char *path, const char *name, struct meta_put *rows, size_t n,
                   char *message)
{
    char full[ENV_PATH_MAX];
    MDB_env *env;
    MDB_txn *txn = NULL;
    MDB_dbi meta = 0;
    snprintf(full, sizeof full, "%s/%s", path, name);
    enum err err = lmdb_env_open(full, 0, false, &env, message);
    if (err != OK)
        return err;
    int code = mdb_txn_begin(env, NULL, MDB_RDONLY, &txn);
    if (code == 0)
        code = mdb_dbi_open(txn, "meta", 0, &meta);
    for (size_t i = 0; code == 0 && i < n; i++) {
        MDB_val key = val_of(slice_text(rows[i].key)), value;
        code = mdb_get(txn, meta, &key, &value);
        if (code == MDB_NOTFOUND) {
            code = 0;
            continue;
        }
        struct slice text = code == 0 ? slice_of_val(value) : slice_of(NULL, 0);
        if (code == 0 && strcmp(name, "log") != 0 &&
            value_load(TABLE_META, slice_of_val(key), text, &text) != OK)
            code = LMDB_BAD_CHECKSUM;
        if (code == 0 && text.size >= META_TEXT_MAX)
            code = MDB_CORRUPTED;
        if (code == 0) {
            memset(rows[i].text, 0, META_TEXT_MAX);
            slice_copy(rows[i].text, text);
        }
    }
    if (txn != NULL)
        mdb_txn_abort(txn);
    lmdb_env_close(env);
    if (code == MDB_NOTFOUND) /* a valid file, but not one of ours */
        return meta_fail_foreign(full, message);
    return code == 0 ? OK : storage_fail_code(message, code, "read", full);
}
