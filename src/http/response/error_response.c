/* error_response.c - sends the errors that the HTTP server reports itself: malformed, too large
 * or too slow requests.  The server's owner formats the body. */
#include "error_response.h"

#include "../connection.h"
#include "response_writer.h"

void refuse_describe(const struct connection *connection, const struct refusal *refusal,
                     struct error_response *out)
{
    struct http_server *server = connection->server;
    server->stats.rejected_requests++;
    size_t n = 0, size = 0;
    if (server->error_body != NULL)
        size = server->error_body(server->arg, refusal->status, refusal->code, refusal->message,
                                  out->body, ERROR_BODY_MAX);
    if (server->error_headers != NULL)
        n = server->error_headers(server->arg, connection->secure, out->headers, ERROR_HEADERS_MAX);
    if (refusal->status == 429 && n < ERROR_HEADERS_MAX)
        out->headers[n++] = (struct http_header){ "Retry-After", "1" };
    out->response = (struct response){ .status = refusal->status,
                                       .content_type = "application/json",
                                       .headers = out->headers,
                                       .n_headers = n,
                                       .body_size = size };
}

/* Empty once the head has been parsed. */
static struct slice unparsed_head(const struct connection *connection)
{
    struct evbuffer *input = bufferevent_get_input(connection->bev);
    if (connection->phase != PHASE_IDLE && connection->phase != PHASE_HEAD)
        return slice_of(NULL, 0);
    if (connection->partial != NULL)
        return slice_of(connection->partial, connection->partial_size);
    return slice_of(evbuffer_pullup(input, -1), evbuffer_get_length(input));
}

/* Whether the refused request is a HEAD.  It may not have been parsed. */
static bool asks_for_head(const struct connection *connection)
{
    struct slice head = unparsed_head(connection);
    return head.size > 0 ? slice_has_prefix(head, slice_text("HEAD "))
                         : connection->head.method == HTTP_HEAD;
}

bool refuse_wants_silence(const struct refusal *refusal, struct slice headers)
{
    static const char type[] = "text/event-stream";
    return (refusal->status == 408 || refusal->status == 429) && headers.size > 0 &&
           memmem(headers.data, headers.size, type, sizeof type - 1) != NULL;
}

void refuse(struct connection *connection, const struct refusal *refusal)
{
    struct http_server *server = connection->server;
    struct evbuffer *out = bufferevent_get_output(connection->bev);
    size_t before = evbuffer_get_length(out);
    struct error_response error;
    refuse_describe(connection, refusal, &error);
    error.response.close = true;
    size_t size = asks_for_head(connection) ? 0 : error.response.body_size;
    if (!refuse_wants_silence(refusal, unparsed_head(connection)))
        response_write(out, &server->writer, &error.response, slice_of(error.body, size));
    server->stats.bytes_out += evbuffer_get_length(out) - before;
    connection_close_gracefully(connection);
}
