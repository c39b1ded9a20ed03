/* state_env.h - the state's LMDB environment, with a reference count.  The event loop, the state's
 * writer thread and the snapshot thread share it, and releasing the last reference closes it. */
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
    /* The size of the pages that were in use when the environment was opened. */
    uint64_t used_bytes;
    /* True while the state is too large to stay in the page cache.  readahead_adjust sets it. */
    atomic_bool exceeds_memory;
    /* The address of LMDB's map.  It is NULL until `exceeds_memory` is first set, or if it cannot
     * be found. */
    void *_Atomic map;
};

extern const char *const state_table_names[STATE_DATABASES];

/* Creates the databases of a new state, and stores their handles in `dbis`.  Also writes the `meta`
 * rows `format` and `incarnation`; the latter ties the state to this node's log. */
void state_env_create(struct lmdb_txn *txn, const struct identity *identity, MDB_dbi *dbis);
/* Opens the state in the directory `path`, and returns it with one reference.  If its `meta` table
 * lacks the row `cluster`, as after a recovery, this function stores `cluster` there. */
MUST_CHECK enum err state_env_open(const char *path, uint64_t map_bytes, uint64_t cluster,
                                   struct state_env **out, char *message);
struct state_env *state_env_ref(struct state_env *env); /* Adds a reference, and returns `env`. */
void state_env_unref(struct state_env *env); /* Releases a reference.  `env` may be NULL. */

/* Returns a new reference to the environment that the event loop currently reads.  Call this only
 * on the event loop's thread. */
struct state_env *state_lmdb_env(struct state_store *store);

/* Returns a view of `env`: a state store that can only be read and closed, on any one thread.  The
 * view begins no transaction itself.  It reads in the one last passed to state_lmdb_view_set, in
 * which env->dbis must be open.  The view borrows both `env` and that transaction. */
struct state_store *state_lmdb_view_new(struct state_env *env);
void state_lmdb_view_set(struct state_store *view, MDB_txn *txn);
/* Opens a state's data file as a store that can only be read and closed.  The file must have been
 * verified, and must not change.  Returns 0 or LMDB's error code. */
int state_lmdb_view_open(const char *file, struct state_store **out, uint64_t *used_bytes);

#endif
