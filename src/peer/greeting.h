/* greeting.h - a greeting is the HTTP request that opens a connection to a peer.  These functions
 * write its headers and interpret the response (docs/internals/PROTOCOL.md, "Connections"). */
#ifndef PEER_GREETING_H
#define PEER_GREETING_H

#include "claim.h"
#include "frame_body.h"
#include "incumbent.h"

#include <holdfast/http_client.h>
#include <holdfast/limits.h>
#include <holdfast/raft.h>

/* The headers contain one address and up to two claims.  384 bytes are enough for all header names
 * and the remaining short values. */
enum { GREETING_HEADERS_MAX = ADDRESS_MAX + 2 * CLAIM_TEXT_SIZE + 384 };

/* Writes the request's header lines to `out`.  `extra` holds additional lines, or is "".
 *
 * `rival` is the signed claim (claim.h) of the process that this node has accepted as the peer, or
 * an empty claim.  If the request reaches a copy of that process, the claim tells the copy that the
 * original is running.  A copy that cannot connect to this node has no other way to learn that. */
void greeting_write_headers(const struct endpoint *endpoint, const char *extra,
                            const struct claim *rival, char out[GREETING_HEADERS_MAX]);

/* ---- Reading the response.  These functions require `response->failure` to be HTTP_CLIENT_OK. */

/* Returns false if the response comes from a program other than a Holdfast node, such as a router
 * or a proxy. */
bool greeting_is_answered_by_node(const struct http_client_response *response);
/* Returns true if the peer says that it is connected to another process with this node's id. */
bool greeting_is_contested(const struct http_client_response *response);
/* Returns the signed claim of another process with this node's id, which the peer has relayed.
 * Returns an empty claim if the response has none. */
struct claim greeting_rival(const struct http_client_response *response);
/* Returns the random number that identifies the responding process, or 0 if the response has
 * none. */
uint64_t greeting_process(const struct http_client_response *response);
/* Describes the process that has accepted the connection, for incumbent_judge.  Returns a zeroed
 * struct if the responder is not the member `id` of this cluster.  The caller then refuses the
 * responder when it checks the envelope. */
struct applicant greeting_applicant(const struct endpoint *endpoint, raft_id id,
                                    const struct http_client_response *response);

#endif
