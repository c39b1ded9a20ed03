/* verify_lmdb.h - the two steps of verify_snapshot, for an environment that is open already. */
#ifndef STORAGE_SNAPSHOT_VERIFY_LMDB_H
#define STORAGE_SNAPSHOT_VERIFY_LMDB_H

#include "../lmdb/lmdb_env.h"

#include <holdfast/verify.h>

/* Checks the pages and rows of a data file; see pages_check. */
MUST_CHECK enum err verify_pages(struct verifier *verifier, int fd);
/* Lets the state machine load the state.  Only after verify_pages has accepted it. */
MUST_CHECK enum err verify_load(struct verifier *verifier, MDB_env *env);

#endif
