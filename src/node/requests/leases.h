/* leases.h - keepalives and expiry. */
#ifndef NODE_REQUESTS_LEASES_H
#define NODE_REQUESTS_LEASES_H

#include "../node_private.h"

#include <holdfast/op.h>

void leases_start(struct node *node);
/* Turn an OP_KEEPALIVE into its command, and that command's result into its own. */
void leases_encode_keepalive(struct op *op);
void leases_decode_keepalive(struct op *op);
void leases_take_keepalives(struct node *node); /* on the leader, from the queue of writes */
/* A majority has confirmed that this node led when the op arrived.  False: it is no keepalive. */
bool leases_confirmed(struct node *node, struct op *op);

void leases_run(struct node *node); /* proposes the end of expired leases */
uint64_t leases_deadline(const struct node *node);

#endif
