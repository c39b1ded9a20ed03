/* access.h - checks whether a client may make a request. op.h lists the permissions that each type
 * of request needs.
 *
 * These functions read the replicated state and modify only the request. They never complete the
 * request: that is up to the caller. */
#ifndef NODE_REQUESTS_ACCESS_H
#define NODE_REQUESTS_ACCESS_H

#include "../node_private.h"

#include <holdfast/err.h>
#include <holdfast/op.h>

enum access {
    ACCESS_GRANTED,
    ACCESS_REFUSED, /* The request must fail with the error in op->err. */
    /* The permissions must be checked against the latest state.  Call access_admit once this node
     * has applied all entries that are committed now. */
    ACCESS_LATER,
    /* This node's state denies the request, but may be out of date. Call access_admit once this
     * node has caught up, and wait only briefly for that. */
    ACCESS_RECHECK,
};

/* Checks a newly submitted request. This must happen before the request waits for anything, because
 * the length of the wait would reveal a key's activity to an unauthorized client. If the request is
 * a permitted write, also adds the client's identity to its command. */
enum access access_submit(struct node *node, struct op *op);
/* Makes the final access decision for a request for which access_submit returned ACCESS_LATER or
 * ACCESS_RECHECK.  If the request is refused, returns false and sets `op->err`. */
bool access_admit(struct node *node, struct op *op);
/* Checks the request against this node's current state. Returns OK, ERR_UNAUTHENTICATED,
 * ERR_FORBIDDEN, or ERR_IMPORTING while an import hides the keys. */
enum err access_check(struct node *node, struct op *op);
/* Sets op->why to the missing permission, after the state machine has refused a write with
 * ERR_FORBIDDEN. `failed_op` is the index of the refused operation within the transaction. */
void access_explain(struct op *op, uint32_t failed_op);

#endif
