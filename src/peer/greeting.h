/* greeting.h - a greeting is the HTTP request that opens a connection to a peer.  These functions
 * write its headers and interpret the response (docs/internals/PROTOCOL.md, "Connections"). */
#ifndef PEER_GREETING_H
#define PEER_GREETING_H

#include <base/limits.h>
#include <dial/http_client.h>
#include <peer/attestation.h>
#include <peer/frame_body.h>
#include <peer/incumbent.h>
#include <raft/raft.h>

/* The headers contain one address and up to two attestations.  384 bytes are enough for all header
 * names and the remaining short values. */
enum { GREETING_HEADERS_MAX = ADDRESS_MAX + 2 * ATTESTATION_TEXT_SIZE + 384 };

/* Writes to `out` the header lines of the request that opens a connection to a peer.  `extra` holds
 * additional lines, or is "".
 *
 * `rival` matters only if two processes are running with the peer's member id.  This request goes
 * to one of them, and `rival` is the other one's signed report of its Raft state (attestation.h).
 * The receiver uses the report to decide which of the two must stop.  A zeroed `rival` is not sent.
 */
void greeting_write_headers(const struct endpoint *endpoint, const char *extra,
                            const struct attestation *rival, char out[GREETING_HEADERS_MAX]);

/* ---- Reading the response.  These functions require `response->failure` to be HTTP_CLIENT_OK. */

/* Returns true if the response comes from a Holdfast node, and not from another program such as a
 * router or a proxy. */
bool greeting_is_answered_by_node(const struct http_client_response *response);
/* Returns true if the peer says that it is connected to another process with this node's id. */
bool greeting_is_contested(const struct http_client_response *response);
/* If a second process runs with this node's id, the peer's response may pass on that process's
 * attestation.  Returns that attestation, or an empty attestation if the response has none. */
struct attestation greeting_rival(const struct http_client_response *response);
/* Returns the random number that identifies the responding process, or 0 if the response has
 * none. */
uint64_t greeting_process(const struct http_client_response *response);
/* Returns a description of the process that sent `response`, for incumbent_judge.  That function
 * decides which process this node talks to if two use the same member id.
 *
 * Returns a zeroed struct if the response is not from the member `id` of this cluster.  Refusing
 * such a response is left to the caller. */
struct applicant greeting_applicant(const struct endpoint *endpoint, raft_id id,
                                    const struct http_client_response *response);

#endif
