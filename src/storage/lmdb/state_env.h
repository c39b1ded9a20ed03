/* state_env.h - a reference-counted state environment, shared by the loop, the state's writer
 * thread and the snapshot thread.  Dropping the last reference closes it. */
#ifndef STORAGE_LMDB_STATE_ENV_H
#define STORAGE_LMDB_STATE_ENV_H

#include "lmdb_env.h"

#include <stdatomic.h>

struct state_env {
    atomic_uint references;
    MDB_env *env;
    MDB_dbi dbis[STATE_DATABASES];
    uint64_t used_bytes;        /* when it was opened */
    atomic_bool exceeds_memory; /* see readahead.h */
};

extern const char *const state_table_names[STATE_DATABASES];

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
/* Calls `load` with a store that reads one transaction of `env`, and returns its result. */
MUST_CHECK enum err state_lmdb_trial_load(MDB_env *env, enum err (*load)(struct state_store *));

#endif
