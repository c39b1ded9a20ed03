/* state_lmdb.h - what the state store on LMDB offers to the rest of src/storage: its
 * environment, and read-only stores for other threads and for tools. */
#ifndef STORAGE_LMDB_STATE_LMDB_H
#define STORAGE_LMDB_STATE_LMDB_H

#include <holdfast/state_store.h>

#include <lmdb.h>
#include <stdint.h>

struct state_env;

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
