/* h2_http.h - answers an ordinary request that came on an HTTP/2 stream.  None of these functions
 * calls back before it returns, and all accept a stream whose client is gone. */
#ifndef HTTP_GRPC_H2_HTTP_H
#define HTTP_GRPC_H2_HTTP_H

#include "../response/response_writer.h"

struct h2_stream;

/* The whole response.  The stream and its request are invalid afterwards. */
void h2_http_reply(struct h2_stream *stream, const struct response *response, struct slice body);

/* Sends the head of a response in parts, whose body_size may be HTTP_STREAM_LIVE.  False: the
 * client is gone.  In any case, and also after `on_close`, h2_http_end must follow. */
bool h2_http_open(struct h2_stream *stream, const struct response *response,
                  const struct http_stream_events *events);
bool h2_http_fits(struct h2_stream *stream, size_t size);
void h2_http_send(struct h2_stream *stream, struct blob *bytes); /* takes the reference */
bool h2_http_is_behind(const struct h2_stream *stream);
/* Ends the response after the queued parts: with a reset unless it is `complete`.  The stream and
 * its request are invalid afterwards. */
void h2_http_end(struct h2_stream *stream, bool complete);

#endif
