/* feed.c - responses of unknown length.
 *
 * Data goes to the socket at once, so an idle feed has no event and an empty buffer.  Output
 * accumulates only if the client lags; the sender must then wait until it has nearly drained. */
#include "connection.h"
#include "evict.h"
#include "reply.h"

#include <holdfast/panic.h>

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

enum { BEHIND = 16 * 1024 }; /* a client with more unsent bytes is lagging */

struct http_feed {
    struct http_request *request;
    struct http_feed_events events;
    bool chunked;
    bool behind; /* `ready` is due */
};

static void on_written(struct bufferevent *bev, void *arg)
{
    struct http_feed *feed = arg;
    size_t left = evbuffer_get_length(bufferevent_get_output(bev));
    if (left == 0)
        bufferevent_disable(bev, EV_WRITE);
    if (!feed->behind || left > BEHIND)
        return;
    feed->behind = false;
    connection_release(feed->request->connection);
    feed->events.ready(feed->events.arg);
}

static void on_event(struct bufferevent *bev, short what, void *arg)
{
    struct http_feed *feed = arg;
    (void)bev, (void)what;
    connection_cut(feed->request->connection);
}

static void on_lost(void *arg)
{
    struct http_feed *feed = arg;
    feed->events.lost(feed->events.arg);
    reply_drop(feed->request);
    free(feed);
}

struct http_feed *http_reply_feed(struct http_request *request, const char *content_type,
                                  const struct http_header *headers, size_t n_headers,
                                  const struct http_feed_events *events)
{
    ASSERT(request->method != HTTP_HEAD);
    struct connection *connection = reply_claim(request);
    if (connection == NULL)
        return NULL;
    struct http_feed *feed = memory_new(sizeof *feed);
    /* Thousands of feeds may stay open for a long time, and the query is no longer needed. */
    request = memory_grow(request, 1, offsetof(struct http_request, query));
    connection->request = feed->request = request;
    feed->events = *events;
    feed->chunked = !connection->head.http10;
    connection->head.close = connection->head.close || !feed->chunked;
    struct response response = { .status = 200,
                                 .content_type = content_type,
                                 .headers = headers,
                                 .n_headers = n_headers,
                                 .body_size = feed->chunked ? BODY_CHUNKED : BODY_TO_CLOSE };
    connection->lost = on_lost;
    connection->lost_arg = feed;
    connection->feeds = true;
    reply_write(connection, &response, slice_of(NULL, 0));
    bufferevent_setwatermark(connection->bev, EV_WRITE, BEHIND, 0);
    bufferevent_setcb(connection->bev, NULL, on_written, on_event, feed);
    bufferevent_disable(connection->bev, EV_WRITE);
    http_write_now(connection->bev);
    return feed;
}

bool http_feed_has_room(struct http_feed *feed, size_t size)
{
    return size <= HELD_SMALL || evict_for_bytes(feed->request->connection, size);
}

static void add(struct evbuffer *out, const char *bytes, size_t size)
{
    require_memory(evbuffer_add(out, bytes, size) == 0);
}

bool http_feed_send(struct http_feed *feed, struct blob *bytes)
{
    struct connection *connection = feed->request->connection;
    struct evbuffer *out = bufferevent_get_output(connection->bev);
    bool writing = evbuffer_get_length(out) > 0;
    size_t size = bytes->size;
    char line[24];
    ASSERT(size > 0);
    connection->server->stats.bytes_out += size;
    if (feed->chunked)
        add(out, line, (size_t)snprintf(line, sizeof line, "%zx\r\n", size));
    http_add_blob(out, bytes);
    if (feed->chunked)
        add(out, "\r\n", 2);
    if (!writing)
        http_write_now(connection->bev);
    feed->behind = feed->behind || evbuffer_get_length(out) > BEHIND;
    if (feed->behind)
        connection_hold(connection, size);
    return !feed->behind;
}

void http_feed_end(struct http_feed *feed)
{
    struct connection *connection = feed->request->connection;
    struct evbuffer *out = bufferevent_get_output(connection->bev);
    connection->lost = NULL;
    connection->feeds = false;
    if (feed->chunked)
        add(out, "0\r\n\r\n", 5);
    bufferevent_enable(connection->bev, EV_WRITE);
    reply_end(feed->request);
    free(feed);
}
