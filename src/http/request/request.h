/* request.h - makes the request that the handler sees. */
#ifndef HTTP_REQUEST_REQUEST_H
#define HTTP_REQUEST_REQUEST_H

#include "../server_state.h"

/* Sets refusal->status if the target is invalid (else 0); the request must then be answered with
 * it. */
struct http_request *request_new(struct connection *connection, struct evhttp_request *ev,
                                 struct refusal *refusal);
/* For a gRPC call.  Everything is borrowed; `headers` holds name, NUL, value, NUL, ... */
struct http_request *request_of_stream(struct connection *connection, struct h2_stream *stream,
                                       const char *path, struct slice headers, struct slice body);
/* For any other request on an HTTP/2 stream; `refusal` as for request_new. */
struct http_request *request_of_http2(struct connection *connection, struct h2_stream *stream,
                                      enum http_method method, struct slice headers,
                                      struct slice body, struct refusal *refusal);
const char *request_find_header(struct slice headers, const char *name);

#endif
