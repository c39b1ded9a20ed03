/* backup_retention.h - removes the files of a continuous backup that no moment within --keep needs.
 *
 * Time is counted backwards from the end of the folder, through the segments.  So no clock is read,
 * and neither a gap nor a step of the cluster's clock makes anything expire.  Two intact
 * checkpoints and the entries since the older one always stay.  So do the runs that have another
 * timeline than the newest run. */
#ifndef BACKUP_BACKUP_RETENTION_H
#define BACKUP_BACKUP_RETENTION_H

#include <backup/backup_listing.h>
#include <raft/raft.h>

/* What lies before this log index in listing->runs[run] has expired, and so have the earlier runs
 * of the same timeline.  A zeroed cut keeps everything. */
struct retention_cut {
    size_t run;
    raft_index index;
};

typedef bool checkpoint_test_fn(const struct backup_listing *listing, const struct backup_run *run,
                                const struct checkpoint *checkpoint);

/* Does no I/O itself.  Calls `is_intact` for each checkpoint on which the cut relies. */
struct retention_cut backup_retention_decide(const struct backup_listing *listing, uint64_t keep_ms,
                                             checkpoint_test_fn *is_intact);
/* Removes the expired files, and counts them in *removed.  Returns 0 or an errno value. */
int backup_retention_apply(const char *folder, uint64_t keep_ms, uint64_t *removed);

#endif
