/* h2.h - switches a connection to HTTP/2, and serves it from then on. */
#ifndef HTTP_HTTP2_H2_H
#define HTTP_HTTP2_H2_H

#include <base/slice.h>
#include <http/server_state.h>

/* If `head` is the start of HTTP/2's connection preface, takes the connection away from evhttp and
 * returns true.  The preface is recognised only in a connection's first bytes, and only on a server
 * that serves gRPC. */
bool h2_start_if_preface(struct connection *connection, struct slice head);
/* Enforces the timeouts of the connection and its streams.  This function may free `connection`, so
 * the caller must not use it afterwards. */
void h2_tick(struct connection *connection);
/* Sends a GOAWAY frame.  The connection closes once the calls in progress have ended. */
void h2_stop(struct connection *connection);
/* Writes the frames that nghttp2 has queued, as far as the socket takes them. */
void h2_flush(struct connection *connection);

#endif
