/* reply.h - the steps of sending a response, shared by whole responses (reply.c), streamed
 * responses (stream.c) and protocol upgrades (tunnel.c). */
#ifndef HTTP_RESPONSE_REPLY_H
#define HTTP_RESPONSE_REPLY_H

#include <base/slice.h>
#include <http/response/response.h>
#include <http/server_state.h>

/* Sends a whole response and frees the request.  This is http_reply for a caller that already has a
 * struct response. */
void reply_send(struct http_request *request, const struct response *response, struct slice body);
/* Marks an HTTP/1 request as answered, and returns its connection.  If the connection has ended,
 * frees the request and returns NULL. */
struct connection *reply_take_connection(struct http_request *request);
/* Sends the status line and headers of a response whose body follows in parts.  If the socket does
 * not take all bytes at once, the event loop writes the rest and then calls `on_written`.  If the
 * socket does, `on_written` may or may not be called. */
void reply_start(struct http_request *request, const struct response *response,
                 bufferevent_data_cb on_written);
/* Sends what evhttp has just added to the connection's output.  If not all of it can be written at
 * once, the event loop calls `on_written` later.  `before` is the length that the output had before
 * evhttp added to it, and so shows which bytes are new.
 *
 * Call this after each evhttp function that writes.  Those functions replace our bufferevent
 * callbacks with evhttp's, and this function restores ours. */
void reply_flush(struct connection *connection, size_t before, bufferevent_data_cb on_written);
/* Frees a request that has been answered.  While the connection is open, evhttp owns `request->ev`.
 * If the connection has closed, this function frees `request->ev` too. */
void reply_drop(struct http_request *request);
/* Ends a response that reply_start began, and frees the request.  If `chunked` is set, it first
 * sends the final, empty chunk. */
void reply_end(struct http_request *request, bool chunked);

#endif
