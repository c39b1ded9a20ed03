/* datadir.h - the steps that create, check and lock a data directory. */
#ifndef STORAGE_DATADIR_DATADIR_H
#define STORAGE_DATADIR_DATADIR_H

#include "../lmdb/lmdb_txn.h"

#include <holdfast/err.h>
#include <holdfast/storage.h>
#include <holdfast/wire.h>

#include <lmdb.h>

/* ---- create.c: creates the two LMDB environments of a data directory, atomically */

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

/* ---- markers.c: RESTORING_FILE and JOINING_FILE (storage.h) */

/* A marker may exist without the file LOCK, so directory_uses_name does not include them. */
bool marker_is_name(const char *name);
/* Durable on return.  The marker may exist already. */
MUST_CHECK enum err marker_create(const char *path, const char *name, char *message);
/* Once `path` holds a node.  A marker next to a node is ignored, so a failure does not matter. */
void marker_remove_all(const char *path);

/* ---- directory_access.c: the owner and the permissions of a data directory */

/* Whether Holdfast uses this name at the top of a data directory. */
bool directory_uses_name(const char *name);

/* A volume that is ours through its group: the next container may have another user id. */
bool directory_is_group_volume(const char *path);

/* Closes the data to other users, with a warning.  ERR_FOREIGN: this user may not write there, or
 * another user may have planted files. */
MUST_CHECK enum err directory_protect(const char *path, char *message);

/* Before data is stored in `path`.  ERR_FOREIGN: another user has taken a part of the path, in a
 * directory where anyone can. */
MUST_CHECK enum err directory_check_path(const char *path, char *message);

/* ---- directory_lock.c: the lock that keeps a second process out of a data directory */

/* Closing `*fd` unlocks.  ERR_LOCKED names the holder in `message`. */
MUST_CHECK enum err directory_lock(const char *path, int *fd, char *message);

/* Does not take the lock.  `pid` is the holder's, or 0 if it is outside our pid namespace. */
bool directory_is_locked(const char *path, long *pid);

/* ---- identity_check.c: checks that a data directory belongs to this node and this cluster */

/* Compares the identity in the log in `path` with `identity` and fills in its incarnation.
 * ERR_FOREIGN if they differ, with a message that names both sides. */
MUST_CHECK enum err identity_check_log(const char *path, struct identity *identity, char *message);
/* Checks that the state belongs to that log. */
MUST_CHECK enum err identity_check_state(const char *path, const struct identity *identity,
                                         char *message);

/* ---- set_aside.c: copies the entries that a snapshot is about to erase to a log of their own */

/* `entries` is the database of the log `env`.  The copy is durable on return, and may be repeated.
 * With SET_ASIDE_STATE, the swap adds the state (snapshot_swap.h). */
MUST_CHECK enum err set_aside_entries(const struct data_directory *dir, MDB_env *env,
                                      MDB_dbi entries, const struct set_aside *aside,
                                      char *message);

/* ---- startup_check.c: verifies the files of a locked data directory before LMDB opens them */

/* ERR_CORRUPT, with advice in `message`. */
MUST_CHECK enum err startup_check_log(const char *path, enum startup_check check, char *message);
/* True: it is damaged, and `damage` (STORAGE_MESSAGE_MAX) says how. */
bool startup_check_state(const char *path, enum startup_check check, char *damage);

#endif
