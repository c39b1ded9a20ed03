/* request.h - makes the request that the handler sees. */
#ifndef HTTP_REQUEST_REQUEST_H
#define HTTP_REQUEST_REQUEST_H

#include "../server_state.h"
#include "guard.h"

#include <holdfast/http.h>

/* Borrows `target`.  If that is invalid, refusal->status is not 0, and the request must be answered
 * with it.  `refusal` NULL: a gRPC call, whose target is not decoded and has no query. */
struct http_request *request_new(struct connection *connection, enum http_method method,
                                 const char *target, struct refusal *refusal);

#endif
