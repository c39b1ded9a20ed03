/* op_dispatch.h - hands each client request, a `struct op`, to the module that serves it. */
#ifndef NODE_OP_DISPATCH_H
#define NODE_OP_DISPATCH_H

#include <node/op.h>
#include <node/shared/node_private.h>

/* A time that is later than every deadline. */
constexpr uint64_t EXPIRE_ALL = UINT64_MAX;

void op_dispatch_on_barrier_passed(struct node *node, struct op *op);
/* Fails the requests whose deadline has passed at `now_ms`.  A write that was already proposed ends
 * with the outcome "unknown". */
void op_dispatch_expire(struct node *node, uint64_t now_ms);
/* True if a request is pending that op_dispatch_expire could fail. */
bool op_dispatch_has_requests(const struct node *node);

#endif
