/* state_env.h - the state's LMDB environment, with a reference count.  The event loop, the state's
 * writer thread and the snapshot thread share it, and releasing the last reference closes it. */
#ifndef STORAGE_LMDB_STATE_STATE_ENV_H
#define STORAGE_LMDB_STATE_STATE_ENV_H

#include <base/err.h>
#include <base/error_text.h>
#include <storage/directory_identity.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb/lmdb_txn.h>

#include <lmdb.h>
#include <stdatomic.h>

struct state_env {
    atomic_uint references;
    MDB_env *env;
    MDB_dbi dbis[STATE_DATABASES];
    /* The total size of the LMDB pages that were in use when the environment was opened. */
    uint64_t used_bytes;
    /* True while the state is too large to stay in the page cache.  readahead_adjust sets it. */
    atomic_bool exceeds_memory;
    /* The address of LMDB's memory map, or NULL if the address is unknown.  readahead_adjust tries
     * to find the address whenever it changes `exceeds_memory`. */
    void *_Atomic map;
};

extern const char *const state_table_names[STATE_DATABASES];

/* Creates the databases of a new state, and stores their handles in `dbis`.  Also writes the `meta`
 * rows `format` and `incarnation`.  The incarnation shows that the state belongs with this node's
 * log. */
void state_env_create(struct lmdb_txn *txn, const struct identity *identity, MDB_dbi *dbis);
/* Opens the state in the directory `path`, and returns it in *out with one reference.
 *
 * If the state's `meta` table has no cluster id, stores `cluster` as the id.  That happens after
 * the operator has run `holdfast recover`. */
MUST_CHECK enum err state_env_open(const char *path, uint64_t map_bytes, uint64_t cluster,
                                   struct state_env **out, struct error_text *why);
struct state_env *state_env_ref(struct state_env *env);
void state_env_unref(struct state_env *env); /* Releases a reference.  `env` may be NULL. */

#endif
