/* reply.c - the usual way to answer: a response in one piece.
 *
 * It is written to the socket or the connection's output, and evhttp is notified that the request
 * is done. */
#include "reply.h"

#include "../connection.h"
#include "../evhttp_internals.h"
#include "../evict.h"
#include "../grpc/h2_http.h"
#include "../request/input_filter.h"

#include <holdfast/panic.h>

#include <stdlib.h>

void reply_drop(struct http_request *request)
{
    if (request->connection == NULL && request->ev != NULL)
        evhttp_request_free(request->ev);
    header_list_clear(&request->headers);
    free(request);
}

struct connection *reply_claim(struct http_request *request)
{
    ASSERT(!request->answered);
    request->answered = true;
    if (request->server != NULL)
        request->server->pending--;
    struct connection *connection = request->connection;
    if (connection == NULL)
        reply_drop(request);
    return connection;
}

static void begin_response(struct connection *connection, struct response *response)
{
    connection->head.close = connection->head.close || connection->gives_way;
    response->close = connection->head.close || connection->server->stopping;
    response->keep_alive10 = connection->head.http10;
    connection->unwritten = UINT64_MAX;
    connection_set_phase(connection, PHASE_WRITING);
}

static void write_response(struct connection *connection, struct response *response,
                           struct slice body, struct evbuffer *out)
{
    struct http_server *server = connection->server;
    size_t before = evbuffer_get_length(out);
    begin_response(connection, response);
    response_write(out, &server->writer, response, body);
    server->stats.bytes_out += evbuffer_get_length(out) - before;
}

void reply_write(struct connection *connection, struct response *response, struct slice body)
{
    write_response(connection, response, body, bufferevent_get_output(connection->bev));
}

/* With TLS callbacks are deferred, so this one may be for earlier output. */
static void finish_if_written(struct bufferevent *bev, void *arg)
{
    struct connection *connection = arg;
    struct http_server *server = connection->server;
    int fd = connection->fd;
    if (evbuffer_get_length(bufferevent_get_output(bev)) > 0) {
        connection_take_over(connection, NULL, finish_if_written);
        return;
    }
    input_filter_next(connection);
    evhttp_internals_finish(connection->answered);
    if (server->by_fd[fd] != NULL) /* else evhttp has closed it */
        connection_resume_reading(connection);
}

void reply_end(struct http_request *request)
{
    struct connection *connection = request->connection;
    connection->request = NULL;
    connection->answered = request->ev;
    reply_drop(request);
    finish_if_written(connection->bev, connection);
}

void http_reply(struct http_request *request, int status, const char *content_type,
                const struct http_header *headers, size_t n_headers, struct slice body)
{
    struct response response = { .status = status,
                                 .content_type = content_type,
                                 .headers = headers,
                                 .n_headers = n_headers,
                                 .body_size = body.size };
    if (!response_has_body(status) || request->method == HTTP_HEAD)
        body.size = 0;
    if (request->stream != NULL) {
        h2_http_reply(request->stream, &response, body);
        return;
    }
    struct connection *connection = reply_claim(request);
    if (connection == NULL)
        return;
    if (connection->secure) {
        write_response(connection, &response, body, connection->server->tls_output);
        tls_write(connection->bev, connection->server->tls_output);
        http_write_now(connection->bev);
    } else {
        begin_response(connection, &response);
        struct slice head = response_head(&connection->server->writer, &response);
        response_send_plain(connection->bev, head, body);
        connection->server->stats.bytes_out += head.size + body.size;
    }
    size_t left = evbuffer_get_length(bufferevent_get_output(connection->bev));
    if (left > SMALL_BODY_MAX)
        connection_reserve(connection, left);
    reply_end(request);
}

bool http_reply_fits(struct http_request *request, size_t size)
{
    if (size <= SMALL_BODY_MAX || request->server == NULL || request->connection == NULL ||
        evict_for_bytes(request->connection, size))
        return true;
    /* The client may have pipelined more such requests. */
    request->connection->head.close = true;
    return false;
}
