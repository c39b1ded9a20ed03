/* h2.h - connections that speak HTTP/2. */
#ifndef HTTP_GRPC_H2_H
#define HTTP_GRPC_H2_H

#include "../server_state.h"

/* This complete head is the beginning of HTTP/2's preface, on a connection that may speak it. */
bool h2_is_preface(const struct connection *connection, struct slice head);
/* Takes the connection away from evhttp.  Its input begins with the preface. */
void h2_start(struct connection *connection);
/* Enforces the deadlines; may end the connection. */
void h2_tick(struct connection *connection);
/* Sends GOAWAY: the connection closes once the calls in progress have ended. */
void h2_stop(struct connection *connection);
/* Writes what is queued, as far as the socket takes it. */
void h2_flush(struct connection *connection);

#endif
