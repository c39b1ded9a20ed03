/* leadership.h - the one place where a leader yields (docs/internals/HEALTH.md). */
#ifndef NODE_HEALTH_LEADERSHIP_H
#define NODE_HEALTH_LEADERSHIP_H

#include "../node_private.h"

#include <holdfast/raft.h>
#include <holdfast/wire.h>

enum yield_reason {
    YIELD_REQUESTED,
    YIELD_REMOVED,
    YIELD_PRIORITY,
    YIELD_STOPPING,
    YIELD_DISK,
    YIELD_SPACE,
    YIELD_DEFRAGMENTING,
    YIELD_DEGRADED,
};

struct yield {
    enum yield_reason reason;
    /* What else the successor must be or have; each may be 0. */
    raft_id id;
    const struct configuration *voter_in;
    uint64_t free_bytes;
};

void leadership_start(struct node *node);
/* Yields if this node's own health demands it.  Keeps it from campaigning while it cannot lead. */
void leadership_run(struct node *node);

/* Transfers the leadership to the best member that would do better.  Returns the target of the
 * transfer in progress, which may be an earlier one.  0: there is no such member, or the last
 * attempt was too recent. */
raft_id leadership_yield(struct node *node, struct yield yield);

/* A stopping leader has a member to wait for. */
bool leadership_has_successor(const struct node *node);

#endif
