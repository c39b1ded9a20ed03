/* serving.h - whether this node can serve clients, and which requests it refuses if it cannot
 * (docs/internals/HEALTH.md, "Whether a node can serve"). */
#ifndef NODE_HEALTH_SERVING_H
#define NODE_HEALTH_SERVING_H

#include "../node_private.h"

#include <holdfast/err.h>
#include <holdfast/obstacle.h>

/* The places at which a request may be refused.  An obstacle that closes no gate lets requests wait
 * for its end, and leaves stale reads possible. */
enum gate {
    /* A new request of this node's own clients, except for status requests and member changes. */
    GATE_CLIENT = 1 << 0,
    /* A new request of this node's own clients to change the members or the leader. */
    GATE_MEMBER_CHANGE = 1 << 1,
    /* A new read, write, watch or copy of the state: for a client, a peer or the node itself. */
    GATE_DATA = 1 << 2,
    /* Instead of GATE_DATA: a write that releases what an abandoned request has acquired. */
    GATE_CLEANUP = 1 << 3,
    /* Reads, writes and watches that were accepted before the obstacle arose. */
    GATE_IN_FLIGHT = 1 << 4,
};

/* The error for requests at this gate; OK if the gate is open. */
enum err serving_refusal(const struct node *node, enum gate gate);
void serving_obstacles(const struct node *node, struct obstacles *out);

#endif
