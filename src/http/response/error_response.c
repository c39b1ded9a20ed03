/* error_response.c - sends the errors that the HTTP server reports itself: malformed, too large
 * or too slow requests.  The server's owner formats the body. */
#include "error_response.h"

#include "../connection.h"
#include "response_writer.h"

void refuse_describe(struct http_server *server, const struct refusal *refusal,
                     struct error_response *out)
{
    server->stats.rejected_requests++;
    size_t n = 0, size = 0;
    if (server->error_body != NULL)
        size = server->error_body(server->arg, refusal->status, refusal->code, refusal->message,
                                  out->body, ERROR_BODY_MAX);
    if (server->error_headers != NULL)
        n = server->error_headers(server->arg, out->headers, ERROR_HEADERS_MAX);
    if (refusal->status == 429 && n < ERROR_HEADERS_MAX)
        out->headers[n++] = (struct http_header){ "Retry-After", "1" };
    out->response = (struct response){ .status = refusal->status,
                                       .content_type = "application/json",
                                       .headers = out->headers,
                                       .n_headers = n,
                                       .body_size = size };
}

/* Whether the refused request is a HEAD.  It may not have been parsed. */
static bool asks_for_head(const struct connection *connection)
{
    static const char method[] = "HEAD ";
    enum { SIZE = sizeof method - 1 };
    char first[SIZE];
    if (connection->phase != PHASE_IDLE && connection->phase != PHASE_HEAD)
        return connection->head.method == HTTP_HEAD;
    if (connection->partial != NULL)
        return connection->partial_size >= SIZE && memcmp(connection->partial, method, SIZE) == 0;
    return evbuffer_copyout(bufferevent_get_input(connection->bev), first, SIZE) == SIZE &&
           memcmp(first, method, SIZE) == 0;
}

void refuse(struct connection *connection, const struct refusal *refusal)
{
    struct http_server *server = connection->server;
    struct evbuffer *out = bufferevent_get_output(connection->bev);
    size_t before = evbuffer_get_length(out);
    struct error_response error;
    refuse_describe(server, refusal, &error);
    error.response.close = true;
    response_write(out, &server->writer, &error.response,
                   slice_of(error.body, asks_for_head(connection) ? 0 : error.response.body_size));
    server->stats.bytes_out += evbuffer_get_length(out) - before;
    connection_close_gracefully(connection);
}
