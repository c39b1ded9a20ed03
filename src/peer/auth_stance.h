/* auth_stance.h - compares the stances of two nodes on authentication (enum auth_stance). */
#ifndef PEER_AUTH_STANCE_H
#define PEER_AUTH_STANCE_H

#include <peer/frame_body.h>
#include <peer/peer.h>
#include <peer/refusal.h>

#include <stdbool.h>

enum auth_stance auth_stance_of(const struct endpoint *endpoint);
/* Returns false, and fills `refusal`, if `request` states the opposite of this node's stance. */
bool auth_stance_matches(const struct endpoint *endpoint, struct http_request *request,
                         struct refusal *refusal);

#endif
