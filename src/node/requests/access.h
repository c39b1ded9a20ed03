/* access.h - checks whether a client may make a request. op.h lists the permissions that each type
 * of request needs.
 *
 * These functions read the replicated state and modify only the request. They never complete the
 * request: that is up to the caller. */
#ifndef NODE_REQUESTS_ACCESS_H
#define NODE_REQUESTS_ACCESS_H

#include <base/err.h>
#include <base/slice.h>
#include <node/op.h>
#include <node/shared/node_private.h>

struct auth_identity;

enum access {
    ACCESS_GRANTED,
    ACCESS_REFUSED, /* The request must fail with the error in op->err. */
    /* The decision needs the latest state.  For example, a request to change the membership must
     * not be granted on outdated permissions.  Wait until this node has applied all entries that
     * are committed now, and then call access_admit to get the decision. */
    ACCESS_LATER,
    /* This node's copy of the permissions denies the request, but that copy may be out of date.
     * Wait briefly for this node to catch up with the leader, and then call access_admit. */
    ACCESS_RECHECK,
};

/* Checks the client's permissions for a newly submitted request.  If the request is a permitted
 * write, also adds the client's identity to the write's command.
 *
 * Call this before the request starts to wait for an event, such as a change to a key.  Otherwise
 * the timing of the refusal would reveal to an unauthorized client when the key changed. */
enum access access_submit(struct node *node, struct op *op);
/* Checks a request's permissions for the final time, after access_submit has postponed the decision
 * (ACCESS_LATER or ACCESS_RECHECK).  If the request is refused, returns false and sets
 * `op->err`. */
bool access_admit(struct node *node, struct op *op);
/* Checks the request's credential and permissions against this node's current state.  Returns OK,
 * ERR_UNAUTHENTICATED or ERR_FORBIDDEN.  Returns ERR_IMPORTING while an import from etcd hides the
 * keys from clients. */
enum err access_check(struct node *node, struct op *op);
/* Sets op->why to the missing permission, after the state machine has refused a write with
 * ERR_FORBIDDEN. `failed_op` is the index of the refused operation within the transaction. */
void access_explain(struct op *op, uint32_t failed_op);
/* After a write has failed with ERR_QUOTA_EXCEEDED, removes the quota from its result, unless the
 * client may list that quota.  Its use would reveal something of other clients' keys. */
void access_hide_quota(struct node *node, struct op *op);
/* Returns true if the client of `op`, which has been authenticated, has AREA_OPERATE. */
bool access_may_operate(struct node *node, const struct op *op);
/* Returns true if the client may know the quota of `prefix`.  `identity` is NULL if the client has
 * none in the state. */
bool access_shows_quota(const struct op *op, const struct auth_identity *identity,
                        struct slice prefix);

#endif
