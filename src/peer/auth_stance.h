/* auth_stance.h - sends this node's stance in its greetings, and judges a peer's. */
#ifndef PEER_AUTH_STANCE_H
#define PEER_AUTH_STANCE_H

#include <auth/stance.h>
#include <peer/frame_body.h>
#include <peer/peer.h>
#include <peer/refusal.h>

/* Returns the stance that this node's greetings state now. */
enum auth_stance auth_stance_own(const struct endpoint *endpoint);
/* Returns true if the node refuses every request on its raft port. */
bool auth_stance_admits_nobody(const struct endpoint *endpoint);
/* Returns false, and fills `refusal`, if a rule for protections refuses the sender of `request`. */
bool auth_stance_admits(const struct endpoint *endpoint, struct http_request *request,
                        struct refusal *refusal);

#endif
