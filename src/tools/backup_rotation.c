/* backup_rotation.c - the rule of `holdfast backup --keep`; backup_rotation.h explains it. */
#include <holdfast/backup_rotation.h>

#include <string.h>

enum backup_fate backup_rotation_compare(struct backup_position old, struct backup_position newest)
{
    if (old.timeline != newest.timeline)
        return BACKUP_OTHER_TIMELINE;
    return old.revision > newest.revision ? BACKUP_LATER_REVISION : BACKUP_EXPIRED;
}

/* A name that is later than the newest backup's comes from a clock that was wrong then, or is wrong
 * now.  The recent backups may be on either side, so `keep` applies to each side separately. */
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
        uint64_t *on_this_side = order > 0 ? &named_later : &named_earlier;
        if (fates[i] == BACKUP_EXPIRED && ++*on_this_side < keep)
            fates[i] = BACKUP_RECENT;
    }
}
