/* backup_rotation.h - decides which old backups `holdfast backup --keep` may delete after it has
 * made a new one.  It does no I/O.
 *
 * Deleting by age alone would be unsafe.  A cluster that has lost all its disks starts again empty,
 * and a week of its daily backups would push out every backup that has data.
 *
 * So each backup has a *timeline*, the id of one sequence of revisions.  An old backup may be
 * deleted only if the new backup continues its history: both have the same timeline, and the old
 * backup's revision is not higher than the new backup's.
 *
 * A cluster that begins empty gets a new timeline.  A restored or recovered cluster keeps the old
 * cluster's timeline and skips to a higher revision, so its backups do replace those of the old
 * cluster. */
#ifndef BACKUP_BACKUP_ROTATION_H
#define BACKUP_BACKUP_ROTATION_H

#include <backup/backup_file.h>
#include <backup/backup_folder.h>

enum backup_fate {
    BACKUP_RECENT,  /* The backup is kept, because it is one of the newest. */
    BACKUP_EXPIRED, /* The backup is to be deleted. */
    /* The values below are reasons to protect a backup.  A protected backup is kept at any age, and
     * does not count toward the number given with --keep. */
    BACKUP_OTHER_TIMELINE,
    BACKUP_LATER_REVISION,
    /* The file cannot be read.  It may be from a later release, or belong to another user. */
    BACKUP_UNREADABLE,
};

/* Returns BACKUP_EXPIRED if the backup `newest` makes the backup `old` obsolete, and otherwise the
 * reason to keep `old`. */
enum backup_fate backup_rotation_compare(struct backup_position old, struct backup_position newest);

/* Decides which of the `n` backups to keep and which to delete, and stores the decision for
 * backups[i] in fates[i].  `backups` must be in descending order of name, which normally puts the
 * newest first.
 *
 * `newest` is the backup that was just made, and may be in the list.  `keep` is the number of
 * backups to keep, including `newest`, and is at least 1. */
void backup_rotation_decide(const struct stored_backup *backups, size_t n,
                            const struct stored_backup *newest, uint64_t keep,
                            enum backup_fate *fates);

#endif
