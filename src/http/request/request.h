/* request.h - creates the struct http_request that a handler gets. */
#ifndef HTTP_REQUEST_REQUEST_H
#define HTTP_REQUEST_REQUEST_H

#include <http/http.h>
#include <http/request/head_check.h>
#include <http/server_state.h>

/* Creates a request and decodes its `target`, the path and query.  `target` is borrowed and must
 * outlive the request.  If the target is invalid, the request is still created, and the caller must
 * answer it with the error in `rejection`.  Otherwise rejection->status is 0.
 *
 * For a gRPC call, pass NULL as `rejection`.  The target is then used as the path without
 * decoding. */
struct http_request *request_new(struct connection *connection, enum http_method method,
                                 const char *target, struct rejection *rejection);

#endif
