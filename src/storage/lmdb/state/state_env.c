/* state_env.c - opens the state's LMDB environment with its databases, and counts references to it.
 * Installing a snapshot switches the state to a new environment.  The old environment stays open
 * for as long as a thread still reads it. */
#include <storage/lmdb/state/state_env.h>

#include <base/blob.h>
#include <base/slice.h>
#include <storage/lmdb/loop_reader.h>
#include <storage/lmdb_internals/reader_table.h>
#include <storage/meta_rows.h>
#include <storage/meta_table.h>
#include <storage/state_store.h>
#include <wire/formats.h>

#include <lmdb.h>
#include <stdlib.h>

const char *const state_table_names[STATE_DATABASES] = {
    [TABLE_META] = "meta",
    [TABLE_KEYS] = "keys",
    [TABLE_MEMBERS] = "members",
    [TABLE_AUTH] = "auth",
    [TABLE_LEASES] = "leases",
    [TABLE_LEASE_KEYS] = "lease_keys",
    [TABLE_IDEMPOTENCY] = "idempotency",
    [TABLE_DELETED] = "deleted",
    [TABLE_VERSIONS] = "versions",
    [TABLE_REVISIONS] = "revisions",
    [DATABASE_LONG_KEYS] = "long_keys",
    [DATABASE_PARTS] = "parts",
};

static void put_cluster(struct lmdb_txn *txn, MDB_dbi meta, uint64_t cluster)
{
    struct meta_put row;
    MDB_val key = val_of(slice_text("cluster")), value;
    meta_of_cluster(cluster, &row);
    if (txn->code == 0 && mdb_get(txn->txn, meta, &key, &value) == MDB_NOTFOUND)
        lmdb_txn_put_meta(txn, meta, &row);
}

void state_env_create(struct lmdb_txn *txn, const struct identity *identity, MDB_dbi *dbis)
{
    struct meta_put format = { "format", STATE_FORMAT }, incarnation = { .key = "incarnation" };
    meta_incarnation_text(identity->incarnation, incarnation.text);
    for (unsigned i = 0; i < STATE_DATABASES; i++)
        dbis[i] = lmdb_txn_database(txn, state_table_names[i], MDB_CREATE);
    lmdb_txn_put_meta(txn, dbis[TABLE_META], &format);
    lmdb_txn_put_meta(txn, dbis[TABLE_META], &incarnation);
}

enum err state_env_open(const char *path, uint64_t map_bytes, uint64_t cluster,
                        struct state_env **out, struct error_text *why)
{
    MDB_env *lmdb;
    enum err err = lmdb_env_open(path, map_bytes, false, &lmdb, why);
    if (err != OK)
        return err;
    struct state_env *env = memory_new(sizeof *env);
    atomic_store(&env->references, 1);
    env->env = lmdb;
    struct lmdb_txn txn;
    lmdb_txn_begin(&txn, lmdb);
    for (unsigned i = 0; i < STATE_DATABASES; i++)
        env->dbis[i] = lmdb_txn_database(&txn, state_table_names[i], 0);
    put_cluster(&txn, env->dbis[TABLE_META], cluster);
    env->used_bytes = lmdb_txn_used_bytes(&txn, env->dbis, STATE_DATABASES);
    int code = lmdb_txn_commit(&txn);
    if (code == 0)
        code = loop_reader_attach(lmdb);
    if (code != 0) {
        state_env_unref(env);
        return storage_fail_code(why, code, "read", path);
    }
    *out = env;
    return OK;
}

struct state_env *state_env_ref(struct state_env *env)
{
    atomic_fetch_add_explicit(&env->references, 1, memory_order_relaxed);
    return env;
}

void state_env_unref(struct state_env *env)
{
    if (env == NULL || atomic_fetch_sub_explicit(&env->references, 1, memory_order_acq_rel) > 1)
        return;
    lmdb_env_close(env->env);
    free(env);
}
