/* create.h - creates the two LMDB environments of a data directory, atomically. */
#ifndef STORAGE_DATADIR_CREATE_H
#define STORAGE_DATADIR_CREATE_H

#include <base/err.h>
#include <base/error_text.h>
#include <wire/snapshot_info.h>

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
    /* The new log begins after the entry with `info.index` and `info.term`. */
    struct snapshot_info info;
    /* If not NULL, the backup is being restored as a new cluster, and the backup's list of members
     * is dropped from the state. */
    const struct adoption *adopt;
    /* An optional callback that adds entries or `meta` rows to the new log.  It runs inside the
     * transaction that creates the log. */
    void (*extend_log)(void *arg, struct lmdb_txn *txn, MDB_dbi entries, MDB_dbi meta);
    void *arg;
};

/* Creates the LMDB environments `log` and `state` in the locked directory `path`.  Neither
 * environment may exist yet. */
MUST_CHECK enum err create_environments(const char *path, const struct creation *creation,
                                        struct error_text *why);

/* Creates only the LMDB environment for a log, in the subfolder `name` of `path`.  Any environment
 * that is already in that subfolder is replaced. */
MUST_CHECK enum err create_log(const char *path, const char *name, const struct creation *creation,
                               struct error_text *why);

/* Creates an empty state in the folder `state.empty`.  A node whose state is damaged uses the empty
 * state until it has fetched a snapshot.  The damaged files are not touched. */
MUST_CHECK enum err create_empty_state(const char *path, const struct identity *identity,
                                       struct error_text *why);

/* Removes what an interrupted creation of the data directory has left behind.  Set `committed` if
 * the folder `log` exists, which means that the creation succeeded.  Then only the folder
 * `creating` is removed. */
MUST_CHECK enum err create_clean_up(const char *path, bool committed, struct error_text *why);

/* Removes the log and the state that create_environments has created.  If the process crashes
 * during the removal, the directory looks as if its creation was interrupted, and the next start
 * cleans it up. */
MUST_CHECK enum err remove_created_environments(const char *path, struct error_text *why);

#endif
