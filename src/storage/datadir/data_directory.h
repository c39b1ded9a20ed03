/* data_directory.h - creates, checks and locks the directory that holds a node's log and state.
 *
 * A directory is created atomically, either empty or from a backup: after a crash, it holds a
 * complete node or none.  To read a directory without locking it, use directory_scan.h and
 * readonly.h. */
#ifndef STORAGE_DATADIR_DATA_DIRECTORY_H
#define STORAGE_DATADIR_DATA_DIRECTORY_H

#include <base/err.h>
#include <base/error_text.h>
#include <raft/raft.h>
#include <storage/directory_identity.h>
#include <storage/state_store.h>

struct snapshot_file;

/* An open data directory, with the LMDB environments `log/` and `state/`.  It is locked against
 * other processes until it is closed. */
struct data_directory {
    char *path;
    int lock_fd;
    bool created; /* True if data_directory_open has just created the node's files. */
    struct identity identity;
    /* Describes damage that was found in the state, such as "has 1 damaged row".  It is empty if
     * none was found. */
    struct error_text damage;
    /* True if the state is reported as damaged only because this node deleted it on purpose, to
     * make disk space for an incoming snapshot. */
    bool discarded;
};

/* How much of a data directory is verified at startup, before LMDB opens the files and trusts their
 * pages. */
enum startup_check {
    CHECK_NONE, /* Skip the check, because the state is too large to verify at every start. */
    /* Verify the state.  If the log is small, also verify the structure of its pages. */
    CHECK_ROUTINE,
    CHECK_REQUESTED, /* Verify the state and the whole log, including every entry's checksum. */
};
/* Returns how thoroughly the data directory `path` should be checked for damage at this startup. */
enum startup_check data_directory_check_due(const char *path);
/* Stores a request that the node verify the whole directory when it starts.  The request stays
 * until a verification finds no damage.  Returns false if the request could not be stored.  This
 * function may be called in a signal handler. */
bool data_directory_request_check(const char *path);
/* Opens and locks the data directory `path`, and creates it if necessary.  `identity` describes
 * this node.  The function stores the directory's incarnation in `identity`.
 *
 * Fails with ERR_LOCKED, ERR_FOREIGN, ERR_IO, ERR_NO_SPACE or ERR_CORRUPT, and `why` then says
 * what to do.  A damaged log gives ERR_CORRUPT.  A damaged state is not an error, because the node
 * can fetch a new one from its peers.  It is reported in the field `damage` of *out. */
MUST_CHECK enum err data_directory_open(const char *path, struct identity *identity,
                                        enum startup_check check, struct data_directory **out,
                                        struct error_text *why);
/* Unlocks the directory and frees `dir`, which may be NULL. */
void data_directory_close(struct data_directory *dir);
/* If this process runs as root, makes it access files with the rights of the data directory's
 * owner, so that it creates no files that belong to root.  If the directory does not exist yet, the
 * owner of its parent is used.  Call this before using the directory or starting a thread. */
MUST_CHECK enum err data_directory_act_as_owner(const char *path, struct error_text *why);
/* Frees disk space, so that the node can start on a full disk.  Call it before reading the
 * directory.
 *
 * After a snapshot of the file system (btrfs, ZFS), overwriting a block of a data file needs a new
 * block, and so even opening the file can fail on a full disk.  For each data file that shares
 * blocks with such a snapshot, this function frees the blocks that were preallocated beyond the
 * file's end. */
void data_directory_prepare_start(const char *path);
/* Reads the identity of the data directory `path` without locking it.  Returns ERR_NOT_FOUND if the
 * directory holds no node yet.  The errors ERR_IO, ERR_CORRUPT and ERR_FOREIGN come with a
 * `why`. */
MUST_CHECK enum err data_directory_identity(const char *path, struct identity *out,
                                            struct error_text *why);

/* Removes the log and the state from `path`, so that another node can safely use the directory.  If
 * the directory's node has ever voted or stored an entry, changes nothing and returns
 * ERR_NOT_FOUND, meaning that no unused directory was found. */
MUST_CHECK enum err data_directory_clear_unused(const char *path, struct error_text *why);

/* ---- Creating a data directory from a backup */

/* Says how `holdfast restore` adapts a backup's state for the new cluster. */
struct adoption {
    /* An optional callback that changes the restored state before the new directory becomes valid.
     * If it submits writes to `state`, it must not return until they are durable. */
    enum err (*edit)(void *arg, struct state_store *state);
    void *arg;
    /* The size of LMDB's map while the callbacks run.  0 selects the default size. */
    uint64_t state_map_bytes;
    /* An optional callback that applies log entries that were saved after the backup, and sets
     * *last to the last entry applied.  It gets the state as it was backed up, including the old
     * cluster's members, and runs before `edit`.  It must not return until its writes are
     * durable. */
    enum err (*replay)(void *arg, struct state_store *state, struct raft_position *last);
};

/* These empty files mark a data directory that is about to get its data from a backup, or from a
 * running cluster.  They are removed once the node's log and state have been created.  If the
 * process crashes before then, the marker keeps the next start from creating an empty cluster in
 * the directory. */
#define RESTORING_FILE "RESTORING"
#define JOINING_FILE "JOINING"

/* Records what data_directory_announce_restore has created, so that it can be removed again. */
struct restore_announcement {
    bool has_made_marker;
    /* How many directories were created: the data directory itself, and its missing parents. */
    unsigned directories_made;
};
/* Creates the directory `path` if necessary, and puts the marker file RESTORING_FILE in it.
 * Returns ERR_FOREIGN if `path` already holds a node's data.
 *
 * Call this function before verifying the backup.  Verifying can take minutes, and if the restore
 * is interrupted meanwhile, the marker must already exist.
 *
 * If the process runs as root, it accesses files as the directory's owner from this call on
 * (data_directory_act_as_owner). */
MUST_CHECK enum err data_directory_announce_restore(const char *path,
                                                    struct restore_announcement *out,
                                                    struct error_text *why);
/* Removes what data_directory_announce_restore has created.  Call this if the backup turns out to
 * be unusable.  If an earlier restore had already left the marker file, that file is not
 * removed. */
void data_directory_withdraw_restore(const char *path, const struct restore_announcement *made);

/* Creates the data directory `path` from the backup `file`, for the new node `identity`.  Sets
 * identity->incarnation to a new random id.
 *
 * The new directory contains:
 *   - The backup's state, without its list of members, and with the cluster id identity->cluster.
 *   - An empty log, which begins after the last entry that was applied to that state.
 *
 * The callback `adopt->replay` may apply further log entries to the state.  It may also change
 * identity->cluster.
 *
 * Returns ERR_FOREIGN if `path` already holds a node.  Any other failure, or a crash, leaves the
 * file RESTORING_FILE in the directory, so a partial restore is never mistaken for a complete
 * one. */
MUST_CHECK enum err data_directory_restore(const char *path, struct identity *identity,
                                           const struct snapshot_file *file,
                                           const struct adoption *adopt, struct error_text *why);

/* Copies the backup `file` into the empty directory `path`, and calls `fn` with a state store that
 * can change the copy.  The caller removes the directory and its contents afterwards. */
MUST_CHECK enum err data_directory_scratch_copy(const char *path, const struct snapshot_file *file,
                                                enum err (*fn)(void *arg,
                                                               struct state_store *state),
                                                void *arg, struct error_text *why);

#endif
