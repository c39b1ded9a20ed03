/* backup_rotation.h - decides which old backups a new one may take the place of.  No I/O.
 *
 * Age alone is not enough.  A cluster that has lost all its disks starts again empty, and a week of
 * its daily backups would push out every backup that has data.  So a new backup displaces only
 * backups that it continues: those of its own timeline, up to its own revision.  A restored or
 * recovered cluster keeps its ancestor's timeline and jumps to a higher revision, so it continues
 * the ancestor's backups.  A cluster that began empty has a new timeline. */
#ifndef HOLDFAST_BACKUP_ROTATION_H
#define HOLDFAST_BACKUP_ROTATION_H

#include <holdfast/backup_file.h>
#include <holdfast/backup_folder.h>

enum backup_fate {
    BACKUP_RECENT,  /* kept as one of the newest */
    BACKUP_EXPIRED, /* to be deleted */
    /* The others are protected: kept at any age, and not counted among the newest. */
    BACKUP_OTHER_TIMELINE,
    BACKUP_LATER_REVISION,
    BACKUP_UNREADABLE, /* it may be from a later release, or belong to another user */
};

/* BACKUP_EXPIRED if `newest` continues `old`; otherwise the reason why `old` is protected. */
enum backup_fate backup_rotation_compare(struct backup_position old, struct backup_position newest);

/* Fills `fates`, one for each of the `n` backups, which are ordered as by backup_folder_list.
 * `newest` was just made, and may be among them.  `keep` is at least 1, and includes `newest`. */
void backup_rotation_decide(const struct stored_backup *backups, size_t n,
                            const struct stored_backup *newest, uint64_t keep,
                            enum backup_fate *fates);

#endif
