/* inbound.h - takes what peers send to this node's HTTP server. */
#ifndef PEER_INBOUND_H
#define PEER_INBOUND_H

#include "peer_table.h"

#include <holdfast/http.h>

/* Whether a request is for the peer links, by its path. */
bool inbound_is_for_peers(const struct http_request *request);
void inbound_request(struct endpoint *endpoint, const struct peer_table *peers,
                     struct http_request *request);
/* A request for another path on a node that serves nothing else. */
void inbound_refuse(struct http_request *request);
/* http_error_body_fn. */
size_t inbound_error_body(void *arg, int status, const char *code, const char *message, char *out,
                          size_t size);

#endif
