/* stream.c - responses whose body is sent in parts: downloads of a known size, and live events.
 *
 * A part goes to the socket immediately, so an idle stream has no event and an empty buffer.
 * Output accumulates only if the client lags; the sender must then wait until it has drained below
 * the stream's limit.  Meanwhile the connection has our callbacks: evhttp would take empty output
 * for the end of the response.
 *
 * With HTTP/2, h2_http.c queues the parts instead. */
#include "../connection.h"
#include "../evict.h"
#include "../grpc/h2_http.h"
#include "reply.h"

#include <holdfast/grpc.h>
#include <holdfast/panic.h>

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

enum { LIVE_UNSENT_MAX = 16 * 1024 }; /* small, because there may be thousands of live streams */

struct http_stream {
    struct http_request *request;
    struct h2_stream *h2; /* NULL: HTTP/1 */
    struct http_stream_events events;
    uint64_t missing;  /* of the announced size */
    size_t unsent_max; /* a client with more unsent bytes is lagging */
    bool chunked;
    bool lagging; /* `ready` is due */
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
    connection_release(connection);
    stream->events.ready(stream->events.arg);
}

static void on_close(void *arg)
{
    struct http_stream *stream = arg;
    stream->events.on_close(stream->events.arg);
    reply_drop(stream->request);
    free(stream);
}

static void on_h2_ready(void *arg)
{
    struct http_stream *stream = arg;
    if (!stream->lagging || h2_http_is_behind(stream->h2))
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

static struct http_stream *open_on_h2(struct http_request *request, const struct response *response,
                                      const struct http_stream_events *events)
{
    struct http_stream *stream = memory_new(sizeof *stream);
    *stream = (struct http_stream){
        .request = request, .h2 = request->stream, .events = *events, .missing = response->body_size
    };
    if (h2_http_open(stream->h2, response,
                     &(struct http_stream_events){ on_h2_ready, on_h2_close, stream }))
        return stream;
    http_stream_abort(stream);
    return NULL;
}

struct http_stream *http_reply_stream(struct http_request *request, const char *content_type,
                                      const struct http_header *headers, size_t n_headers,
                                      uint64_t size, const struct http_stream_events *events)
{
    ASSERT(request->method != HTTP_HEAD);
    struct response response = { .status = 200,
                                 .content_type = content_type,
                                 .headers = headers,
                                 .n_headers = n_headers,
                                 .body_size = (size_t)size };
    if (request->stream != NULL)
        return open_on_h2(request, &response, events);
    struct connection *connection = reply_claim(request);
    if (connection == NULL)
        return NULL;
    struct http_stream *stream = memory_new(sizeof *stream);
    /* Thousands of streams may stay open for a long time, and the query is no longer needed. */
    request = memory_grow(request, 1, offsetof(struct http_request, query));
    connection->request = stream->request = request;
    connection->on_close = on_close;
    connection->on_close_arg = stream;
    connection->streaming = size == HTTP_STREAM_LIVE;
    stream->events = *events;
    stream->missing = size;
    stream->unsent_max = connection->streaming ? LIVE_UNSENT_MAX : HTTP_STREAM_PART;
    if (connection->streaming) {
        stream->chunked = !connection->head.http10;
        connection->head.close = connection->head.close || !stream->chunked;
        response.body_size = stream->chunked ? BODY_CHUNKED : BODY_TO_CLOSE;
    }
    reply_write(connection, &response, slice_of(NULL, 0));
    bufferevent_setwatermark(connection->bev, EV_WRITE, stream->unsent_max, 0);
    connection_take_over(connection, NULL, on_written);
    bufferevent_disable(connection->bev, EV_WRITE);
    http_write_now(connection->bev);
    return stream;
}

void http_stream_allow_pause(struct http_stream *stream)
{
    if (stream->h2 != NULL)
        h2_stream_allow_pause(stream->h2);
    else
        stream->request->connection->may_pause = true;
}

bool http_stream_fits(struct http_stream *stream, size_t size)
{
    if (stream->h2 != NULL)
        return h2_http_fits(stream->h2, size);
    return size <= SMALL_BODY_MAX || evict_for_bytes(stream->request->connection, size);
}

static void add(struct evbuffer *out, const char *bytes, size_t size)
{
    require_memory(evbuffer_add(out, bytes, size) == 0);
}

bool http_stream_send(struct http_stream *stream, struct blob *bytes)
{
    if (stream->h2 != NULL) {
        stream->missing -= stream->missing > 0 ? bytes->size : 0;
        h2_http_send(stream->h2, bytes);
        stream->lagging = h2_http_is_behind(stream->h2);
        return !stream->lagging;
    }
    struct connection *connection = stream->request->connection;
    struct evbuffer *out = bufferevent_get_output(connection->bev);
    bool writing = evbuffer_get_length(out) > 0;
    size_t size = bytes->size;
    char line[24];
    ASSERT(size > 0 && (connection->streaming || size <= stream->missing));
    if (!connection->streaming)
        stream->missing -= size;
    connection->server->stats.bytes_out += size;
    if (stream->chunked)
        add(out, line, (size_t)snprintf(line, sizeof line, "%zx\r\n", size));
    http_add_blob(out, bytes);
    if (stream->chunked)
        add(out, "\r\n", 2);
    if (!writing)
        http_write_now(connection->bev);
    stream->lagging = stream->lagging || evbuffer_get_length(out) > stream->unsent_max;
    if (stream->lagging)
        connection_reserve(connection, size);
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
    connection->on_close = NULL;
    connection->streaming = connection->may_pause = false;
    if (stream->missing > 0) {
        connection_abort(connection);
        reply_drop(stream->request);
    } else {
        if (stream->chunked) {
            add(bufferevent_get_output(connection->bev), "0\r\n\r\n", 5);
            bufferevent_enable(connection->bev, EV_WRITE);
        }
        bufferevent_setwatermark(connection->bev, EV_WRITE, 0, 0);
        reply_end(stream->request);
    }
    free(stream);
}

void http_stream_abort(struct http_stream *stream)
{
    stream->missing = 1;
    http_stream_end(stream);
}
