/* status.h - completes operations and fills in their optional outputs: node_status, node_stats and
 * the like in holdfast/node.h. */
#ifndef NODE_STATUS_H
#define NODE_STATUS_H

#include "node_private.h"

void status_complete(struct node *node, struct op *op);
/* True: the op is completed, and its submitter knows where the leader is. */
bool status_redirect_to_leader(struct node *node, struct op *op);

#endif
