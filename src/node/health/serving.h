/* serving.h - decides whether this node can serve clients, and which requests it must refuse
 * (node/obstacle.h). */
#ifndef NODE_HEALTH_SERVING_H
#define NODE_HEALTH_SERVING_H

#include <base/err.h>
#include <node/obstacle.h>
#include <node/shared/node_private.h>

/* A gate is a point at which the node may refuse a request: a request fails at a closed gate.  For
 * example, a stopping node closes GATE_DATA.  The table RULES in serving.c lists the conditions
 * that keep a node from serving, and the gates that each one closes.
 *
 * Some conditions, such as an unknown leader, close no gate, because requests can wait for the
 * condition to end.  A stale read need not even wait. */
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
     * example by releasing the lock that the request has acquired, and for a `resumed` read.  A
     * stopping node still accepts both. */
    GATE_CLEANUP = 1 << 3,
    /* Checked for reads, writes and watches that were admitted earlier and are still pending. */
    GATE_IN_FLIGHT = 1 << 4,
    /* Checked for whatever waits until this node applies more entries: a watch, a write with a
     * condition, a client in a lock's queue, or a read that the node is too far behind for.  Also
     * checked for a keepalive, and a write with `precedes_read`.  Any lasting fault of this node
     * closes the gate, so that those clients move to another node. */
    GATE_WAIT = 1 << 5,
};

/* Returns OK if all `gates` are open, so that this node may serve the request now.  Otherwise
 * returns the error with which to refuse the request. */
enum err serving_refusal(const struct node *node, unsigned gates);
/* Returns the first obstacle that closes one of the `gates`, or NULL. */
const struct obstacle *serving_obstacle_at(const struct node *node, unsigned gates);
/* Notes for how long this node has had a fault of its own.  Call it periodically. */
void serving_tick(struct node *node);
/* Lists all reasons why this node cannot serve clients now. */
void serving_obstacles(const struct node *node, struct obstacles *out);

#endif
