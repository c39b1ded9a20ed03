/* backup_source.h - gives the state at a moment, from a backup file, a folder of full backups
 * (backup_folder.h) or a continuous backup (backup_listing.h).
 *
 * The result is the state that was asked for, or a refusal that names the choices.  After an error,
 * backup_source.file.message says what is wrong, and backup_file_fail prints that message. */
#ifndef BACKUP_BACKUP_SOURCE_H
#define BACKUP_BACKUP_SOURCE_H

#include <backup/backup_checksums.h>
#include <backup/backup_file.h>
#include <backup/backup_listing.h>
#include <base/config/when.h>
#include <base/err.h>
#include <raft/raft.h>
#include <statemachine/statemachine.h>
#include <storage/state_store.h>

struct backup_source {
    const char *folder; /* NULL if the source is a single file. */
    uint64_t run;       /* The number of the chosen run, or 0 if the backup is not continuous. */
    /* The verified full backup from which the requested state is reconstructed. */
    struct backup_file file;
    /* True if log entries must be applied to `file` to get the requested state.  `revision` and
     * `current_ms` are then known only after backup_source_replay. */
    bool replays;
    /* The revision of the requested state.  For a single file, it may be in the file's history. */
    uint64_t revision;
    uint64_t current_ms; /* The requested state is known to be current up to this time. */
    /* The highest revision that is recorded anywhere in the source, and when it was written.  A
     * restored cluster must give its new writes higher revisions. */
    struct moment newest;
    struct when when; /* What was asked for.  An unambiguous age is stored as a time. */

    /* The remaining fields are private. */
    struct backup_listing listing;
    const struct backup_run *chosen;
    raft_index end; /* The replay ends at this index, or earlier at the requested revision. */
    bool is_dated;  /* True if a segment shows that no entry lies between `end` and `current_ms`. */
    bool is_pinned;
    int pin;
    char path[SUMS_PATH_MAX];
};

/* Chooses and verifies the files that a state needs.  `path` must stay valid while *out is in use.
 * `at` is the value of --at, or NULL for the newest state.  `run` is the value of --run, or 0.
 *
 * Returns the errors of backup_file_open, or ERR_BAD_REQUEST if the flags name no state or
 * several. */
MUST_CHECK enum err backup_source_open(const char *path, const char *at, uint64_t run,
                                       struct backup_source *out);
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

/* A state that release 0.2.0 has saved lacks the time of its last entry, from which the keys' own
 * times to live go on.  This gives `sm`, the requested state, a time at which it was still current,
 * if the backup records one.  Otherwise the time stays unknown. */
void backup_source_estimate_time(const struct backup_source *source, struct statemachine *sm);

typedef enum err backup_read_fn(void *arg, struct statemachine *sm, uint64_t revision);
/* Lets `fn` read the backed-up data.  `fn` gets a state machine, and must read the keys as of
 * `revision` (source->revision).  Fails if `fn` fails.
 *
 * If source->replays is set, the function first replays log entries onto a temporary copy of the
 * backup.  That copy needs space in $TMPDIR, or in /var/tmp if $TMPDIR is not set. */
MUST_CHECK enum err backup_source_read(struct backup_source *source, backup_read_fn *fn, void *arg);

#endif
