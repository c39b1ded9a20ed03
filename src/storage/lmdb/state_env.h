/* state_env.h - a reference-counted state environment, shared by the loop, the state's writer
 * thread and the snapshot thread.  Dropping the last reference closes it. */
#ifndef STORAGE_LMDB_STATE_ENV_H
#define STORAGE_LMDB_STATE_ENV_H

#include "lmdb_env.h"
#include "lmdb_txn.h"

#include <holdfast/err.h>
#include <holdfast/storage.h>

#include <lmdb.h>
#include <stdatomic.h>

struct state_env {
    atomic_uint references;
    MDB_env *env;
    MDB_dbi dbis[STATE_DATABASES];
    uint64_t used_bytes;        /* when it was opened */
    atomic_bool exceeds_memory; /* see readahead.h */
    void *_Atomic map;          /* its address, once it has exceeded memory; NULL: not known */
};

extern const char *const state_table_names[STATE_DATABASES];

/* Creates the databases of a state, and the rows that pair it with the log of this node. */
void state_env_create(struct lmdb_txn *txn, const struct identity *identity, MDB_dbi *dbis);
/* The environment in directory `path`, with one reference.  `cluster` is written into its `meta` if
 * that row is missing, as after a recovery. */
MUST_CHECK enum err state_env_open(const char *path, uint64_t map_bytes, uint64_t cluster,
                                   struct state_env **out, char *message);
struct state_env *state_env_ref(struct state_env *env); /* returns its argument */
void state_env_unref(struct state_env *env);            /* NULL is fine */

/* A new reference to the environment that the loop currently reads.  Loop thread. */
struct state_env *state_lmdb_env(struct state_store *store);

/* A store that can only be read and closed.  All its reads use the transaction that was set last,
 * in which env->dbis must be open.  Both are borrowed.  Any thread. */
struct state_store *state_lmdb_view_new(struct state_env *env);
void state_lmdb_view_set(struct state_store *view, MDB_txn *txn);
/* Such a store on a data file whose pages are sound, and do not change.  0 or LMDB's code. */
int state_lmdb_view_open(const char *file, struct state_store **out, uint64_t *used_bytes);

#endif
