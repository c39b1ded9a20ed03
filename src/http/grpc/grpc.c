/* grpc.c - one gRPC call: its headers, its length-prefixed messages, and its status.
 *
 * nghttp2's own checks of headers are off, because they reject what etcdctl sends as `:authority`.
 * So headers are validated here.  Memory is bounded by counting, not by flow control: a stream that
 * would take more than its share is refused. */
#include "h2_state.h"

#include "../connection.h"
#include "../evict.h"
#include "../request/request.h"

#include <holdfast/panic.h>

#include <stdio.h>
#include <stdlib.h>

enum {
    PREFIX_SIZE = 5,            /* a flag for compression, and the length */
    STREAM_COST = 6 * 1024,     /* about what a call takes, here and in its handler */
    UNCOUNTED = 2 * SMALL_BODY_MAX, /* per connection, so that small calls always get through */
    BEHIND = 128 * 1024,
};

#define HEADER(name, value)                                                                        \
    { (uint8_t *)(uintptr_t)(name), (uint8_t *)(uintptr_t)(value), strlen(name), strlen(value), 0 }

static struct http_server *server_of(const struct grpc_stream *stream)
{
    return stream->h2->connection->server;
}

static void wake(struct h2 *h2)
{
    if (!h2->is_scheduled)
        event_active(h2->run_event, EV_TIMEOUT, 0);
    h2->is_scheduled = true;
}

void grpc_set_pending(struct grpc_stream *stream)
{
    if (!stream->is_pending)
        TAILQ_INSERT_TAIL(&stream->h2->pending, stream, pending_link);
    stream->is_pending = true;
    wake(stream->h2);
}

/* ---- memory */

static void count_as(struct grpc_stream *stream, size_t bytes)
{
    struct h2 *h2 = stream->h2;
    if (h2 == NULL)
        return;
    h2->bytes += bytes - stream->counted;
    stream->counted = bytes;
    connection_set_buffered(h2->connection, h2->bytes > UNCOUNTED ? h2->bytes - UNCOUNTED : 0);
}

/* A message is one allocation, held until its last byte is read. */
static size_t buffered_in(struct evbuffer *buffer, size_t *peak)
{
    size_t length = evbuffer_get_length(buffer);
    return *peak = length == 0 || length > *peak ? length : *peak;
}

static void recount(struct grpc_stream *stream)
{
    count_as(stream, STREAM_COST + stream->headers_size +
                         buffered_in(stream->input, &stream->input_peak) +
                         buffered_in(stream->output, &stream->output_peak));
}

static bool fits(struct grpc_stream *stream, size_t more)
{
    return stream->h2->bytes + more <= UNCOUNTED || evict_for_bytes(stream->h2->connection, more);
}

struct grpc_stream *grpc_stream_new(struct h2 *h2, int32_t id)
{
    struct grpc_stream *stream = memory_new(sizeof *stream);
    stream->h2 = h2;
    stream->id = id;
    stream->input = evbuffer_new();
    stream->output = evbuffer_new();
    require_memory(stream->input != NULL && stream->output != NULL);
    stream->input_ms = server_of(stream)->now_ms;
    TAILQ_INSERT_TAIL(&h2->streams, stream, link);
    return stream;
}

static void free_stream(struct grpc_stream *stream)
{
    count_as(stream, 0);
    if (stream->h2 != NULL && stream->is_pending)
        TAILQ_REMOVE(&stream->h2->pending, stream, pending_link);
    if (stream->h2 != NULL)
        TAILQ_REMOVE(&stream->h2->streams, stream, link);
    evbuffer_free(stream->input);
    evbuffer_free(stream->output);
    free(stream->headers);
    free(stream->message);
    free(stream);
}

/* ---- the response */

static char *encode_message(const char *text)
{
    char *out = memory_new(3 * strlen(text) + 1), *at = out;
    for (const unsigned char *c = (const unsigned char *)text; *c != 0; c++)
        at += sprintf(at, *c < ' ' || *c > '~' || *c == '%' ? "%%%02X" : "%c", *c);
    return out;
}

/* As trailers; if no message was sent, they are the response's only headers. */
static void submit_status(struct grpc_stream *stream)
{
    char code[12] = "0";
    if (stream->code != GRPC_OK)
        snprintf(code, sizeof code, "%d", stream->code);
    const char *message = stream->message != NULL ? stream->message : "";
    const nghttp2_nv headers[] = { HEADER(":status", "200"),
                                   HEADER("content-type", "application/grpc"),
                                   HEADER("grpc-status", code), HEADER("grpc-message", message) };
    if (stream->responding)
        nghttp2_submit_trailer(stream->h2->session, stream->id, headers + 2, *message ? 2 : 1);
    else
        nghttp2_submit_response(stream->h2->session, stream->id, headers, 4, NULL);
}

static ssize_t read_output(nghttp2_session *session, int32_t id, uint8_t *out, size_t size,
                           uint32_t *flags, nghttp2_data_source *source, void *h2)
{
    struct grpc_stream *stream = source->ptr;
    (void)session, (void)id, (void)h2;
    int n = evbuffer_remove(stream->output, out, size);
    size_t left = evbuffer_get_length(stream->output);
    stream->output_ms = server_of(stream)->now_ms;
    recount(stream);
    if (stream->behind && left <= BEHIND / 2) {
        stream->behind = false;
        grpc_set_pending(stream);
    }
    if (left > 0 || !stream->ended)
        return n > 0 ? n : NGHTTP2_ERR_DEFERRED;
    *flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
    submit_status(stream);
    return n;
}

static void resume_output(struct grpc_stream *stream)
{
    const nghttp2_nv headers[] = { HEADER(":status", "200"),
                                   HEADER("content-type", "application/grpc") };
    const nghttp2_data_provider body = { .source.ptr = stream, .read_callback = read_output };
    if (evbuffer_get_length(stream->output) == 0)
        stream->output_ms = server_of(stream)->now_ms;
    if (stream->responding)
        nghttp2_session_resume_data(stream->h2->session, stream->id);
    else if (stream->ended)
        submit_status(stream);
    else
        nghttp2_submit_response(stream->h2->session, stream->id, headers, 2, &body);
    stream->responding = true;
    wake(stream->h2);
}

bool grpc_fits(struct grpc_stream *stream, size_t size)
{
    /* A short response is part of STREAM_COST: a write that was applied can always say so. */
    return stream->ended || stream->closed || (!stream->responding && size <= STREAM_COST / 4) ||
           fits(stream, size);
}

static void write_prefix(unsigned char prefix[PREFIX_SIZE], uint64_t message_size)
{
    prefix[0] = 0;
    big_endian_put(prefix + 1, message_size, PREFIX_SIZE - 1);
}

static void count_output(struct grpc_stream *stream)
{
    stream->behind = stream->behind || evbuffer_get_length(stream->output) > BEHIND;
    recount(stream);
}

unsigned char *grpc_send(struct grpc_stream *stream, size_t size)
{
    struct evbuffer_iovec space;
    if (stream->ended || stream->closed || !grpc_fits(stream, size))
        return NULL;
    resume_output(stream);
    require_memory(
        evbuffer_reserve_space(stream->output, (ev_ssize_t)(PREFIX_SIZE + size), &space, 1) == 1);
    write_prefix(space.iov_base, size);
    space.iov_len = PREFIX_SIZE + size;
    evbuffer_commit_space(stream->output, &space, 1);
    count_output(stream);
    return (unsigned char *)space.iov_base + PREFIX_SIZE;
}

bool grpc_send_piece(struct grpc_stream *stream, uint64_t message_size, struct blob *piece)
{
    unsigned char prefix[PREFIX_SIZE];
    bool begins = stream->unsent == 0;
    uint64_t unsent = begins ? message_size : stream->unsent;
    bool valid = piece->size <= unsent && message_size <= GRPC_MESSAGE_MAX;
    if (!valid || stream->ended || stream->closed) {
        blob_unref(piece);
        return valid;
    }
    resume_output(stream);
    write_prefix(prefix, message_size);
    if (begins)
        require_memory(evbuffer_add(stream->output, prefix, PREFIX_SIZE) == 0);
    stream->unsent = unsent - piece->size;
    http_add_blob(stream->output, piece);
    count_output(stream);
    return true;
}

bool grpc_is_behind(const struct grpc_stream *stream)
{
    return stream->behind;
}

static void end(struct grpc_stream *stream, enum grpc_code code, const char *message)
{
    if (stream->ended || stream->closed)
        return;
    stream->ended = true;
    stream->code = code;
    stream->message = code != GRPC_OK ? encode_message(message) : NULL;
    resume_output(stream);
}

void grpc_refuse(struct grpc_stream *stream, enum grpc_code code, const char *message)
{
    server_of(stream)->stats.rejected_requests += !stream->ended;
    end(stream, code, message);
    grpc_set_pending(stream);
}

void grpc_finish(struct grpc_stream *stream, enum grpc_code code, const char *message)
{
    free(stream->request);
    stream->request = NULL;
    end(stream, code, message);
    if (stream->closed)
        free_stream(stream);
}

/* ---- the request */

static void refuse_memory_limit(struct grpc_stream *stream)
{
    grpc_refuse(stream, GRPC_RESOURCE_EXHAUSTED,
                "the memory limit for requests and responses in flight has been reached");
}

void grpc_on_header(struct grpc_stream *stream, struct slice name, struct slice value)
{
    size_t size = stream->headers_size + name.size + value.size + 2;
    if (stream->has_head || stream->ended)
        return;
    if (size > server_of(stream)->config.headers_max ||
        !nghttp2_check_header_name(name.data, name.size) ||
        !nghttp2_check_header_value(value.data, value.size)) {
        grpc_refuse(stream, GRPC_INVALID_ARGUMENT, "the headers are invalid or too large");
        return;
    }
    if (stream->headers == NULL || size > (stream->headers_size | 511))
        stream->headers = memory_grow(stream->headers, size | 511, 1);
    /* nghttp2 ends both with a NUL. */
    stpcpy(stpcpy(stream->headers + stream->headers_size, name.data) + 1, value.data);
    stream->headers_size = size;
}

void grpc_on_data(struct grpc_stream *stream, struct slice bytes)
{
    size_t waiting = evbuffer_get_length(stream->input) - stream->taken;
    if (stream->ended)
        return;
    if (waiting > 2 * server_of(stream)->config.grpc_message_max) {
        refuse_memory_limit(stream);
        return;
    }
    if (waiting == 0)
        stream->input_ms = server_of(stream)->now_ms;
    require_memory(evbuffer_add(stream->input, bytes.data, bytes.size) == 0);
    grpc_set_pending(stream);
}

/* The message at the front of the input, if it is complete. */
static bool peek(struct grpc_stream *stream, struct slice *message)
{
    const unsigned char *prefix = evbuffer_pullup(stream->input, PREFIX_SIZE);
    if (prefix == NULL || stream->ended || stream->closed)
        return false;
    size_t size = big_endian_get(prefix + 1, PREFIX_SIZE - 1);
    if (prefix[0] != 0)
        grpc_refuse(stream, GRPC_UNIMPLEMENTED, "compressed messages are not supported");
    else if (size > server_of(stream)->config.grpc_message_max)
        grpc_refuse(stream, GRPC_INVALID_ARGUMENT, server_of(stream)->config.grpc_too_large);
    if (stream->ended || evbuffer_get_length(stream->input) < PREFIX_SIZE + size)
        return false;
    prefix = evbuffer_pullup(stream->input, (ev_ssize_t)(PREFIX_SIZE + size));
    require_memory(prefix != NULL);
    *message = slice_of(prefix + PREFIX_SIZE, size);
    return true;
}

bool grpc_receive(struct grpc_stream *stream, struct slice *message)
{
    stream->request->body = slice_of(NULL, 0);
    evbuffer_drain(stream->input, stream->taken);
    stream->taken = 0;
    recount(stream);
    if (!peek(stream, message))
        return false;
    stream->taken = PREFIX_SIZE + message->size;
    stream->input_ms = server_of(stream)->now_ms;
    return true;
}

bool grpc_input_ended(const struct grpc_stream *stream)
{
    return stream->input_ended;
}

bool grpc_listen(struct grpc_stream *stream, const struct http_stream_events *events)
{
    stream->events = *events;
    return !stream->close_reported;
}

struct grpc_stream *grpc_stream_of(const struct http_request *request)
{
    return request->stream;
}

static void dispatch(struct grpc_stream *stream)
{
    struct http_server *server = server_of(stream);
    struct slice headers = slice_of(stream->headers, stream->headers_size), body;
    const char *type = request_find_header(headers, "content-type");
    const char *path = request_find_header(headers, ":path");
    if (type == NULL || path == NULL ||
        !slice_has_prefix(slice_text(type), slice_text("application/grpc"))) {
        const nghttp2_nv status = HEADER(":status", "505");
        nghttp2_submit_response(stream->h2->session, stream->id, &status, 1, NULL);
        stream->output_ms = server->now_ms;
        stream->ended = true;
    } else if (peek(stream, &body)) {
        stream->request = request_of_stream(stream->h2->connection, stream, path, headers, body);
        server->stats.requests++;
        server->handler(server->arg, stream->request);
    } else if (stream->input_ended) {
        grpc_refuse(stream, GRPC_INVALID_ARGUMENT, "the call ended without a message");
    }
}

static void report_loss(struct grpc_stream *stream)
{
    struct http_server *server = stream->request->server;
    if (stream->close_reported)
        return;
    stream->close_reported = true;
    if (stream->events.on_close != NULL)
        stream->events.on_close(stream->events.arg);
    else if (server->cancel != NULL)
        server->cancel(server->arg, stream->request, HTTP_HUNG_UP);
}

void grpc_dispatch(struct grpc_stream *stream)
{
    size_t before = stream->counted;
    recount(stream);
    if (!stream->closed && !stream->ended && stream->counted > before && !fits(stream, 0))
        refuse_memory_limit(stream);
    bool over = stream->closed || stream->ended;
    if (stream->request != NULL && over)
        report_loss(stream);
    else if (stream->request != NULL && stream->events.ready != NULL)
        stream->events.ready(stream->events.arg);
    else if (stream->request == NULL && stream->closed)
        free_stream(stream);
    else if (stream->request == NULL && !over && stream->has_head)
        dispatch(stream);
}

uint64_t grpc_sweep(struct grpc_stream *stream)
{
    struct http_server *server = server_of(stream);
    bool sends = stream->ended || evbuffer_get_length(stream->output) > 0;
    bool receives = !stream->has_head || evbuffer_get_length(stream->input) > stream->taken;
    if (stream->closed)
        return server->now_ms;
    if (!sends && !receives) /* clients open streams long before they use them */
        return stream->request != NULL ? server->now_ms : stream->input_ms;
    uint64_t since_ms = sends ? stream->output_ms : stream->input_ms;
    if (server->now_ms - since_ms >
        (sends ? server->config.write_timeout_ms : server->config.body_timeout_ms)) {
        server->stats.timeouts++;
        nghttp2_submit_rst_stream(stream->h2->session, 0, stream->id, NGHTTP2_INTERNAL_ERROR);
        wake(stream->h2);
    }
    return since_ms;
}
