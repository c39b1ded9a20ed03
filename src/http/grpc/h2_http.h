/* h2_http.h - answers an ordinary request that came on an HTTP/2 stream.  None of these functions
 * calls back before it returns. */
#ifndef HTTP_GRPC_H2_HTTP_H
#define HTTP_GRPC_H2_HTTP_H

#include "../response/response.h"
#include "h2_state.h"

#include <holdfast/blob.h>

/* The whole response.  The stream and its request are invalid afterwards. */
void h2_http_reply(struct h2_stream *stream, const struct response *response, struct slice body);

/* Begins a response in parts, on a stream that is not closed.  h2_http_end must follow, even after
 * `on_close`. */
void h2_http_send_head(struct h2_stream *stream, const struct response *response);
void h2_http_send(struct h2_stream *stream, struct blob *bytes); /* takes the reference */
/* Ends the response after the queued parts: with a reset unless it is `complete`.  The stream and
 * its request are invalid afterwards. */
void h2_http_end(struct h2_stream *stream, bool complete);

#endif
