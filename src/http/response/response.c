/* response.c - assembles the status and headers of a response.  It also answers requests that are
 * malformed, too large or too slow, without involving the handler.  The callback
 * `server->error_body` formats the bodies of those error responses. */
#include <http/response/response.h>

#include <base/panic.h>
#include <http/connection.h>

void response_init(struct response *response, int status, const char *content_type, uint64_t size,
                   const struct http_header *headers, size_t n_headers)
{
    struct http_header *at = response->headers;
    ASSERT(n_headers <= HTTP_HEADERS_MAX);
    if (response_has_body(status) && content_type != NULL)
        *at++ = (struct http_header){ "Content-Type", content_type };
    /* We set Content-Length ourselves, because evhttp would omit it in the response to a HEAD
     * request. */
    if (response_has_body(status) && size != CONTENT_LENGTH_UNKNOWN)
        *at++ = (struct http_header){ "Content-Length", text_number(size, response->length).data };
    for (size_t i = 0; i < n_headers; i++)
        *at++ = headers[i];
    response->status = status;
    response->n_headers = (size_t)(at - response->headers);
}

const char *response_reason(int status)
{
    static const char *const reasons[600] = {
        [307] = "Temporary Redirect", [400] = "Bad Request",
        [408] = "Request Timeout",    [411] = "Length Required",
        [413] = "Content Too Large",  [414] = "URI Too Long",
        [417] = "Expectation Failed", [422] = "Unprocessable Content",
        [429] = "Too Many Requests",  [431] = "Request Header Fields Too Large",
        [504] = "Gateway Timeout",    [505] = "HTTP Version Not Supported",
    };
    return (unsigned)status < 600 ? reasons[status] : NULL;
}

bool rejection_overloaded(struct rejection *rejection, const struct http_server *server)
{
    return rejection_set(
        rejection, 429, "overloaded",
        "large requests and responses in flight have reached the memory limit of %zu bytes",
        server->config.buffered_max);
}

void rejection_build_response(const struct connection *connection,
                              const struct rejection *rejection, struct error_response *out)
{
    struct http_server *server = connection->server;
    struct http_header headers[HTTP_HEADERS_MAX];
    size_t n = 0, size = 0;
    server->stats.rejected_requests++;
    if (server->error_body != NULL)
        size = server->error_body(server->arg, rejection->status, rejection->code,
                                  rejection->message.text, out->text, sizeof out->text);
    if (server->config.error_headers != NULL)
        n = server->config.error_headers(server->arg, connection->secure, headers,
                                         HTTP_HEADERS_MAX - 1);
    if (rejection->status == 429)
        headers[n++] = (struct http_header){ "Retry-After", "1" };
    out->body = slice_of(out->text, size);
    response_init(&out->response, rejection->status, "application/json", size, headers, n);
}

bool rejection_omits_response(const struct rejection *rejection, struct slice headers)
{
    static const char type[] = "text/event-stream";
    bool is_temporary = rejection->status == 408 || rejection->status == 429;
    if (!is_temporary || headers.size == 0)
        return false;
    bool is_from_event_source = memmem(headers.data, headers.size, type, sizeof type - 1) != NULL;
    return is_from_event_source;
}

/* Writes a response's status line and headers to `out`.  We cannot use evhttp for this, because
 * evhttp cannot answer a request that has not fully arrived. */
static void write_head(struct evbuffer *out, const char *date, const struct response *head)
{
    require_memory(evbuffer_add_printf(out, "HTTP/1.1 %d %s\r\nDate: %s\r\n", head->status,
                                       response_reason(head->status), date) > 0);
    for (const struct http_header *h = head->headers; h < head->headers + head->n_headers; h++)
        require_memory(evbuffer_add_printf(out, "%s: %s\r\n", h->name, h->value) > 0);
    require_memory(evbuffer_add_printf(out, "Connection: close\r\n\r\n") > 0);
}

void refuse(struct connection *connection, const struct rejection *rejection)
{
    struct evbuffer *in = bufferevent_get_input(connection->bev);
    struct evbuffer *out = bufferevent_get_output(connection->bev);
    size_t before = evbuffer_get_length(out);
    struct slice unparsed = { 0 };
    struct error_response error;
    bool is_reading_headers = connection->phase == PHASE_HEAD;
    if (is_reading_headers)
        unparsed = slice_of(evbuffer_pullup(in, -1), evbuffer_get_length(in));
    /* The response to a HEAD request must have no body.  Testing for HEAD only while reading
     * headers misses nothing, because the server never reads such a request's body. */
    bool is_head_request = is_reading_headers && slice_has_prefix(unparsed, slice_text("HEAD "));
    rejection_build_response(connection, rejection, &error);
    if (!rejection_omits_response(rejection, unparsed)) {
        write_head(out, connection->server->date, &error.response);
        size_t body_size = is_head_request ? 0 : error.body.size;
        require_memory(evbuffer_add(out, error.body.data, body_size) == 0);
    }
    connection->server->stats.bytes_out += evbuffer_get_length(out) - before;
    connection_close_gracefully(connection);
}
