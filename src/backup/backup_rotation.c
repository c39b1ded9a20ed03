/* backup_rotation.c - decides which old backups `holdfast backup --keep` deletes.  Of the backups
 * that the new one makes obsolete, the most recent ones are kept. */
#include <backup/backup_rotation.h>

#include <string.h>

enum backup_fate backup_rotation_compare(struct backup_position old, struct backup_position newest)
{
    if (old.timeline != newest.timeline)
        return BACKUP_OTHER_TIMELINE;
    return old.revision > newest.revision ? BACKUP_LATER_REVISION : BACKUP_EXPIRED;
}

/* Backups are ordered by name, and a name contains the time of the backup.  Suppose that a wrong
 * clock has dated some backups in the future.  If we simply kept the last `keep` names, we would
 * keep those backups and delete the really recent ones.
 *
 * We cannot tell whether the clock was wrong then or is wrong now.  So we apply the limit `keep`
 * separately to two groups: the names before that of the backup just made (`newest`), and the names
 * after it. */
void backup_rotation_decide(const struct stored_backup *backups, size_t n,
                            const struct stored_backup *newest, uint64_t keep,
                            enum backup_fate *fates)
{
    uint64_t named_later = 0, named_earlier = 0;
    for (size_t i = 0; i < n; i++) {
        int order = strcmp(backups[i].name, newest->name);
        if (order == 0)
            fates[i] = BACKUP_RECENT;
        else if (!backups[i].is_readable)
            fates[i] = BACKUP_UNREADABLE;
        else
            fates[i] = backup_rotation_compare(backups[i].position, newest->position);
        if (fates[i] != BACKUP_EXPIRED)
            continue;
        uint64_t *n_in_group = order > 0 ? &named_later : &named_earlier;
        *n_in_group += 1;
        if (*n_in_group < keep)
            fates[i] = BACKUP_RECENT;
    }
}
