/* state_lmdb.h - gives the rest of src/storage access to the LMDB state store.  It provides the
 * store's LMDB environment.  It also provides read-only instances of the store, which other threads
 * and tools use. */
#ifndef STORAGE_LMDB_STATE_STATE_LMDB_H
#define STORAGE_LMDB_STATE_STATE_LMDB_H

#include <storage/state_store.h>

#include <lmdb.h>
#include <stdint.h>

struct state_env;

/* Returns a new reference to the environment that the event loop currently reads.  Call this only
 * on the event loop's thread. */
struct state_env *state_lmdb_env(struct state_store *store);

/* Returns a view of `env`: a state store that supports only reading and closing.  All calls on the
 * view must come from one thread, which need not be the event loop's.
 *
 * The view begins no transaction of its own.  It reads through the transaction that was last passed
 * to state_lmdb_view_set.  The databases `env->dbis` must be open in that transaction.  The view
 * borrows both `env` and the transaction. */
struct state_store *state_lmdb_view_new(struct state_env *env);
void state_lmdb_view_set(struct state_store *view, MDB_txn *txn);
/* Opens the LMDB data file `file` as a read-only state store.  Sets *used_bytes to the size of the
 * pages in use.  Returns 0 or LMDB's error code.
 *
 * Call pages_check on the file first, because LMDB can crash on damaged pages.  The file must not
 * change while it is open. */
int state_lmdb_view_open(const char *file, struct state_store **out, uint64_t *used_bytes);

#endif
