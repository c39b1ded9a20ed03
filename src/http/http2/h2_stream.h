/* h2_stream.h - the operations on an HTTP/2 stream that gRPC calls and ordinary requests share. */
#ifndef HTTP_HTTP2_H2_STREAM_H
#define HTTP_HTTP2_H2_STREAM_H

#include <base/slice.h>
#include <http/http2/h2_state.h>
#include <http/server_state.h>

struct h2_stream *h2_stream_new(struct h2 *h2, int32_t id);
void h2_stream_free(struct h2_stream *stream);
/* nghttp2's callbacks may call the next four functions.  These functions never run a request
 * handler, which might re-enter nghttp2. */
void h2_stream_add_header(struct h2_stream *stream, struct slice name, struct slice value);
void h2_stream_add_input(struct h2_stream *stream, struct slice bytes);
void h2_stream_take_output(struct h2_stream *stream, uint8_t *out, size_t size);
void h2_stream_set_pending(struct h2_stream *stream);
/* Returns how many bytes of the stream's output go into the next DATA frame, at most `size_max`.
 * Sets *is_all_output to true if that is all the queued output.  Call this from nghttp2's data
 * source callback.
 *
 * Also adds NGHTTP2_DATA_FLAG_NO_COPY to *flags, so that the bytes bypass nghttp2's buffer:
 * send_data (h2.c) copies them directly to the connection's output. */
ssize_t h2_stream_offer_output(const struct h2_stream *stream, size_t size_max, uint32_t *flags,
                               bool *is_all_output);
/* Schedules the connection's `run_event`, which dispatches pending streams and writes the
 * output. */
void h2_wake(struct h2 *h2);
/* Counts nghttp2's memory against the server's memory limit, as far as it is more than usual for
 * the number of streams.  Returns false if there is such an excess, and it does not fit. */
bool h2_count_library_memory(struct h2 *h2);
/* Both functions recompute how many of the stream's bytes count against the server's memory limit.
 * After adding output, use h2_stream_count_output: if too much output is queued, it also sets
 * stream->behind, which makes the sender wait.  After other changes, use h2_stream_recount. */
void h2_stream_recount(struct h2_stream *stream);
void h2_stream_count_output(struct h2_stream *stream);
/* Returns true if `more` additional bytes fit within the server's memory limit.  To make space,
 * this function may close other connections that are idle. */
bool h2_stream_fits(struct h2_stream *stream, size_t more);
/* Passes `request` to the server's handler.  The stream takes ownership of `request`.  The bytes of
 * `body` are not copied, so they must stay valid until the handler has finished. */
void h2_stream_call_handler(struct h2_stream *stream, struct http_request *request,
                            struct slice body);
/* Does a stream's pending work: starts its request, notifies its handler of input or a disconnect,
 * or frees the stream.  Never call it inside an nghttp2 callback, because the handler might
 * re-enter nghttp2. */
void h2_stream_dispatch(struct h2_stream *stream);
/* Resets the stream if its client has exceeded the body timeout or the write timeout.
 *
 * Returns the time since which the stream has been waiting for the client to send or read data, or
 * the current time if it is not waiting.  The server uses this time to find idle connections to
 * evict. */
uint64_t h2_stream_tick(struct h2_stream *stream);

#endif
