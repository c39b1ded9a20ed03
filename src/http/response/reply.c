/* reply.c - sends HTTP/1 responses through evhttp.
 *
 * evhttp formats the response into the connection's output buffer, and this file writes the buffer
 * to the socket immediately.  While the response is being sent, our callbacks replace evhttp's
 * callbacks on the bufferevent.  Otherwise evhttp would keep reading, and would drop the response
 * if the client had shut down its sending side.  Once all output is written, we call evhttp's write
 * callback, which ends the request. */
#include <http/response/reply.h>

#include <base/panic.h>
#include <http/connection.h>
#include <http/evict.h>
#include <http/http.h>
#include <http/http2/h2_http.h>
#include <http/request/input_filter.h>

#include <stdlib.h>

void reply_drop(struct http_request *request)
{
    if (request->connection == NULL && request->ev != NULL)
        evhttp_request_free(request->ev);
    free(request);
}

struct connection *reply_take_connection(struct http_request *request)
{
    ASSERT(!request->answered);
    request->answered = true;
    struct connection *connection = request->connection;
    if (connection == NULL)
        reply_drop(request);
    return connection;
}

/* Adds a response header, and asserts that this succeeds.  evhttp_add_header fails if memory runs
 * out, or if the name or the value contains a line break. */
static void add_header(struct evhttp_request *ev, const char *name, const char *value)
{
    int failed = evhttp_add_header(evhttp_request_get_output_headers(ev), name, value);
    ASSERT(!failed);
}

/* If an HTTP/1.0 request asks for keep-alive, evhttp adds "Connection: keep-alive" to the response,
 * even next to our "Connection: close".  To prevent that, this function removes the request's
 * Connection headers. */
static void decline_keep_alive(struct evhttp_request *ev)
{
    struct evkeyvalq *headers = evhttp_request_get_input_headers(ev);
    while (evhttp_find_header(headers, "Connection") != NULL)
        evhttp_remove_header(headers, "Connection");
}

static void set_head(struct http_request *request, const struct response *response)
{
    struct connection *connection = request->connection;
    struct evhttp_request *ev = request->ev;
    add_header(ev, "Date", connection->server->date);
    for (size_t i = 0; i < response->n_headers; i++)
        add_header(ev, response->headers[i].name, response->headers[i].value);
    /* A stranger is closed after one response.  stranger_queue.c limits the time that the server
     * spends on strangers.  If the connection stayed open, evhttp would parse its pipelined
     * requests outside that limit. */
    if (connection->is_stranger || connection->closes_after_response ||
        connection->server->stopping)
        connection->head.close = true;
    if (connection->head.close)
        add_header(ev, "Connection", "close");
    if (connection->head.close && connection->head.http10)
        decline_keep_alive(ev);
    connection->write_progress = UINT64_MAX;
    connection_set_phase(connection, PHASE_WRITING);
}

void reply_flush(struct connection *connection, size_t before, bufferevent_data_cb on_written)
{
    connection->server->stats.bytes_out += connection_unsent(connection) - before;
    connection_take_over(connection, NULL, on_written);
    bufferevent_disable(connection->bev, before > 0 ? EV_READ : EV_READ | EV_WRITE);
    if (before == 0)
        http_write_now(connection->bev);
}

void reply_start(struct http_request *request, const struct response *response,
                 bufferevent_data_cb on_written)
{
    size_t before = connection_unsent(request->connection);
    set_head(request, response);
    evhttp_send_reply_start(request->ev, response->status, NULL);
    reply_flush(request->connection, before, on_written);
}

/* A write callback that ends the response, and then closes the connection or reads the next
 * request.  Does nothing while output remains.  (With TLS, libevent runs write callbacks with a
 * delay, so one can run while there is unsent output.) */
static void finish_if_written(struct bufferevent *bev, void *arg)
{
    struct connection *connection = arg;
    struct http_server *server = connection->server;
    int fd = connection->fd;
    if (connection_unsent(connection) > 0)
        return;
    bool client_may_send_more = !connection->head.is_last_request;
    /* Closing a socket while the client is sending causes a TCP reset, and the client might lose
     * the response.  evhttp closes the socket as soon as we notify it that the response has ended.
     * So do not notify evhttp, and close the connection gracefully ourselves. */
    if (connection->head.close && client_may_send_more) {
        /* evhttp keeps the request's headers until the connection is freed.  Count them against the
         * memory limit, unless they are small. */
        size_t head_size = connection->head.size;
        connection_set_buffered(connection, head_size > SMALL_BODY_MAX ? head_size : 0);
        connection_close_gracefully(connection);
        return;
    }
    if (connection->request_to_end != NULL)
        evhttp_send_reply_end(connection->request_to_end);
    else
        connection->evhttp.on_written(bev, connection->evcon);
    /* If the client sent "Connection: close", evhttp has just freed the connection.  So look for
     * the next request only if the connection still exists. */
    if (server->by_fd[fd] != NULL)
        input_filter_next(connection);
}

static void finish(struct http_request *request, struct evhttp_request *request_to_end)
{
    struct connection *connection = request->connection;
    /* If the connection closes after this response, evhttp keeps the request in memory until the
     * close is complete.  The request's body may be large, so free it now. */
    if (connection->head.close) {
        struct evbuffer *body = evhttp_request_get_input_buffer(request->ev);
        evbuffer_drain(body, evbuffer_get_length(body));
    }
    connection->request = NULL;
    connection->request_to_end = request_to_end;
    reply_drop(request);
    connection_take_over(connection, NULL, finish_if_written);
    finish_if_written(connection->bev, connection);
}

void reply_end(struct http_request *request, bool chunked)
{
    if (chunked) {
        size_t before = connection_unsent(request->connection);
        evhttp_send_reply_end(request->ev);
        reply_flush(request->connection, before, NULL);
    }
    finish(request, chunked ? NULL : request->ev);
}

void reply_send(struct http_request *request, const struct response *response, struct slice body)
{
    if (!response_has_body(response->status) || request->method == HTTP_HEAD)
        body.size = 0;
    if (request->stream != NULL) {
        h2_http_reply(request->stream, response, body);
        return;
    }
    struct connection *connection = reply_take_connection(request);
    if (connection == NULL)
        return;
    struct evbuffer *out = evhttp_request_get_output_buffer(request->ev);
    size_t before = connection_unsent(connection);
    require_memory(body.size == 0 || evbuffer_add(out, body.data, body.size) == 0);
    set_head(request, response);
    evhttp_send_reply(request->ev, response->status, response_reason(response->status), NULL);
    reply_flush(connection, before, NULL);
    if (connection_unsent(connection) > SMALL_BODY_MAX)
        connection_set_buffered(connection, connection->buffered + connection_unsent(connection));
    finish(request, NULL);
}

void http_reply(struct http_request *request, int status, const char *content_type,
                const struct http_header *headers, size_t n_headers, struct slice body)
{
    struct response response;
    response_init(&response, status, content_type, body.size, headers, n_headers);
    reply_send(request, &response, body);
}

bool http_reply_fits(struct http_request *request, size_t size)
{
    if (size <= SMALL_BODY_MAX || request->connection == NULL ||
        evict_for_bytes(request->connection, size))
        return true;
    /* The response does not fit, so the caller will send an error.  Close the connection after that
     * error.  The client may have pipelined more requests for large responses, and the server would
     * otherwise build each of those responses only to find that it does not fit either. */
    request->connection->head.close = true;
    return false;
}
