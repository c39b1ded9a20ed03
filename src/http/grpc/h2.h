/* h2.h - connections that speak HTTP/2. */
#ifndef HTTP_GRPC_H2_H
#define HTTP_GRPC_H2_H

#include "../server_state.h"

#include <holdfast/blob.h>

/* Takes the connection away from evhttp if `head` begins HTTP/2's preface, and it may speak that.
 */
bool h2_start_if_preface(struct connection *connection, struct slice head);
/* Enforces the deadlines; may end the connection. */
void h2_tick(struct connection *connection);
/* Sends GOAWAY: the connection closes once the calls in progress have ended. */
void h2_stop(struct connection *connection);
/* Writes what is queued, as far as the socket takes it. */
void h2_flush(struct connection *connection);

#endif
