/* lock_token.h - lets the answer to a keepalive confirm the key of the lease's lock.
 *
 * A lock's key can be deleted while its lease lives, so a holder must check both.  A separate read
 * of the key would wait behind other clients' large writes, which a keepalive does not. */
#ifndef NODE_REQUESTS_LEASES_LOCK_TOKEN_H
#define NODE_REQUESTS_LEASES_LOCK_TOKEN_H

#include <node/shared/node_private.h>

/* Returns the fencing token of the lock for which REST has granted `lease`.  Returns 0 if that
 * lock's key is gone, or if this node cannot tell cheaply.  The client then reads the key. */
uint64_t lock_token_of_lease(struct node *node, uint64_t lease);

#endif
