/* leadership.h - decides when this node *yields*, that is, transfers its leadership to a better
 * suited member, and chooses that member (docs/internals/HEALTH.md). */
#ifndef NODE_HEALTH_LEADERSHIP_H
#define NODE_HEALTH_LEADERSHIP_H

#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <wire/configuration.h>

/* Why a leader wants to hand over. The reasons up to YIELD_STOPPING are routine, and the later ones
 * are logged as warnings. */
enum yield_reason {
    YIELD_REQUESTED,
    YIELD_REMOVED,
    YIELD_PRIORITY,
    YIELD_STOPPING,
    YIELD_DISK,
    YIELD_SPACE,
    YIELD_DEFRAGMENTING,
    YIELD_DEGRADED,
    YIELD_DUPLICATED,
};

struct yield {
    enum yield_reason reason;
    /* The member that must become the next leader, or 0 if any member may. */
    raft_id id;
    /* Unless this is NULL, the successor must be a voter in this configuration. */
    const struct configuration *voter_in;
    /* The successor must have at least this much free space. */
    uint64_t free_bytes;
};

void leadership_start(struct node *node);
/* Hands over the leadership if this node is unhealthy, or if a healthy member has a higher
 * priority. Also keeps the node from campaigning while it is unfit to lead. */
void leadership_run(struct node *node);

/* Starts to transfer the leadership to the best member that meets the conditions in `yield`.
 * Returns that member, or the target of a transfer that is already running.  Returns 0 if this node
 * is not the leader, if no member qualifies, or if a transfer with the same `yield.reason` was
 * tried too recently. */
raft_id leadership_yield(struct node *node, struct yield yield);

/* Whether some voter is healthy enough to take over from this leader. If so, a leader that is
 * shutting down waits for the transfer. */
bool leadership_has_successor(const struct node *node);

#endif
