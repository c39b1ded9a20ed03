/* h2_http.h - answers an ordinary HTTP request, as opposed to a gRPC call, on an HTTP/2 stream.
 * None of these functions calls the stream's callbacks synchronously. */
#ifndef HTTP_HTTP2_H2_HTTP_H
#define HTTP_HTTP2_H2_HTTP_H

#include <base/blob.h>
#include <base/slice.h>
#include <http/http2/h2_state.h>
#include <http/response/response.h>

/* Sends a whole response.  The stream and its request must not be used afterwards. */
void h2_http_reply(struct h2_stream *stream, const struct response *response, struct slice body);

/* Sends the status and headers of a response whose body follows in parts.  The stream must still be
 * open.  The caller must call h2_http_end later, even if the client disconnects. */
void h2_http_send_head(struct h2_stream *stream, const struct response *response);
/* Queues a part of the body, and takes over the caller's reference to `bytes`. */
void h2_http_send(struct h2_stream *stream, struct blob *bytes);
/* Ends the response after the queued parts.  If `complete` is false, the stream is reset, so that
 * the client can tell that the body is truncated.  The stream and its request must not be used
 * afterwards. */
void h2_http_end(struct h2_stream *stream, bool complete);

#endif
