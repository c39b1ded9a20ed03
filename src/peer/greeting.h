/* greeting.h - writes the headers of a greeting, and reads the response to it
 * (docs/internals/PROTOCOL.md, "Connections"). */
#ifndef PEER_GREETING_H
#define PEER_GREETING_H

#include "claim.h"
#include "frame_body.h"
#include "incumbent.h"

#include <holdfast/http_client.h>
#include <holdfast/limits.h>
#include <holdfast/raft.h>

/* The variable parts, and enough for the names of all headers and the fixed values. */
enum { GREETING_HEADERS_MAX = ADDRESS_MAX + 2 * CLAIM_TEXT_SIZE + 384 };

/* `extra` has further header lines, or is "".  `rival` is the claim of the receiver's incumbent, or
 * is empty.  A copy that cannot dial this node learns of the incumbent only from that claim. */
void greeting_write_headers(const struct endpoint *endpoint, const char *extra,
                            const struct claim *rival, char out[GREETING_HEADERS_MAX]);

/* ---- the response; `response->failure` must be HTTP_CLIENT_OK */

/* False if it comes from another program, such as a router or a proxy. */
bool greeting_is_answered_by_node(const struct http_client_response *response);
/* Whether the peer says that it talks to another process with this node's id. */
bool greeting_is_contested(const struct http_client_response *response);
/* The claim of that process; empty if the response has none. */
struct claim greeting_rival(const struct http_client_response *response);
/* The number of the process that has responded; 0: unknown. */
uint64_t greeting_process(const struct http_client_response *response);
/* The process that has accepted the greeting.  If it is not the member `id` of this endpoint's
 * cluster, the applicant names no process, and the node will reject its envelope. */
struct applicant greeting_applicant(const struct endpoint *endpoint, raft_id id,
                                    const struct http_client_response *response);

#endif
