/* status.h - completes a client's request.  A request may also ask for the node's status,
 * statistics or member list, and this module adds that information to the result. */
#ifndef NODE_STATUS_H
#define NODE_STATUS_H

#include <node/op.h>
#include <node/shared/node_private.h>

/* Completes the request `op`, whose `err` the caller has set.  Fills in the optional outputs that
 * the request asks for, such as op->stats, and then calls op->done, which may free `op`. */
void status_complete(struct node *node, struct op *op);
/* Redirects a request that must run on the leader.  If another node leads and its client address is
 * known, completes `op` with that address in op->status, and returns true.  Otherwise returns
 * false. */
bool status_redirect_to_leader(struct node *node, struct op *op);

#endif
