/* status.h - completes client requests, and adds the node's status, statistics or member list if
 * the request asks for them. */
#ifndef NODE_STATUS_H
#define NODE_STATUS_H

#include "node_private.h"

#include <holdfast/op.h>

/* Fills in the outputs that the op asks for, and calls its `done`, which may free the op. The
 * caller has set op->err. */
void status_complete(struct node *node, struct op *op);
/* For a request that must run on the leader. If another node leads and its client address is known,
 * completes the op with that address in op->status, and returns true. Otherwise returns false. */
bool status_redirect_to_leader(struct node *node, struct op *op);

#endif
