/* set_aside.h - copies the entries that a snapshot is about to erase to a log of their own. */
#ifndef STORAGE_DATADIR_SET_ASIDE_H
#define STORAGE_DATADIR_SET_ASIDE_H

#include "../lmdb/lmdb_env.h"

/* `entries` is the database of the log `env`.  The copy is durable on return, and may be repeated.
 * With SET_ASIDE_STATE, the swap adds the state (snapshot_swap.h). */
MUST_CHECK enum err set_aside_entries(const struct data_directory *dir, MDB_env *env,
                                      MDB_dbi entries, const struct set_aside *aside,
                                      char *message);

#endif
