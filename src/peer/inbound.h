/* inbound.h - accepts the connections that peers open to this node's raft port, and passes their
 * messages to the node. */
#ifndef PEER_INBOUND_H
#define PEER_INBOUND_H

#include <http/http.h>
#include <peer/frame_body.h>
#include <peer/peer_table.h>

/* Returns true if the request's path is /raft/control or /raft/bulk, the paths on which peers send
 * messages. */
bool inbound_is_for_peers(const struct http_request *request);
/* Answers a request for which inbound_is_for_peers is true.  If the node accepts the sender and the
 * request asks for an upgrade, the connection stays open for the peer's messages. */
void inbound_request(struct endpoint *endpoint, const struct peer_table *peers,
                     struct http_request *request);
/* Returns true unless a rule for protections refuses the sender of `request`.  Otherwise replies
 * with a refusal. */
bool inbound_check_auth(struct endpoint *endpoint, struct http_request *request);
/* Calls on_turned_away (peer.h). */
void inbound_report_turned_away(const struct endpoint *endpoint, const char *from);
void inbound_close_all(struct endpoint *endpoint);
/* Replies with status 404, for a path that this node does not serve on its raft port. */
void inbound_refuse(struct http_request *request);
/* Formats the JSON body of an error response on the raft port.  This is the HTTP server's
 * http_error_body_fn (http.h). */
size_t inbound_error_body(void *arg, int status, const char *code, const char *message, char *out,
                          size_t size);

/* ---- Calling back
 *
 * Each node normally sends on connections that it has opened itself.  If A cannot connect to B, for
 * example because B is behind NAT, then A asks B to open the connection instead:
 *
 *     B -> A   HTTP upgrade request              B opens its own connection, as always
 *     B <- A   "call back", with a nonce        A asks on that connection
 *     B -> A   HTTP upgrade request with nonce  B opens a second connection
 *     B <- A   status 101, then A's messages     A uses it like a connection of its own
 *
 * The nonce is a random number that is valid once, so a replayed request receives no messages.  A
 * keeps trying B's address, and returns to a connection of its own when B answers there.  A node
 * learns that a peer refuses it only on connections that it opened for its own messages. */

/* Handles both sides of "calling back".  Call at the end of each event loop iteration. */
void call_back_run(struct endpoint *endpoint, struct peer_table *peers);

#endif
