/* backup_follow.h - continuous backup (`holdfast backup --follow`).  It saves every write to a
 * folder, so that the store can be restored to any point in time. */
#ifndef CLI_BACKUP_BACKUP_FOLLOW_H
#define CLI_BACKUP_BACKUP_FOLLOW_H

#include <cli/session/session.h>

#include <stdint.h>

/* A checkpoint is due when the entries since the last one are larger than both that checkpoint and
 * this minimum, which a restore replays in seconds. */
enum { CHECKPOINT_ENTRIES_BYTES_MIN = 256 * 1024 * 1024 };

/* What has happened since the last checkpoint. */
struct checkpoint_facts {
    uint64_t checkpoint_bytes, entries_bytes;
    uint64_t age_ms, age_max_ms;
    uint64_t first_version, version; /* The cluster version at that checkpoint, and now. */
};
/* Returns the reason for making a checkpoint, or NULL if none is due. */
const char *backup_follow_why_checkpoint(const struct checkpoint_facts *facts);

/* Backs up the cluster into `folder`, until a signal arrives or an error needs a person.  Keeps the
 * moments of the last `keep_ms`, or all if that is 0.  Returns the exit status. */
int backup_follow(struct session *session, const char *folder, uint64_t keep_ms);

#endif
