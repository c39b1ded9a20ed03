/* snapshot_file.c - reads a snapshot or backup in place, as a state store. */
#include "../lmdb/state_env.h"

#include <stdlib.h>

struct snapshot_file {
    struct state_env env;
    MDB_txn *txn;
    struct state_store *store;
};

enum err snapshot_file_open(const char *path, struct snapshot_file **out)
{
    struct snapshot_file *file = memory_new(sizeof *file);
    MDB_env *env;
    int code = lmdb_open_snapshot(path, &env);
    if (code == 0) {
        file->env.env = env;
        code = mdb_txn_begin(env, NULL, MDB_RDONLY, &file->txn);
    }
    for (unsigned i = 0; code == 0 && i < STATE_DATABASES; i++)
        code = mdb_dbi_open(file->txn, state_table_names[i], 0, &file->env.dbis[i]);
    if (code != 0) {
        snapshot_file_close(file);
        return lmdb_err(code);
    }
    file->store = state_lmdb_view_new(&file->env);
    state_lmdb_view_set(file->store, file->txn);
    *out = file;
    return OK;
}

struct state_store *snapshot_file_store(struct snapshot_file *file)
{
    return file->store;
}

void snapshot_file_close(struct snapshot_file *file)
{
    if (file == NULL)
        return;
    if (file->store != NULL)
        file->store->ops->close(file->store);
    if (file->txn != NULL)
        mdb_txn_abort(file->txn);
    if (file->env.env != NULL)
        lmdb_env_close(file->env.env);
    free(file);
}
