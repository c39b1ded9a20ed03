/* backup_source.h - reconstructs the state at a given moment from a backup file or a folder of
 * backups, for `holdfast restore`, `export --backup` and `doctor --backup`.  There are two ways.
 *
 * *Replaying* starts from a copy of an earlier full backup, and applies the log entries that were
 * saved after it (backup_chain.h).  This gives the exact state.
 *
 * *Rolling back* starts from a later backup, and undoes changes using the history inside that
 * backup.  The history covers only keys, so leases, roles and tokens stay as they are in the later
 * backup.  Rolling back is used if only a single backup file is given, and for a moment that
 * replaying cannot reach.
 *
 * After an error, backup_source.file.message says what is wrong, and backup_file_fail prints that
 * message. */
#ifndef HOLDFAST_BACKUP_SOURCE_H
#define HOLDFAST_BACKUP_SOURCE_H

#include <holdfast/backup_checksums.h>
#include <holdfast/backup_file.h>
#include <holdfast/backup_folder.h>
#include <holdfast/err.h>
#include <holdfast/raft.h>
#include <holdfast/state_store.h>
#include <holdfast/statemachine.h>
#include <holdfast/when.h>

struct backup_source {
    const char *folder; /* NULL if the source is a single file. */
    /* The verified full backup from which the requested state is reconstructed. */
    struct backup_file file;
    /* The revision of the requested state.  If `replays` is true, the revision is known only after
     * backup_source_replay. */
    uint64_t revision;
    /* The highest revision that is recorded anywhere in the source, and when it was written.  A
     * restored cluster must give its new writes higher revisions. */
    struct moment newest;
    /* The requested state is known to be current up to this time. */
    uint64_t current_ms;
    /* True if log entries must be applied to `file` to get the requested state
     * (backup_source_replay). */
    bool replays;
    /* The revision or time that was asked for.  A relative time, such as "15m" for 15 minutes
     * ago, is stored as an absolute time. */
    struct when when;

    /* The remaining fields are private. */
    struct stored_backup chain;
    raft_index end; /* The index up to which the chain was found to be intact. */
    char path[SUMS_PATH_MAX];
};

/* Chooses and verifies the backup files that are needed to reconstruct a past state.
 *
 * `path` is a backup file or a folder of backups, and must stay valid while *out is in use.
 *
 * The argument `at` selects the state.  It is a revision or a time, as the user typed it, or NULL
 * for the newest state.  A revision is ambiguous if the cluster once lost its data and started
 * again empty.  Only the backups made after that new start are then searched for the revision.
 *
 * Returns the errors of backup_file_open, or ERR_BAD_REQUEST if the backups do not cover `at`. */
MUST_CHECK enum err backup_source_open(const char *path, const char *at, struct backup_source *out);
/* Reports that the requested time, source->when, is in the future or before the cluster's first
 * write.  The error text goes to source->file.message, and lists the times that can be restored.
 * Always returns ERR_BAD_REQUEST. */
MUST_CHECK enum err backup_source_refuse_time(struct backup_source *source);
/* Call this even if backup_source_open has failed. */
void backup_source_close(struct backup_source *source);

/* Brings `state` to the point in time that was passed to backup_source_open, by applying the
 * backup's log entries.  The caller must have loaded the data of source->file into `state`.  Checks
 * the result against the digests of the cluster's state that were saved with the entries, and then
 * flushes `state`.
 *
 * Sets *out to a new state machine, even after an error.  The caller must close `state` first, and
 * then free that state machine. */
MUST_CHECK enum err backup_source_replay(struct backup_source *source, struct state_store *state,
                                         struct statemachine **out);

typedef enum err backup_read_fn(void *arg, struct statemachine *sm, uint64_t revision);
/* Lets `fn` read the backed-up data.  `fn` gets a state machine, and must read the keys as of
 * `revision` (source->revision).  Fails if `fn` fails.
 *
 * If source->replays is set, the function first replays log entries onto a temporary copy of the
 * backup.  That copy needs space in $TMPDIR, or in /var/tmp if $TMPDIR is not set. */
MUST_CHECK enum err backup_source_read(struct backup_source *source, backup_read_fn *fn, void *arg);

/* Lists the backups in `folder`, newest first.  Returns 0 or an errno value.
 *
 * The backups are first sorted by the time in their file names.  A wrong clock can falsify that
 * time, so each run of readable backups with the same `timeline` id is then sorted by revision.
 * The id changes when a cluster is rebuilt from scratch, and so reuses revision numbers. */
int backup_source_list(const char *folder, struct stored_backup **out, size_t *n);
/* Returns the `timeline` id of the newest readable backup, or 0 if no backup is readable.  The id
 * changes when a cluster is rebuilt from scratch.  `backups` must come from backup_source_list. */
uint64_t backup_source_timeline(const struct stored_backup *backups, size_t n);

#endif
