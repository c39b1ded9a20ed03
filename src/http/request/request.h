/* request.h - makes the request that the handler sees. */
#ifndef HTTP_REQUEST_REQUEST_H
#define HTTP_REQUEST_REQUEST_H

#include "../server_state.h"

/* Takes the connection's headers.  Sets refusal->status if the target is invalid (else 0); the
 * request must then be answered with it. */
struct http_request *request_new(struct connection *connection, struct evhttp_request *ev,
                                 struct refusal *refusal);
/* For a gRPC call.  Everything is borrowed. */
struct http_request *request_of_stream(struct connection *connection, struct h2_stream *stream,
                                       const char *path, struct header_list headers,
                                       struct slice body);
/* For any other request; `stream` is NULL with HTTP/1. `refusal` as for request_new. */
struct http_request *request_of_head(struct connection *connection, struct h2_stream *stream,
                                     enum http_method method, struct header_list headers,
                                     struct slice body, struct refusal *refusal);

#endif
