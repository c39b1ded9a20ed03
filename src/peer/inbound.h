/* inbound.h - takes what peers send to this node's HTTP server. */
#ifndef PEER_INBOUND_H
#define PEER_INBOUND_H

#include "frame_body.h"
#include "peer_table.h"

#include <holdfast/http.h>

/* Whether a request is for the peer links, by its path. */
bool inbound_is_for_peers(const struct http_request *request);
void inbound_request(struct endpoint *endpoint, const struct peer_table *peers,
                     struct http_request *request);
/* Sends the challenges and closes the connections that the peers' incumbents ask for. */
void inbound_enforce_incumbents(struct endpoint *endpoint, struct peer_table *peers);
void inbound_close_all(struct endpoint *endpoint);
/* A request for another path on a node that serves nothing else. */
void inbound_refuse(struct http_request *request);
/* http_error_body_fn. */
size_t inbound_error_body(void *arg, int status, const char *code, const char *message, char *out,
                          size_t size);

/* ---- calling back connects a pair of nodes of which only one can dial the other.
 *
 * Say that B is behind NAT, and A's dial gets no response:
 *
 *     B -> A   greeting                          B's own stream, as always
 *     B <- A   "call back", a lane, a ticket     among the answers on that stream
 *     B -> A   greeting with the ticket          on a new connection
 *     B <- A   101, and then A's bodies          A's link uses it like a connection of its own
 *
 * The ticket is random and valid once, so a replayed greeting receives nothing.  A keeps probing
 * B's address, and goes back to a connection of its own when B answers there.  Refusals reach a
 * node only on connections that it has dialled for its own links. */

/* Asks for the calls that the links need, and starts those that peers have asked for. */
void call_back_run(struct endpoint *endpoint, struct peer_table *peers);

#endif
