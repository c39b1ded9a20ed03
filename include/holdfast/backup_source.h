/* backup_source.h - finds the state of one moment in a backup file or in a folder of backups, for
 * `holdfast restore`, `export --backup` and `doctor --backup`.
 *
 * There are two ways to reach a moment.  *Replaying* applies a chain's log entries
 * (backup_chain.h) to a copy of its full backup, and gives the exact state.  *Rolling back* uses
 * the history inside a later backup.  That history has only keys, so leases, roles and tokens stay
 * as they are in the later backup.  It is used for a single file, and for a moment that no chain of
 * a folder covers.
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
    const char *folder;      /* NULL if the source is a single file. */
    struct backup_file file; /* The verified full backup from which the moment is reached. */
    /* The revision of the moment.  If `replays` is true, backup_source_replay sets this field. */
    uint64_t revision;
    /* The highest revision that the file or the folder knows of.  A restored cluster must continue
     * above that revision. */
    struct moment newest;
    bool replays; /* True if backup_source_replay is needed to reach the moment. */
    /* The moment that was asked for.  An age has been converted to a time. */
    struct when when;

    /* The remaining fields are private. */
    struct stored_backup chain;
    raft_index end; /* The index up to which the chain was found to be intact. */
    char path[SUMS_PATH_MAX];
};

/* Chooses and verifies the files that are needed for the moment `at`, the value of --at.  If `at`
 * is NULL, the newest moment is meant.  `path` must stay valid while *out is in use.  Returns the
 * errors of backup_file_open, or ERR_BAD_REQUEST if the source does not cover the moment. */
MUST_CHECK enum err backup_source_open(const char *path, const char *at, struct backup_source *out);
/* Call this even if backup_source_open has failed. */
void backup_source_close(struct backup_source *source);

/* Replays the entries up to the moment, checks the result against the digest that the cluster had,
 * and flushes it.  `state` must be a copy of source->file.  Sets *out to a new state machine, even
 * after an error.  The caller frees that state machine after it has closed `state`. */
MUST_CHECK enum err backup_source_replay(struct backup_source *source, struct state_store *state,
                                         struct statemachine **out);

/* Calls `fn` with a state machine in which the moment can be read at source->revision, and returns
 * the error of `fn`.  A replay needs space for a copy of the data in $TMPDIR, or else in
 * /var/tmp. */
typedef enum err backup_read_fn(void *arg, struct statemachine *sm, uint64_t revision);
MUST_CHECK enum err backup_source_read(struct backup_source *source, backup_read_fn *fn, void *arg);

/* Lists the backups in `folder` with the newest first, like backup_folder_list.  Among backups of
 * the same timeline the revision decides, because a wrong clock can give them misleading names.
 * Returns 0 or an errno value. */
int backup_source_list(const char *folder, struct stored_backup **out, size_t *n);
/* Returns the timeline to which a revision in --at refers: that of the newest readable backup in a
 * list from backup_source_list.  Returns 0 if no backup is readable. */
uint64_t backup_source_timeline(const struct stored_backup *backups, size_t n);

#endif
