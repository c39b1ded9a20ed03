/* peer_identity.h - checks the cluster, the member id and the data directory of each message's
 * sender. */
#ifndef NODE_IDENTITY_PEER_IDENTITY_H
#define NODE_IDENTITY_PEER_IDENTITY_H

#include <node/shared/node_private.h>
#include <peer/peer.h>
#include <peer/refusal.h>
#include <wire/frame/envelope.h>

/* Decides whether to accept a message, judging by its header `envelope`. Unless the result is
 * VERDICT_ACCEPTED, fills `refusal`. */
enum verdict identity_check(struct node *node, const struct envelope *envelope,
                            struct refusal *refusal);

#endif
