/* response_writer.c - formats the status line and the headers of a response, and writes output
 * to the socket without waiting for the event loop.
 *
 * A response is written in one piece.  That avoids evhttp's own header handling: three allocations
 * and a printf for each header, and a new Date for each response. */
#include "response_writer.h"

#include <holdfast/panic.h>
#include <holdfast/text.h>
#include <holdfast/tls.h>

#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <sys/param.h>
#include <sys/uio.h>

enum {
    FIXED_SIZE_MAX = 256, /* status line, Date, Content-Length, Connection, empty line */
    DIRECT_WRITE_MAX = 64 * 1024,
    COPY_MAX = 4 * 1024, /* a larger blob is referenced */
};

static const char *reason_of(int status)
{
    static const char *const reasons[600] = {
        [101] = "Switching Protocols",
        [200] = "OK",
        [201] = "Created",
        [202] = "Accepted",
        [204] = "No Content",
        [304] = "Not Modified",
        [307] = "Temporary Redirect",
        [400] = "Bad Request",
        [401] = "Unauthorized",
        [403] = "Forbidden",
        [404] = "Not Found",
        [405] = "Method Not Allowed",
        [406] = "Not Acceptable",
        [408] = "Request Timeout",
        [409] = "Conflict",
        [410] = "Gone",
        [411] = "Length Required",
        [412] = "Precondition Failed",
        [413] = "Content Too Large",
        [414] = "URI Too Long",
        [415] = "Unsupported Media Type",
        [422] = "Unprocessable Content",
        [417] = "Expectation Failed",
        [429] = "Too Many Requests",
        [431] = "Request Header Fields Too Large",
        [500] = "Internal Server Error",
        [501] = "Not Implemented",
        [502] = "Bad Gateway",
        [503] = "Service Unavailable",
        [504] = "Gateway Timeout",
        [505] = "HTTP Version Not Supported",
    };
    return (unsigned)status < 600 && reasons[status] != NULL ? reasons[status] : "Unknown";
}

bool response_has_body(int status)
{
    return status >= 200 && status != 204 && status != 304;
}

static char *put_text(char *at, const char *text)
{
    return mempcpy(at, text, strlen(text));
}

/* Makes space for `more` bytes after `used`, and for all that has a fixed size. */
static char *reserve(struct response_writer *writer, size_t used, size_t more)
{
    if (used + more + FIXED_SIZE_MAX > writer->capacity) {
        writer->capacity = used + more + FIXED_SIZE_MAX;
        writer->head = memory_grow(writer->head, writer->capacity, 1);
    }
    return writer->head + used;
}

/* Names are constants, but a value may come from a client. */
static char *put_header(struct response_writer *writer, char *at, const char *name,
                        const char *value)
{
    size_t name_size = strlen(name), size = strcspn(value, "\r\n");
    ASSERT(value[size] == '\0');
    at = reserve(writer, (size_t)(at - writer->head), name_size + size + sizeof ": \r\n");
    return put_text(mempcpy(put_text(mempcpy(at, name, name_size), ": "), value, size), "\r\n");
}

static char *put_number(char *at, uint64_t number)
{
    char digits[TEXT_NUMBER_MAX];
    return slice_copy(at, text_number(number, digits));
}

struct slice response_head(struct response_writer *writer, const struct response *response)
{
    char *at = put_number(put_text(reserve(writer, 0, 0), "HTTP/1.1 "), (uint64_t)response->status);
    at = stpcpy(put_text(at, " "), reason_of(response->status));
    at = put_text(stpcpy(put_text(at, "\r\nDate: "), writer->date), "\r\n");
    if (response_has_body(response->status)) {
        if (response->content_type != NULL)
            at = put_header(writer, at, "Content-Type", response->content_type);
        if (response->body_size == BODY_CHUNKED)
            at = put_text(at, "Transfer-Encoding: chunked\r\n");
        else if (response->body_size != BODY_TO_CLOSE)
            at =
                put_text(put_number(put_text(at, "Content-Length: "), response->body_size), "\r\n");
    }
    for (size_t i = 0; i < response->n_headers; i++)
        at = put_header(writer, at, response->headers[i].name, response->headers[i].value);
    if (response->close)
        at = put_text(at, "Connection: close\r\n");
    else if (response->keep_alive10)
        at = put_text(at, "Connection: keep-alive\r\n");
    return slice_of(writer->head, (size_t)(put_text(at, "\r\n") - writer->head));
}

void response_write(struct evbuffer *out, struct response_writer *writer,
                    const struct response *response, struct slice body)
{
    struct evbuffer_iovec space;
    struct slice head = response_head(writer, response);
    size_t size = head.size + body.size;
    require_memory(evbuffer_reserve_space(out, (ev_ssize_t)size, &space, 1) == 1);
    slice_copy(slice_copy(space.iov_base, head), body);
    space.iov_len = size;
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

void response_send_plain(struct bufferevent *bev, struct slice head, struct slice body)
{
    struct evbuffer *out = bufferevent_get_output(bev);
    const struct iovec parts[] = { { (void *)(uintptr_t)head.data, head.size },
                                   { (void *)(uintptr_t)body.data, body.size } };
    ssize_t sent = evbuffer_get_length(out) == 0 ? writev(bufferevent_getfd(bev), parts, 2) : 0;
    size_t skip = sent > 0 ? (size_t)sent : 0;
    for (size_t i = 0; i < 2; i++) {
        size_t size = parts[i].iov_len;
        if (skip < size)
            require_memory(evbuffer_add(out, (char *)parts[i].iov_base + skip, size - skip) == 0);
        skip -= MIN(skip, size);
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
