/* serving.h - whether this node can serve clients, and which requests it refuses if it cannot. Each
 * reason why it cannot, such as an unknown leader, is an *obstacle* (holdfast/obstacle.h). */
#ifndef NODE_HEALTH_SERVING_H
#define NODE_HEALTH_SERVING_H

#include "../node_private.h"

#include <holdfast/err.h>
#include <holdfast/obstacle.h>

/* A gate is a point at which the node may refuse a request.  All gates are open while the node can
 * serve.  When it cannot, the reason decides which gates close (RULES in serving.c).  For example,
 * a stopping node closes GATE_DATA.  A request fails at a closed gate.
 *
 * Some reasons, such as an unknown leader, close no gate.  Requests then wait until the node can
 * serve again, except for stale reads, which are answered at once. */
enum gate {
    /* Checked for each new request that a client sends directly to this node, except for status
     * requests and member changes. */
    GATE_CLIENT = 1 << 0,
    /* Checked when a client of this node submits a request to change the members or the leader. */
    GATE_MEMBER_CHANGE = 1 << 1,
    /* This gate is checked for each new read, write, watch or snapshot request, whether it comes
     * from a client, a peer or the node itself. */
    GATE_DATA = 1 << 2,
    /* Checked instead of GATE_DATA for a write that cleans up after an abandoned request, for
     * example by releasing the lock that the request has acquired.  A stopping node still accepts
     * those writes. */
    GATE_CLEANUP = 1 << 3,
    /* Checked for reads, writes and watches that were admitted earlier and are still pending. */
    GATE_IN_FLIGHT = 1 << 4,
};

/* Returns the error with which to refuse the kind of request that is checked at `gate`, or OK if
 * this node may serve such requests now. */
enum err serving_refusal(const struct node *node, enum gate gate);
/* Lists all reasons why this node cannot serve clients now. */
void serving_obstacles(const struct node *node, struct obstacles *out);

#endif
