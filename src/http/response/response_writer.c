/* response_writer.c - formats the status line and the headers of a response, and writes output
 * to the socket without waiting for the event loop.
 *
 * A response is written in one piece.  That avoids evhttp's own header handling: three allocations
 * and a printf for each header, and a new Date for each response. */
#include "response_writer.h"

#include <holdfast/panic.h>
#include <holdfast/tls.h>

#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <stdio.h>

enum {
    FIXED_SIZE_MAX = 256, /* status line, Date, Content-Length, Connection, empty line */
    DIRECT_WRITE_MAX = 64 * 1024,
    COPY_MAX = 4 * 1024, /* a larger blob is referenced */
};

static const char *reason_of(int status)
{
    static const struct {
        int status;
        const char *reason;
    } reasons[] = {
        { 101, "Switching Protocols" },
        { 200, "OK" },
        { 201, "Created" },
        { 202, "Accepted" },
        { 204, "No Content" },
        { 304, "Not Modified" },
        { 307, "Temporary Redirect" },
        { 400, "Bad Request" },
        { 401, "Unauthorized" },
        { 403, "Forbidden" },
        { 404, "Not Found" },
        { 405, "Method Not Allowed" },
        { 406, "Not Acceptable" },
        { 408, "Request Timeout" },
        { 409, "Conflict" },
        { 410, "Gone" },
        { 411, "Length Required" },
        { 412, "Precondition Failed" },
        { 413, "Content Too Large" },
        { 414, "URI Too Long" },
        { 415, "Unsupported Media Type" },
        { 422, "Unprocessable Content" },
        { 417, "Expectation Failed" },
        { 429, "Too Many Requests" },
        { 431, "Request Header Fields Too Large" },
        { 500, "Internal Server Error" },
        { 501, "Not Implemented" },
        { 502, "Bad Gateway" },
        { 503, "Service Unavailable" },
        { 504, "Gateway Timeout" },
        { 505, "HTTP Version Not Supported" },
    };
    for (size_t i = 0; i < sizeof reasons / sizeof reasons[0]; i++)
        if (reasons[i].status == status)
            return reasons[i].reason;
    return "Unknown";
}

bool response_has_body(int status)
{
    return status >= 200 && status != 204 && status != 304;
}

static char *put_header(char *at, const char *name, const char *value)
{
    return stpcpy(stpcpy(stpcpy(stpcpy(at, name), ": "), value), "\r\n");
}

static size_t header_size(const char *name, const char *value)
{
    ASSERT(strpbrk(name, "\r\n:") == NULL && strpbrk(value, "\r\n") == NULL);
    return strlen(name) + strlen(value) + 4;
}

static char *put_head(char *at, const char *date, const struct response *response)
{
    at += sprintf(at, "HTTP/1.1 %d %s\r\n", response->status, reason_of(response->status));
    at = put_header(at, "Date", date);
    if (response_has_body(response->status)) {
        if (response->content_type != NULL)
            at = put_header(at, "Content-Type", response->content_type);
        if (response->body_size == BODY_CHUNKED)
            at = put_header(at, "Transfer-Encoding", "chunked");
        else if (response->body_size != BODY_TO_CLOSE)
            at += sprintf(at, "Content-Length: %zu\r\n", response->body_size);
    }
    for (size_t i = 0; i < response->n_headers; i++)
        at = put_header(at, response->headers[i].name, response->headers[i].value);
    if (response->close)
        at = put_header(at, "Connection", "close");
    else if (response->keep_alive10)
        at = put_header(at, "Connection", "keep-alive");
    return stpcpy(at, "\r\n");
}

void response_write(struct evbuffer *out, const char *date, const struct response *response,
                    struct slice body)
{
    struct evbuffer_iovec space;
    size_t size = FIXED_SIZE_MAX + body.size;
    if (response->content_type != NULL)
        size += header_size("Content-Type", response->content_type);
    for (size_t i = 0; i < response->n_headers; i++)
        size += header_size(response->headers[i].name, response->headers[i].value);
    require_memory(evbuffer_reserve_space(out, (ev_ssize_t)size, &space, 1) == 1);
    char *end = put_head(space.iov_base, date, response);
    slice_copy(end, body);
    space.iov_len = (size_t)(end - (char *)space.iov_base) + body.size;
    ASSERT(space.iov_len <= size);
    require_memory(evbuffer_commit_space(out, &space, 1) == 0);
}

/* Most responses fit into the socket's buffer.  Writing them here saves a loop iteration and two
 * changes to the epoll set, a fifth of a small request's CPU time.  An error will be seen by
 * libevent's next write or read. */
void http_write_now(struct bufferevent *bev)
{
    struct evbuffer *out = bufferevent_get_output(bev);
    if (tls_is_secure(bev)) {
        tls_write_now(bev);
    } else if (evbuffer_get_length(out) <= DIRECT_WRITE_MAX) {
        evbuffer_unfreeze(out, 1);
        (void)evbuffer_write(out, bufferevent_getfd(bev));
        evbuffer_freeze(out, 1);
    }
    if (evbuffer_get_length(out) > 0)
        bufferevent_enable(bev, EV_WRITE);
}

static void unref(const void *data, size_t size, void *blob)
{
    (void)data, (void)size;
    blob_unref(blob);
}

void http_add_blob(struct evbuffer *out, struct blob *blob)
{
    bool copy = blob->size <= COPY_MAX;
    int failed = copy ? evbuffer_add(out, blob->data, blob->size)
                      : evbuffer_add_reference(out, blob->data, blob->size, unref, blob);
    require_memory(failed == 0);
    if (copy)
        blob_unref(blob);
}
