/* create.h - creates the two LMDB environments of a data directory, atomically. */
#ifndef STORAGE_DATADIR_CREATE_H
#define STORAGE_DATADIR_CREATE_H

#include "../lmdb/lmdb_txn.h"

#define CREATING_DIRECTORY "creating"

struct creation {
    const struct identity *identity;
    const struct snapshot_file *snapshot; /* the initial state; NULL: empty */
    struct snapshot_info info;            /* of that file; the log begins after it */
    const struct adoption *adopt;         /* for a new cluster: drop the file's members; or NULL */
    /* Adds to the new log, in the transaction that creates it; or NULL. */
    void (*extend_log)(void *arg, struct lmdb_txn *txn, MDB_dbi entries, MDB_dbi meta);
    void *arg;
};

/* Creates `log` and `state` in the locked directory `path`, which must have neither. */
MUST_CHECK enum err create_environments(const char *path, const struct creation *creation,
                                        char *message);

/* Creates only a log, in the folder `name` of `path`. */
MUST_CHECK enum err create_log(const char *path, const char *name, const struct creation *creation,
                               char *message);

/* Creates an empty substitute for a damaged state, without touching the damaged files. */
MUST_CHECK enum err create_empty_state(const char *path, const struct identity *identity,
                                       char *message);

/* Removes the leftovers of an interrupted creation.  `committed`: `log` exists, so only `creating/`
 * remains. */
MUST_CHECK enum err create_clean_up(const char *path, bool committed, char *message);

/* Reverses create_environments.  A crash leaves what looks like an interrupted creation. */
MUST_CHECK enum err create_undo(const char *path, char *message);

#endif
