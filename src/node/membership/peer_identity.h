/* peer_identity.h - verifies a sender's id and data directory. */
#ifndef NODE_MEMBERSHIP_PEER_IDENTITY_H
#define NODE_MEMBERSHIP_PEER_IDENTITY_H

#include "../node_private.h"

#include <holdfast/envelope.h>
#include <holdfast/peer.h>

/* Unless it is accepted, `why` (REFUSAL_MAX bytes) gets a message. */
enum verdict identity_check(struct node *node, const struct envelope *envelope, char *why);

#endif
