/* h2_state.h - an HTTP/2 connection and its streams, as this folder shares them. */
#ifndef HTTP_GRPC_H2_STATE_H
#define HTTP_GRPC_H2_STATE_H

#include "../request/header_list.h"
#include "../server_state.h"

#include <holdfast/blob.h>
#include <holdfast/grpc.h>
#include <holdfast/http.h>

#include <nghttp2/nghttp2.h>
#include <string.h>

enum { STREAM_COST = 6 * 1024 }; /* about what a call takes, here and in its handler */

#define HEADER(name, value)                                                                        \
    { (uint8_t *)(uintptr_t)(name), (uint8_t *)(uintptr_t)(value), strlen(name), strlen(value), 0 }
/* For string literals, with the name in lower case. */
#define CONSTANT_HEADER(name, value)                                                               \
    { (uint8_t *)(uintptr_t)(name), (uint8_t *)(uintptr_t)(value), sizeof name - 1,                \
      sizeof value - 1, NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE }

/* What a stream carries: a gRPC call (grpc.c) or an ordinary request (h2_http.c). */
struct h2_protocol {
    void (*add_input)(struct h2_stream *stream, struct slice bytes); /* inside nghttp2's callback */
    void (*start)(struct h2_stream *stream); /* calls the handler, if enough input has arrived */
    void (*refuse_memory_limit)(struct h2_stream *stream);
};
extern const struct h2_protocol grpc_protocol, h2_http_protocol;

TAILQ_HEAD(h2_streams, h2_stream);

struct h2 {
    struct connection *connection;
    nghttp2_session *session;
    struct h2_streams streams;
    struct h2_streams pending; /* streams with events for their handler */
    struct event *run_event;   /* delivers those events, then writes */
    bool is_scheduled;
    size_t bytes;            /* of all streams */
    unsigned refusals;       /* streams with is_over_limit */
    uint64_t last_active_ms; /* when it last had a stream */
    uint64_t written_ms;     /* when the socket's output was last filled */
};

/* Freed once nghttp2 has closed it and its handler has finished it. */
struct h2_stream {
    TAILQ_ENTRY(h2_stream) link, pending_link;
    struct h2 *h2; /* NULL: the connection has ended */
    int32_t id;
    const struct h2_protocol *protocol; /* NULL until the request's headers are complete */
    struct http_request *request;       /* while the handler has it */
    struct http_stream_events events;
    struct header_list headers;
    size_t headers_size, path_size; /* for their limit */
    int header_status; /* not 0: the HTTP status for headers that are invalid or too large */
    struct evbuffer *input, *output;
    size_t taken; /* bytes at the front of `input` that the handler has received */
    size_t input_peak, output_peak; /* since the buffer was last empty */
    uint64_t unsent;                /* of a message that is sent in pieces */
    size_t counted;                 /* its share of h2->bytes */
    uint64_t input_ms, output_ms;   /* when the front message began to arrive; last progress */
    bool is_pending;
    bool is_grpc;
    bool input_ended;
    bool responding; /* the response's headers are submitted */
    bool behind;
    bool may_pause; /* its output has no timeout, until it ends */
    bool ended;     /* the status is set; nothing more is sent or received */
    bool closed;    /* by nghttp2 */
    bool close_reported;
    /* h2_http.c */
    enum http_method method; /* 0: the head is not checked yet */
    uint64_t content_length; /* UINT64_MAX: not announced */
    bool body_too_large;
    bool is_over_limit; /* it only remains to say that memory is short */
    bool aborted;       /* it is reset after the queued output */
    /* grpc.c */
    enum grpc_code code;
    char *message; /* percent-encoded; or NULL */
};

static inline struct http_server *h2_server_of(const struct h2_stream *stream)
{
    return stream->h2->connection->server;
}

/* ---- h2_stream.c */

struct h2_stream *h2_stream_new(struct h2 *h2, int32_t id);
void h2_stream_free(struct h2_stream *stream);
/* These may be called inside nghttp2's callbacks; they only record state. */
void h2_stream_add_header(struct h2_stream *stream, struct slice name, struct slice value);
void h2_stream_add_input(struct h2_stream *stream, struct slice bytes);
int h2_stream_take_output(struct h2_stream *stream, uint8_t *out, size_t size);
void h2_stream_set_pending(struct h2_stream *stream);
void h2_wake(struct h2 *h2); /* there is something to write */
/* Updates the memory that the stream counts for; h2_stream_count_output also sets `behind`. */
void h2_stream_recount(struct h2_stream *stream);
void h2_stream_count_output(struct h2_stream *stream);
bool h2_stream_fits(struct h2_stream *stream, size_t more);
/* Takes the request, and lends it the stream's headers and `body`. */
void h2_stream_call_handler(struct h2_stream *stream, struct http_request *request,
                            struct slice body);
/* Calls the handler with the stream's events, or frees the stream.  Not inside nghttp2's
 * callbacks. */
void h2_stream_dispatch(struct h2_stream *stream);
/* Enforces the deadlines.  Returns since when the client has kept the stream waiting. */
uint64_t h2_stream_tick(struct h2_stream *stream);

#endif
