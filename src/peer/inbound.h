/* inbound.h - takes what peers send to this node's HTTP server. */
#ifndef PEER_INBOUND_H
#define PEER_INBOUND_H

#include "peer_table.h"

#include <holdfast/http.h>

/* Whether a request is for the peer links, by its path. */
bool inbound_is_for_peers(const struct http_request *request);
void inbound_request(struct endpoint *endpoint, const struct peer_table *peers,
                     struct http_request *request);
/* Asks the peer to call back, on one of its streams; does nothing if none is suitable. */
void inbound_ask_for_call(struct endpoint *endpoint, const struct peer_links *peer, enum lane lane,
                          uint64_t ticket);
/* Receives a peer's bodies on the connection of a call back.  Takes `bev`. */
void inbound_adopt(const struct peer_call *call, struct bufferevent *bev, uint64_t process);
void inbound_close_all(struct endpoint *endpoint);
/* A request for another path on a node that serves nothing else. */
void inbound_refuse(struct http_request *request);
/* http_error_body_fn. */
size_t inbound_error_body(void *arg, int status, const char *code, const char *message, char *out,
                          size_t size);

#endif
