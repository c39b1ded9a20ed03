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

/* The headers contain one address and up to two signed statements about a process (claim.h).  384
 * bytes are enough for all header names and the remaining short values. */
enum { GREETING_HEADERS_MAX = ADDRESS_MAX + 2 * CLAIM_TEXT_SIZE + 384 };

/* Writes the request's header lines to `out`.  `extra` holds additional lines, or is "".
 *
 * `rival` is either empty, or a signed claim (claim.h) from the process that this node has accepted
 * as the peer.  The request may instead reach a second process that runs on a copy of the peer's
 * data directory.  The claim then tells that copy that the original is running.  If the copy cannot
 * connect to this node, it has no other way to learn that. */
void greeting_write_headers(const struct endpoint *endpoint, const char *extra,
                            const struct claim *rival, char out[GREETING_HEADERS_MAX]);

/* ---- Reading the response.  These functions require `response->failure` to be HTTP_CLIENT_OK. */

/* Returns true if the response comes from a Holdfast node, and not from another program such as a
 * router or a proxy. */
bool greeting_is_answered_by_node(const struct http_client_response *response);
/* Returns true if the peer says that it is connected to another process with this node's id. */
bool greeting_is_contested(const struct http_client_response *response);
/* If another process runs with this node's id, the peer relays that process's signed statement, its
 * claim (claim.h).  Returns the claim, or an empty one if the response has none. */
struct claim greeting_rival(const struct http_client_response *response);
/* Returns the random number that identifies the responding process, or 0 if the response has
 * none. */
uint64_t greeting_process(const struct http_client_response *response);
/* Describes the peer process that sent `response`, so that incumbent_judge can decide whether this
 * node may talk to it.  Returns a zeroed struct if the responder is not the member `id` of this
 * cluster.  The caller refuses such a responder later, when it checks the responder's identity (its
 * envelope). */
struct applicant greeting_applicant(const struct endpoint *endpoint, raft_id id,
                                    const struct http_client_response *response);

#endif
