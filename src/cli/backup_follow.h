/* backup_follow.h - holdfast backup --follow keeps a folder from which any moment can be restored.
 */
#ifndef CLI_BACKUP_FOLLOW_H
#define CLI_BACKUP_FOLLOW_H

#include "session.h"

#include <stdint.h>

/* A chain is never replaced because of its size before its entries take this much.  They are
 * replayed in seconds, and a small store should not be downloaded all the time. */
enum { CHAIN_ENTRIES_BYTES_MIN = 256 * 1024 * 1024 };

/* The facts that decide whether a chain (backup_chain.h) should be replaced by a new one. */
struct chain_facts {
    uint64_t backup_bytes, entries_bytes; /* The sizes of the full backup and of the entries. */
    uint64_t age_ms, age_max_ms;
    uint64_t first_version, version; /* The cluster version when the chain began, and now. */
};
/* Returns the reason for beginning a new chain, or NULL if the current one should continue. */
const char *backup_follow_why_new_chain(const struct chain_facts *facts);

/* Follows the cluster until a signal arrives, and returns the exit status. */
int backup_follow(struct session *session, const char *folder);

#endif
