/* greeting.h - a greeting is the HTTP request that opens a connection to a peer.  These functions
 * write its headers and interpret the response (docs/internals/PROTOCOL.md, "Connections"). */
#ifndef PEER_GREETING_H
#define PEER_GREETING_H

#include <base/limits.h>
#include <dial/http_client.h>
#include <peer/frame_body.h>
#include <raft/raft.h>

/* 384 bytes are enough for all header names, and for the values other than the address. */
enum { GREETING_HEADERS_MAX = ADDRESS_MAX + 384 };

/* Writes to `out` the header lines of the request that opens a connection to a peer.  `extra` holds
 * additional lines, or is "". */
void greeting_write_headers(const struct endpoint *endpoint, const char *extra,
                            char out[GREETING_HEADERS_MAX]);

/* ---- Reading the response.  These functions require `response->failure` to be HTTP_CLIENT_OK. */

/* Returns true if the response comes from a Holdfast node, and not from another program such as a
 * router or a proxy. */
bool greeting_is_answered_by_node(const struct http_client_response *response);
/* Returns the random id of the responding process.  Returns 0 if the response has none, or is not
 * from the member `id` of this cluster. */
uint64_t greeting_process(const struct endpoint *endpoint, raft_id id,
                          const struct http_client_response *response);

#endif
