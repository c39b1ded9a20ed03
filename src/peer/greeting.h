/* greeting.h - a greeting is the HTTP request that opens a connection to a peer.  These functions
 * recognize it, and interpret the response (docs/internals/PROTOCOL.md, "Connections"), whose
 * `failure` must be HTTP_CLIENT_OK. */
#ifndef PEER_GREETING_H
#define PEER_GREETING_H

#include <base/slice.h>
#include <dial/http_client.h>
#include <peer/frame_body.h>
#include <raft/raft.h>

/* Returns true if a connection's first bytes look like those of a greeting, with or without TLS.
 * That proves nothing about the caller, but tells a node from a health probe or a port scanner. */
bool greeting_may_begin_with(struct slice bytes);
/* Returns true if the response comes from a Holdfast node, and not from another program such as a
 * router or a proxy. */
bool greeting_is_answered_by_node(const struct http_client_response *response);
/* Returns the random id of the responding process.  Returns 0 if the response has none, or is not
 * from the member `id` of this cluster. */
uint64_t greeting_process(const struct endpoint *endpoint, raft_id id,
                          const struct http_client_response *response);

#endif
