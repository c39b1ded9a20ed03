/* access.h - authorization of operations.  op.h lists the permissions that each needs.
 *
 * Reads the state and modifies only the op; never completes it. */
#ifndef NODE_REQUESTS_ACCESS_H
#define NODE_REQUESTS_ACCESS_H

#include "../node_private.h"

#include <holdfast/err.h>
#include <holdfast/op.h>

enum access {
    ACCESS_GRANTED,
    ACCESS_REFUSED, /* op->err says why */
    ACCESS_LATER,   /* call access_admit once everything committed so far is applied */
    ACCESS_RECHECK, /* the same, for an op that the local state denies */
};

/* Checks an op before it waits, since the wait time would reveal a key's activity to unauthorized
 * clients.  Also wraps a write's command with its identity. */
enum access access_submit(struct node *node, struct op *op);
/* False: op->err says why. */
bool access_admit(struct node *node, struct op *op);
/* Checks against the current state.  OK, ERR_UNAUTHENTICATED, ERR_FORBIDDEN. */
enum err access_check(struct node *node, struct op *op);
/* A write was refused when it was applied: sets op->why. */
void access_explain(struct op *op, uint32_t failed_op);

#endif
