/* stream.c - responses whose body is sent in parts: downloads of a known size, and live streams of
 * events, whose size is unknown.
 *
 * Each part goes to the socket immediately, so an idle stream has an empty buffer and needs no
 * libevent write event.  Output accumulates only if the client reads too slowly.  The code that
 * sends the parts must then wait until the output has drained below the stream's limit.
 *
 * With HTTP/2, h2_http.c queues the parts instead. */
#include <base/blob.h>
#include <base/panic.h>
#include <base/slice.h>
#include <http/connection.h>
#include <http/evict.h>
#include <http/grpc.h>
#include <http/http.h>
#include <http/http2/h2_http.h>
#include <http/http2/h2_state.h>
#include <http/http2/h2_stream.h>
#include <http/response/reply.h>
#include <http/response/response.h>
#include <http/server_state.h>

#include <stdlib.h>

/* The sender of a live stream (HTTP_STREAM_LIVE) must pause when more than this many bytes are
 * unsent.  The limit is small because a server may have thousands of live streams. */
enum { LIVE_UNSENT_MAX = 16 * 1024 };

struct http_stream {
    /* Exactly one of `request` and `h2` is set: `request` for HTTP/1, and `h2` for HTTP/2. */
    struct http_request *request;
    struct h2_stream *h2;
    struct http_stream_events events;
    uint64_t missing;  /* The bytes of the announced Content-Length that are still to be sent. */
    size_t unsent_max; /* With more unsent bytes than this, the sender must wait for the client. */
    /* For HTTP/1, the size of the request's head and body.  These bytes count against the memory
     * limit, because the request stays in memory until the stream ends. */
    size_t request_bytes;
    bool lagging; /* True while the sender waits for the `ready` callback. */
};

static void on_written(struct bufferevent *bev, void *arg)
{
    struct connection *connection = arg;
    struct http_stream *stream = connection->on_close_arg;
    size_t left = evbuffer_get_length(bufferevent_get_output(bev));
    if (left == 0)
        bufferevent_disable(bev, EV_WRITE);
    if (!stream->lagging || left > stream->unsent_max)
        return;
    stream->lagging = false;
    connection_set_buffered(connection, stream->request_bytes);
    stream->events.ready(stream->events.arg);
}

static void on_close(void *arg)
{
    struct http_stream *stream = arg;
    stream->events.on_close(stream->events.arg);
    reply_drop(stream->request);
    free(stream);
}

static bool is_behind_on_h2(const struct http_stream *stream)
{
    return stream->h2->behind || stream->h2->closed;
}

static void on_h2_ready(void *arg)
{
    struct http_stream *stream = arg;
    if (!stream->lagging || is_behind_on_h2(stream))
        return;
    stream->lagging = false;
    stream->events.ready(stream->events.arg);
}

static void on_h2_close(void *arg)
{
    struct http_stream *stream = arg;
    stream->events.on_close(stream->events.arg);
    http_stream_abort(stream);
}

struct http_stream *http_reply_stream(struct http_request *request, const char *content_type,
                                      const struct http_header *headers, size_t n_headers,
                                      uint64_t size, const struct http_stream_events *events)
{
    struct connection *connection = request->connection;
    struct response response;
    ASSERT(request->method != HTTP_HEAD);
    if (connection == NULL || (request->stream != NULL && request->stream->closed)) {
        /* The client is gone, so this call sends nothing and only frees the request. */
        http_reply(request, 200, NULL, NULL, 0, slice_of(NULL, 0));
        return NULL;
    }
    response_init(&response, 200, content_type,
                  size != HTTP_STREAM_LIVE ? size : CONTENT_LENGTH_UNKNOWN, headers, n_headers);
    struct http_stream *stream = memory_new(sizeof *stream);
    *stream = (struct http_stream){ .h2 = request->stream, .events = *events, .missing = size };
    if (stream->h2 != NULL) {
        stream->h2->events = (struct http_stream_events){ on_h2_ready, on_h2_close, stream };
        h2_http_send_head(stream->h2, &response);
        return stream;
    }
    reply_take_connection(request);
    /* Reallocate the request to a smaller size that ends just before the field `query`.  The parsed
     * query is no longer needed, and thousands of streams may stay open for a long time. */
    request = memory_grow(request, 1, offsetof(struct http_request, query));
    connection->request = request;
    stream->request = request;
    stream->request_bytes = connection->buffered;
    connection->on_close = on_close;
    connection->on_close_arg = stream;
    connection->streaming = size == HTTP_STREAM_LIVE;
    stream->unsent_max = connection->streaming ? LIVE_UNSENT_MAX : HTTP_STREAM_PART;
    /* HTTP/1.0 has no chunks, so only closing the connection can mark the end of a body of unknown
     * size. */
    if (connection->streaming && connection->head.http10)
        connection->head.close = true;
    bufferevent_setwatermark(connection->bev, EV_WRITE, stream->unsent_max, 0);
    reply_start(request, &response, on_written);
    return stream;
}

void http_stream_allow_pause(struct http_stream *stream)
{
    if (stream->h2 != NULL)
        h2_stream_mark_lasting(stream->h2);
    else
        stream->request->connection->may_pause = true;
}

bool http_stream_fits(struct http_stream *stream, size_t size)
{
    if (stream->h2 != NULL)
        return stream->h2->closed || h2_stream_fits(stream->h2, size);
    return size <= SMALL_BODY_MAX || evict_for_bytes(stream->request->connection, size);
}

bool http_stream_send(struct http_stream *stream, struct blob *bytes)
{
    if (stream->h2 != NULL) {
        if (stream->missing > 0)
            stream->missing -= bytes->size;
        h2_http_send(stream->h2, bytes);
        stream->lagging = is_behind_on_h2(stream);
        return !stream->lagging;
    }
    struct connection *connection = stream->request->connection;
    struct evbuffer *out = bufferevent_get_output(connection->bev);
    struct evbuffer *part = evhttp_request_get_output_buffer(stream->request->ev);
    size_t before = evbuffer_get_length(out), size = bytes->size;
    ASSERT(size > 0 && (connection->streaming || size <= stream->missing));
    if (!connection->streaming)
        stream->missing -= size;
    http_add_blob(part, bytes);
    evhttp_send_reply_chunk(stream->request->ev, part);
    /* Each part in `out` occupies an evbuffer segment of at least 1 KiB, however small the part is.
     * To save memory, merge the unsent parts into one segment, unless they add up to more than
     * LIVE_UNSENT_MAX bytes. */
    if (before > 0 && evbuffer_get_length(out) <= LIVE_UNSENT_MAX)
        require_memory(evbuffer_pullup(out, -1) != NULL);
    reply_flush(connection, before, on_written);
    stream->lagging = stream->lagging || evbuffer_get_length(out) > stream->unsent_max;
    if (stream->lagging)
        connection_set_buffered(connection, connection->buffered + size);
    return !stream->lagging;
}

void http_stream_end(struct http_stream *stream)
{
    if (stream->h2 != NULL) {
        h2_http_end(stream->h2, stream->missing == 0);
        free(stream);
        return;
    }
    struct connection *connection = stream->request->connection;
    bool chunked = connection->streaming && !connection->head.http10;
    connection->on_close = NULL;
    connection->streaming = false;
    connection->may_pause = false;
    if (stream->missing > 0) {
        connection_abort(connection);
        reply_drop(stream->request);
    } else {
        bufferevent_setwatermark(connection->bev, EV_WRITE, 0, 0);
        reply_end(stream->request, chunked);
    }
    free(stream);
}

void http_stream_abort(struct http_stream *stream)
{
    /* Pretend that a byte of the body is missing, so that http_stream_end closes the connection
     * (HTTP/1) or resets the stream (HTTP/2). */
    stream->missing = 1;
    http_stream_end(stream);
}
