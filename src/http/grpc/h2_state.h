/* h2_state.h - an HTTP/2 connection and its streams, as h2.c and grpc.c share them. */
#ifndef HTTP_GRPC_H2_STATE_H
#define HTTP_GRPC_H2_STATE_H

#include "../server_state.h"

#include <holdfast/grpc.h>

#include <nghttp2/nghttp2.h>

TAILQ_HEAD(grpc_streams, grpc_stream);

struct h2 {
    struct connection *connection;
    nghttp2_session *session;
    struct grpc_streams streams;
    struct grpc_streams pending; /* streams with events for their handler */
    struct event *run_event;      /* delivers those events, then writes */
    bool is_scheduled;
    size_t bytes;        /* of all streams */
    uint64_t last_active_ms;    /* when it last had a stream */
    uint64_t written_ms; /* when the socket's output was last filled */
};

/* Freed once nghttp2 has closed it and its handler has finished it. */
struct grpc_stream {
    TAILQ_ENTRY(grpc_stream) link, pending_link;
    struct h2 *h2; /* NULL: the connection has ended */
    int32_t id;
    struct http_request *request; /* while the handler has it */
    struct http_stream_events events;
    char *headers; /* name, NUL, value, NUL, ... */
    size_t headers_size;
    struct evbuffer *input, *output;
    size_t taken;   /* bytes at the front of `input` that the handler has received */
    size_t input_peak, output_peak; /* since the buffer was last empty */
    uint64_t unsent; /* of a message that is sent in pieces */
    size_t counted; /* its share of h2->bytes */
    uint64_t input_ms, output_ms; /* when the front message began to arrive; last progress */
    bool is_pending;
    bool has_head;    /* the request's headers are complete */
    bool input_ended;
    bool responding;  /* the response's headers are submitted */
    bool behind;
    bool ended;       /* the status is set; nothing more is sent or received */
    bool closed;      /* by nghttp2 */
    bool close_reported;
    enum grpc_code code;
    char *message; /* percent-encoded; or NULL */
};

struct grpc_stream *grpc_stream_new(struct h2 *h2, int32_t id);
/* These may be called inside nghttp2's callbacks; they only record state. */
void grpc_on_header(struct grpc_stream *stream, struct slice name, struct slice value);
void grpc_on_data(struct grpc_stream *stream, struct slice bytes);
void grpc_set_pending(struct grpc_stream *stream);
/* Ends the call without its handler, which sees a disconnect. */
void grpc_refuse(struct grpc_stream *stream, enum grpc_code code, const char *message);
/* Calls the handler with the stream's events, or frees the stream.  Not inside nghttp2's
 * callbacks. */
void grpc_dispatch(struct grpc_stream *stream);
/* Enforces the deadlines.  Returns since when the client has kept the stream waiting. */
uint64_t grpc_sweep(struct grpc_stream *stream);

#endif
