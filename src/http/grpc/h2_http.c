/* h2_http.c - a stream that carries an ordinary request.  Proxies send those on the same connection
 * as gRPC calls.
 *
 * The head is checked by writing it as HTTP/1.1 for head_parser.c, so both versions have the same
 * rules.  The handler gets the request when its body is complete. */
#include "h2_http.h"

#include "../request/request.h"
#include "../response/error_response.h"
#include "h2_state.h"

#include <holdfast/panic.h>

#include <stdio.h>
#include <stdlib.h>

enum { REFUSALS_MAX = 16 }; /* unread on one connection, while memory is short */

/* ---- the response */

static ssize_t read_output(nghttp2_session *session, int32_t id, uint8_t *out, size_t size,
                           uint32_t *flags, nghttp2_data_source *source, void *h2)
{
    struct h2_stream *stream = source->ptr;
    (void)session, (void)id, (void)h2;
    int n = h2_stream_take_output(stream, out, size);
    if (evbuffer_get_length(stream->output) > 0 || !stream->ended)
        return n > 0 ? n : NGHTTP2_ERR_DEFERRED;
    if (stream->aborted)
        return n > 0 ? n : NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    *flags |= NGHTTP2_DATA_FLAG_EOF;
    return n;
}

/* nghttp2 copies the headers, and turns their names to lower case. */
static void submit_head(struct h2_stream *stream, const struct response *response, bool has_length)
{
    const nghttp2_data_provider body = { .source.ptr = stream, .read_callback = read_output };
    nghttp2_nv *headers = memory_new_array(response->n_headers + 4, sizeof *headers);
    char status[12], length[24];
    size_t n = 0;
    snprintf(status, sizeof status, "%d", response->status);
    snprintf(length, sizeof length, "%zu", response->body_size);
    headers[n++] = (nghttp2_nv)HEADER(":status", status);
    headers[n++] = (nghttp2_nv)HEADER("date", h2_server_of(stream)->writer.date);
    if (response_has_body(response->status) && response->content_type != NULL)
        headers[n++] = (nghttp2_nv)HEADER("content-type", response->content_type);
    if (response_has_body(response->status) && has_length)
        headers[n++] = (nghttp2_nv)HEADER("content-length", length);
    for (size_t i = 0; i < response->n_headers; i++)
        headers[n++] = (nghttp2_nv)HEADER(response->headers[i].name, response->headers[i].value);
    nghttp2_submit_response(stream->h2->session, stream->id, headers, n, &body);
    free(headers);
    stream->responding = true;
    h2_wake(stream->h2);
}

/* Before output is added, or ended. */
static void resume_output(struct h2_stream *stream)
{
    if (evbuffer_get_length(stream->output) == 0)
        stream->output_ms = h2_server_of(stream)->now_ms;
    nghttp2_session_resume_data(stream->h2->session, stream->id);
    h2_wake(stream->h2);
}

void h2_http_end(struct h2_stream *stream, bool complete)
{
    free(stream->request);
    stream->request = NULL;
    if (stream->closed) {
        h2_stream_free(stream);
        return;
    }
    stream->ended = true;
    stream->aborted = !complete;
    evbuffer_drain(stream->input, evbuffer_get_length(stream->input));
    stream->taken = 0;
    h2_stream_recount(stream);
    resume_output(stream);
}

void h2_http_reply(struct h2_stream *stream, const struct response *response, struct slice body)
{
    if (!stream->closed) {
        submit_head(stream, response, true);
        stream->output_ms = h2_server_of(stream)->now_ms;
        require_memory(body.size == 0 || evbuffer_add(stream->output, body.data, body.size) == 0);
    }
    h2_http_end(stream, true);
}

bool h2_http_open(struct h2_stream *stream, const struct response *response,
                  const struct http_stream_events *events)
{
    if (stream->closed)
        return false;
    stream->events = *events;
    submit_head(stream, response, response->body_size != HTTP_STREAM_LIVE);
    return true;
}

bool h2_http_fits(struct h2_stream *stream, size_t size)
{
    return stream->closed || h2_stream_fits(stream, size);
}

void h2_http_send(struct h2_stream *stream, struct blob *bytes)
{
    if (stream->closed) {
        blob_unref(bytes);
        return;
    }
    resume_output(stream);
    http_add_blob(stream->output, bytes);
    h2_stream_count_output(stream);
}

bool h2_http_is_behind(const struct h2_stream *stream)
{
    return stream->behind || stream->closed;
}

/* ---- the request */

static const char *header(const struct h2_stream *stream, const char *name)
{
    const char *value = header_list_find(&stream->headers, name);
    return value != NULL ? value : "";
}

static void refuse_request(struct h2_stream *stream, const struct refusal *refusal)
{
    struct error_response error;
    refuse_describe(stream->h2->connection, refusal, &error);
    bool is_head = strcmp(header(stream, ":method"), "HEAD") == 0;
    h2_http_reply(stream, &error.response,
                  slice_of(error.body, is_head ? 0 : error.response.body_size));
}

/* A refusal has a body, so a client that withholds its window keeps the stream beyond the limit.
 * A reset needs no window. */
static void refuse_memory_limit(struct h2_stream *stream)
{
    struct refusal refusal;
    if (stream->request != NULL) /* its input is complete, and the handler limits its output */
        return;
    refusal_set(&refusal, 429, "overloaded",
                "large requests and responses in flight have reached the memory limit of %zu bytes",
                h2_server_of(stream)->config.buffered_max);
    stream->is_over_limit = true;
    if (++stream->h2->refusals <= REFUSALS_MAX &&
        !refuse_wants_silence(&refusal, slice_text(header(stream, "accept")))) {
        refuse_request(stream, &refusal);
    } else {
        h2_server_of(stream)->stats.rejected_requests++;
        nghttp2_submit_rst_stream(stream->h2->session, 0, stream->id, NGHTTP2_REFUSED_STREAM);
        h2_http_end(stream, false);
    }
    header_list_clear(&stream->headers);
    h2_stream_recount(stream);
}

static void add_input(struct h2_stream *stream, struct slice bytes)
{
    size_t size = evbuffer_get_length(stream->input) + bytes.size;
    stream->body_too_large = stream->body_too_large || size > h2_server_of(stream)->config.body_max;
    if (stream->body_too_large)
        h2_stream_set_pending(stream);
    else
        h2_stream_add_input(stream, bytes);
}

static void write_as_http1(FILE *out, const struct h2_stream *stream)
{
    struct http_header field;
    fprintf(out, "%s %s HTTP/1.1\r\n", header(stream, ":method"), header(stream, ":path"));
    if (*header(stream, "host") == '\0' && *header(stream, ":authority") != '\0')
        fprintf(out, "Host: %s\r\n", header(stream, ":authority"));
    if (*header(stream, "content-length") == '\0')
        fputs("Transfer-Encoding: chunked\r\n", out);
    for (size_t at = 0; header_list_next(&stream->headers, &at, &field);)
        if (*field.name != ':')
            fprintf(out, "%s: %s\r\n", field.name, field.value);
    fputs("\r\n", out);
}

static bool check_head(struct h2_stream *stream, struct refusal *refusal)
{
    const struct http_config *config = &h2_server_of(stream)->config;
    const nghttp2_nv go_on = HEADER(":status", "100");
    struct head head;
    struct header_list copies = { 0 };
    char *text = NULL;
    size_t size = 0;
    if (stream->header_status == 400)
        return refusal_bad(refusal, "a header is invalid");
    if (stream->header_status != 0)
        return refusal_set(refusal, 431, "headers_too_large",
                           "the headers are limited to %zu bytes", config->headers_max);
    FILE *out = open_memstream(&text, &size);
    require_memory(out != NULL);
    write_as_http1(out, stream);
    require_memory(fclose(out) == 0);
    bool valid =
        head_parse((const unsigned char *)text, size, config->body_max, &head, &copies, refusal);
    header_list_clear(&copies);
    free(text);
    if (!valid)
        return false;
    stream->method = head.method;
    stream->content_length = head.chunked ? UINT64_MAX : head.content_length;
    if (!stream->input_ended && *header(stream, "expect") != '\0')
        nghttp2_submit_headers(stream->h2->session, 0, stream->id, NULL, &go_on, 1, NULL);
    return true;
}

static bool check_body(const struct h2_stream *stream, struct refusal *refusal)
{
    if (stream->body_too_large)
        return refusal_set(refusal, 413, "too_large", "the body is limited to %zu bytes",
                           h2_server_of(stream)->config.body_max);
    return !stream->input_ended || stream->content_length == UINT64_MAX ||
           stream->content_length == evbuffer_get_length(stream->input) ||
           refusal_bad(refusal, "the size of the body differs from Content-Length");
}

static void start_request(struct h2_stream *stream)
{
    struct http_server *server = h2_server_of(stream);
    struct refusal refusal;
    if ((stream->method == 0 && !check_head(stream, &refusal)) || !check_body(stream, &refusal)) {
        refuse_request(stream, &refusal);
        return;
    }
    if (!stream->input_ended)
        return;
    stream->taken = evbuffer_get_length(stream->input);
    struct slice body = slice_of(evbuffer_pullup(stream->input, -1), stream->taken);
    require_memory(body.size == 0 || body.data != NULL);
    stream->request = request_of_head(stream->h2->connection, stream, stream->method,
                                      stream->headers, body, &refusal);
    if (refusal.status != 0) {
        refuse_request(stream, &refusal);
        return;
    }
    server->stats.requests++;
    server->handler(server->arg, stream->request);
}

const struct h2_protocol h2_http_protocol = { add_input, start_request, refuse_memory_limit };
