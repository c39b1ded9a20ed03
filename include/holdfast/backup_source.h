/* backup_source.h - reconstructs the state at a given moment from a backup file or a folder of
 * backups, for `holdfast restore`, `export --backup` and `doctor --backup`.  There are two ways.
 *
 * *Replaying* starts from a copy of an earlier full backup, and applies the log entries that were
 * saved after it (backup_chain.h).  This gives the exact state.
 *
 * *Rolling back* starts from a later backup, and undoes changes using the history inside that
 * backup.  The history covers only keys, so leases, roles and tokens stay as they are in the later
 * backup.  Rolling back is used for a single file, and for a moment that replaying cannot reach.
 *
 * After an error, file.message says what is wrong, and backup_file_fail prints that message. */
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
    /* The highest revision that is recorded anywhere in the source, and its time.  A restored
     * cluster must continue above that revision. */
    struct moment newest;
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

/* Prepares to reconstruct the state at the moment `at`, by choosing and verifying backup files.
 *
 * `path` is a backup file or a folder of backups, and must stay valid while *out is in use.
 *
 * `at` is a revision or a time, as the user typed it, or NULL for the newest moment.  A cluster
 * that is rebuilt from scratch reuses revision numbers.  If a folder has backups from before and
 * after such a rebuild, a revision is looked up only in those from after it.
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
 * backup's log entries.  `state` must be a copy of source->file.  Checks the result against the
 * digest that the cluster had, and then flushes `state`.
 *
 * Sets *out to a new state machine, even after an error.  The caller must close `state` first, and
 * then free that state machine. */
MUST_CHECK enum err backup_source_replay(struct backup_source *source, struct state_store *state,
                                         struct statemachine **out);

/* backup_source_read lets `fn` read the backed-up data.  It calls `fn` with a state machine and the
 * revision at which to read it (source->revision), and fails if `fn` fails.
 *
 * If source->replays is set, the function first replays log entries onto a temporary copy of the
 * backup.  That copy needs space in $TMPDIR, or in /var/tmp if $TMPDIR is not set. */
typedef enum err backup_read_fn(void *arg, struct statemachine *sm, uint64_t revision);
MUST_CHECK enum err backup_source_read(struct backup_source *source, backup_read_fn *fn, void *arg);

/* Lists the backups in `folder`, newest first.  Returns 0 or an errno value.
 *
 * The order is by the time in the file name.  A wrong clock can falsify that time, so adjacent
 * backups are reordered by revision if their revisions are comparable.  They are not comparable
 * if the cluster was rebuilt from scratch in between (their `timeline` ids differ). */
int backup_source_list(const char *folder, struct stored_backup **out, size_t *n);
/* Returns the `timeline` (the id of the history of revisions) of the newest readable backup, or
 * 0 if no backup is readable.  `backups` must come from backup_source_list. */
uint64_t backup_source_timeline(const struct stored_backup *backups, size_t n);

#endif
