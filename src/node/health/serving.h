/* serving.h - whether this node can serve clients, and which requests it refuses if it cannot. Each
 * reason why it cannot, such as an unknown leader, is an *obstacle* (holdfast/obstacle.h). */
#ifndef NODE_HEALTH_SERVING_H
#define NODE_HEALTH_SERVING_H

#include "../node_private.h"

#include <holdfast/err.h>
#include <holdfast/obstacle.h>

/* The points at which the node checks whether to refuse a request. Each reason for not serving
 * refuses requests at some of these points, or at none. Requests that are not refused wait until
 * the node can serve again, and stale reads are answered at once. */
enum gate {
    /* Checked for each new request of a local client, except for status requests and member
     * changes. */
    GATE_CLIENT = 1 << 0,
    /* Checked for each new request of a local client to change the members or the leader. */
    GATE_MEMBER_CHANGE = 1 << 1,
    /* Checked for each new read, write, watch or snapshot, whether a client, a peer or the node
     * itself has asked for it. */
    GATE_DATA = 1 << 2,
    /* Checked instead of GATE_DATA for a write that releases what an abandoned request has
     * acquired, such as a lock. A stopping node still accepts those writes. */
    GATE_CLEANUP = 1 << 3,
    /* Checked for the reads, writes and watches that are already pending. */
    GATE_IN_FLIGHT = 1 << 4,
};

/* Returns the error with which requests are refused at the check `gate`, or OK if they may pass. */
enum err serving_refusal(const struct node *node, enum gate gate);
/* Lists all reasons why this node cannot serve clients now. */
void serving_obstacles(const struct node *node, struct obstacles *out);

#endif
