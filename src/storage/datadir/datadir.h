/* datadir.h - the steps that create, check and lock a data directory. */
#ifndef STORAGE_DATADIR_DATADIR_H
#define STORAGE_DATADIR_DATADIR_H

#include "../lmdb/lmdb_txn.h"

#include <holdfast/err.h>
#include <holdfast/snapshot_info.h>
#include <holdfast/storage.h>

#include <lmdb.h>

/* ---- create.c: creates the two LMDB environments of a data directory, atomically */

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

/* ---- markers.c: RESTORING_FILE and JOINING_FILE (storage.h) */

/* Returns true if `name` is RESTORING_FILE or JOINING_FILE.  directory_uses_name excludes these
 * two, because a name that it knows makes a directory without the file LOCK count as another
 * program's. */
bool marker_is_name(const char *name);
/* Creates the empty file `name` in `path` durably, unless it exists. */
MUST_CHECK enum err marker_create(const char *path, const char *name, char *message);
/* Removes both marker files.  Call this once `path` holds a node.  Failures are ignored, because a
 * marker next to a node has no effect. */
void marker_remove_all(const char *path);

/* ---- directory_access.c: the owner and the permissions of a data directory */

/* Returns true if Holdfast uses `name` for a file or a folder at the top of a data directory. */
bool directory_uses_name(const char *name);

/* Returns true if `path` is a volume that is shared through one of our groups, as in Kubernetes.
 * The next container that uses it may have another user id, so the group needs access to our
 * files. */
bool directory_is_group_volume(const char *path);

/* Removes the access of other users to the data directory, and logs a warning if they had any.
 * Returns ERR_FOREIGN if this user may not write there, or if another user may have planted files
 * there. */
MUST_CHECK enum err directory_protect(const char *path, char *message);

/* Returns ERR_FOREIGN if a component of `path` belongs to another user and lies in a directory that
 * everyone may write to, such as /tmp.  That user may have created it to capture our data.  Call
 * this before storing anything in `path`. */
MUST_CHECK enum err directory_check_path(const char *path, char *message);

/* ---- directory_lock.c: the lock that keeps a second process out of a data directory */

/* Locks the data directory `path` until *fd is closed.  If it is locked already, returns ERR_LOCKED
 * with a `message` that names the holder. */
MUST_CHECK enum err directory_lock(const char *path, int *fd, char *message);

/* Returns true if a process holds the lock of the data directory `path`, without taking the lock.
 * Sets *pid to the holder's pid, or to 0 if the holder is outside our pid namespace. */
bool directory_is_locked(const char *path, long *pid);

/* ---- identity_check.c: checks that a data directory belongs to this node and this cluster */

/* Compares `identity` with the one stored in the log of the data directory `path`, and fills in
 * identity->incarnation.  Returns ERR_FOREIGN if they differ, with a `message` that names both. */
MUST_CHECK enum err identity_check_log(const char *path, struct identity *identity, char *message);
/* Checks that the state in the data directory `path` has a readable format, and the cluster id and
 * incarnation of `identity`.  Other ids mean that it belongs to another log, which is
 * ERR_CORRUPT. */
MUST_CHECK enum err identity_check_state(const char *path, const struct identity *identity,
                                         char *message);

/* ---- set_aside.c: copies the entries that a snapshot is about to erase to a log of their own */

/* Durably copies the log entries after aside->after to a new log in a subfolder of `dir`.  `env` is
 * the node's log, and `entries` its database of entries.  A repeated call replaces the copy.  With
 * SET_ASIDE_STATE, swap_in later moves the replaced state into the same folder. */
MUST_CHECK enum err set_aside_entries(const struct data_directory *dir, MDB_env *env,
                                      MDB_dbi entries, const struct set_aside *aside,
                                      char *message);

/* ---- startup_check.c: verifies the files of a locked data directory before LMDB opens them */

/* Verifies the log as far as `check` asks.  Returns ERR_CORRUPT, with advice in `message`, if the
 * log is damaged. */
MUST_CHECK enum err startup_check_log(const char *path, enum startup_check check, char *message);
/* Verifies the state, unless `check` is CHECK_NONE.  Returns true if it is damaged, and then
 * describes the damage in `damage`, which has STORAGE_MESSAGE_MAX bytes. */
bool startup_check_state(const char *path, enum startup_check check, char *damage);

#endif
