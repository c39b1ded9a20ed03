/* status.h - completes operations and fills in their optional outputs. */
#ifndef NODE_STATUS_H
#define NODE_STATUS_H

#include "node_private.h"

#include <holdfast/op.h>

void status_complete(struct node *node, struct op *op);
/* True: the op is completed, and its submitter knows where the leader is. */
bool status_redirect_to_leader(struct node *node, struct op *op);

#endif
