/* backup_follow.h - continuous backup (`holdfast backup --follow`).  It saves every write to a
 * folder, so that the store can be restored to any point in time. */
#ifndef CLI_BACKUP_FOLLOW_H
#define CLI_BACKUP_FOLLOW_H

#include "session.h"

#include <stdint.h>

/* A chain is a full backup plus the log entries that follow it.  A new chain begins when the size
 * of the entries reaches both the size of the full backup and CHAIN_ENTRIES_BYTES_MIN.  Without the
 * minimum, a small store would download a new full backup all the time.  A restore replays 256 MiB
 * of entries in seconds. */
enum { CHAIN_ENTRIES_BYTES_MIN = 256 * 1024 * 1024 };

/* The facts that decide whether a chain (backup_chain.h) should be replaced by a new one. */
struct chain_facts {
    uint64_t backup_bytes, entries_bytes; /* The sizes of the full backup and of the entries. */
    uint64_t age_ms, age_max_ms;
    uint64_t first_version, version; /* The cluster version when the chain began, and now. */
};
/* Returns the reason for beginning a new chain, or NULL if the current one should continue. */
const char *backup_follow_why_new_chain(const struct chain_facts *facts);

/* Backs up the cluster continuously into `folder`, until a signal arrives.  Returns the exit
 * status. */
int backup_follow(struct session *session, const char *folder);

#endif
