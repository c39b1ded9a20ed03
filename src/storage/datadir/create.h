/* create.h - creates the two LMDB environments of a data directory, atomically. */
#ifndef STORAGE_DATADIR_CREATE_H
#define STORAGE_DATADIR_CREATE_H

#include <holdfast/err.h>
#include <holdfast/snapshot_info.h>

#include <lmdb.h>

struct adoption;
struct identity;
struct lmdb_txn;
struct snapshot_file;

#define CREATING_DIRECTORY "creating"

struct creation {
    const struct identity *identity;
    /* The backup from which the state is copied, or NULL for an empty state. */
    const struct snapshot_file *snapshot;
    struct snapshot_info info; /* The new log begins after the `index` and the `term` given here. */
    /* If not NULL, the state is restored for a new cluster, and drops the backup's list of
     * members. */
    const struct adoption *adopt;
    /* If not NULL, this function adds entries or `meta` rows to the new log, in the transaction
     * that creates it. */
    void (*extend_log)(void *arg, struct lmdb_txn *txn, MDB_dbi entries, MDB_dbi meta);
    void *arg;
};

/* Creates the LMDB environments `log` and `state` in the locked directory `path`, which must have
 * neither. */
MUST_CHECK enum err create_environments(const char *path, const struct creation *creation,
                                        char *message);

/* Creates a log without a state, in the subfolder `name` of `path`.  It replaces any environment
 * that is there. */
MUST_CHECK enum err create_log(const char *path, const char *name, const struct creation *creation,
                               char *message);

/* Creates the folder `state.empty`, on which a node with a damaged state runs until it has fetched
 * a snapshot.  The damaged files are not touched. */
MUST_CHECK enum err create_empty_state(const char *path, const struct identity *identity,
                                       char *message);

/* Removes the leftovers of an interrupted creation.  Pass `committed` if the folder `log` exists:
 * the creation has then succeeded, and only the folder `creating` is removed. */
MUST_CHECK enum err create_clean_up(const char *path, bool committed, char *message);

/* Removes the log and the state that create_environments has created.  A crash in between leaves
 * what looks like an interrupted creation, which the next start cleans up. */
MUST_CHECK enum err create_undo(const char *path, char *message);

#endif
