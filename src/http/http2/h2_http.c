/* h2_http.c - serves an ordinary HTTP request that arrives on an HTTP/2 stream.  Proxies send such
 * requests on the same connection as gRPC calls.
 *
 * To validate the request's headers, this file rewrites them as HTTP/1.1 text and passes the text
 * to head_check.c.  So both versions of HTTP follow the same rules.  The handler gets the request
 * when its body is complete. */
#include <http/http2/h2_http.h>

#include <base/encoding/text.h>
#include <base/panic.h>
#include <base/text_stream.h>
#include <http/http.h>
#include <http/http2/h2_stream.h>
#include <http/request/head_check.h>
#include <http/request/header_list.h>
#include <http/request/request.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A request that would exceed the server's memory limit gets a 429 response.  At most this many
 * streams of one connection may hold such an unsent response.  Further streams are reset
 * instead. */
enum { REFUSALS_MAX = 16 };

/* ---- the response */

static ssize_t read_output(nghttp2_session *session, int32_t id, uint8_t *out, size_t size,
                           uint32_t *flags, nghttp2_data_source *source, void *h2)
{
    struct h2_stream *stream = source->ptr;
    bool is_all_output;
    (void)session, (void)id, (void)out, (void)h2;
    ssize_t n = h2_stream_offer_output(stream, size, flags, &is_all_output);
    if (!is_all_output || !stream->ended)
        return n > 0 ? n : NGHTTP2_ERR_DEFERRED;
    if (stream->aborted)
        return n > 0 ? n : NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    *flags |= NGHTTP2_DATA_FLAG_EOF;
    return n;
}

/* Sends the status and the headers of `response`.  nghttp2 copies the headers and converts their
 * names to lower case, as HTTP/2 requires. */
void h2_http_send_head(struct h2_stream *stream, const struct response *response)
{
    const nghttp2_data_provider body = { .source.ptr = stream, .read_callback = read_output };
    char digits[TEXT_NUMBER_MAX];
    const char *status = text_number((uint64_t)response->status, digits).data;
    enum { FIXED_HEADERS = 2 };
    nghttp2_nv headers[FIXED_HEADERS + sizeof response->headers / sizeof *response->headers] = {
        HEADER(":status", status), HEADER("date", h2_server_of(stream)->date)
    };
    for (size_t i = 0; i < response->n_headers; i++)
        headers[FIXED_HEADERS + i] =
            (nghttp2_nv)HEADER(response->headers[i].name, response->headers[i].value);
    nghttp2_submit_response(stream->h2->session, stream->id, headers,
                            FIXED_HEADERS + response->n_headers, &body);
    stream->responding = true;
    h2_wake(stream->h2);
}

/* Makes nghttp2 resume sending the stream's body.  If the stream had nothing to send, also restarts
 * the write timeout.  Call this before adding bytes to `stream->output`, because this function
 * tests whether that buffer is empty. */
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
    stream->delivered = 0;
    h2_stream_recount(stream);
    resume_output(stream);
}

void h2_http_reply(struct h2_stream *stream, const struct response *response, struct slice body)
{
    if (!stream->closed) {
        h2_http_send_head(stream, response);
        stream->output_ms = h2_server_of(stream)->now_ms;
        require_memory(body.size == 0 || evbuffer_add(stream->output, body.data, body.size) == 0);
    }
    h2_http_end(stream, true);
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

/* ---- the request */

static const char *header(const struct h2_stream *stream, const char *name)
{
    const char *value = header_list_find(&stream->headers, name);
    return value != NULL ? value : "";
}

static void refuse_request(struct h2_stream *stream, const struct rejection *rejection)
{
    struct error_response error;
    rejection_build_response(stream->h2->connection, rejection, &error);
    bool is_head = strcmp(header(stream, ":method"), "HEAD") == 0;
    h2_http_reply(stream, &error.response, is_head ? slice_of(NULL, 0) : error.body);
}

/* Refuses a request because the server is at its memory limit.
 *
 * The normal rejection is a 429 response, which has a body.  A client could block that body by
 * granting no flow-control window, and so keep the stream and its memory alive.  Therefore only the
 * first few refused streams of a connection get a 429.  Later streams are reset, which flow control
 * cannot block. */
static void refuse_memory_limit(struct h2_stream *stream)
{
    struct rejection rejection;
    /* If the handler already has the request, do not refuse it.  The request's input cannot grow
     * any more, and the handler itself checks its response against the memory limit. */
    if (stream->request != NULL)
        return;
    rejection_overloaded(&rejection, h2_server_of(stream));
    stream->is_over_limit = true;
    stream->h2->refusals++;
    if (stream->h2->refusals <= REFUSALS_MAX &&
        !rejection_omits_response(&rejection, slice_text(header(stream, "accept")))) {
        refuse_request(stream, &rejection);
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

static bool check_head(struct h2_stream *stream, struct rejection *rejection)
{
    const struct http_config *config = &h2_server_of(stream)->config;
    const nghttp2_nv status_continue = HEADER(":status", "100");
    struct head head;
    struct text_stream http1;
    if (stream->header_status == 400)
        return rejection_bad(rejection, "a header is invalid");
    if (stream->header_status != 0)
        return rejection_set(rejection, 431, "headers_too_large",
                             "the headers are limited to %zu bytes", config->headers_max);
    if (*header(stream, ":path") != '/') /* The other forms of a target belong to HTTP/1. */
        return rejection_bad(rejection, "the path must begin with '/', as in /kv/hello");
    write_as_http1(text_stream_open(&http1), stream);
    unsigned char *text = (unsigned char *)text_stream_close(&http1);
    bool valid = head_check(text, http1.size, config->body_max, &head, rejection);
    free(text);
    if (!valid)
        return false;
    stream->method = head.method;
    stream->content_length = head.chunked ? CONTENT_LENGTH_UNKNOWN : head.content_length;
    if (!stream->input_ended && strcasestr(header(stream, "expect"), "100-continue") != NULL)
        nghttp2_submit_headers(stream->h2->session, 0, stream->id, NULL, &status_continue, 1, NULL);
    return true;
}

static bool check_body(const struct h2_stream *stream, struct rejection *rejection)
{
    if (stream->body_too_large)
        return rejection_set(rejection, 413, "too_large", "the body is limited to %zu bytes",
                             h2_server_of(stream)->config.body_max);
    bool can_compare = stream->input_ended && stream->content_length != CONTENT_LENGTH_UNKNOWN;
    if (can_compare && stream->content_length != evbuffer_get_length(stream->input))
        return rejection_bad(rejection, "the size of the body differs from Content-Length");
    return true;
}

static void start_request(struct h2_stream *stream)
{
    struct rejection rejection;
    if ((stream->method == 0 && !check_head(stream, &rejection)) ||
        !check_body(stream, &rejection)) {
        refuse_request(stream, &rejection);
        return;
    }
    if (!stream->input_ended)
        return;
    stream->delivered = evbuffer_get_length(stream->input);
    struct slice body = slice_of(evbuffer_pullup(stream->input, -1), stream->delivered);
    require_memory(body.size == 0 || body.data != NULL);
    stream->request =
        request_new(stream->h2->connection, stream->method, header(stream, ":path"), &rejection);
    if (rejection.status != 0)
        refuse_request(stream, &rejection);
    else
        h2_stream_call_handler(stream, stream->request, body);
}

const struct h2_protocol h2_http_protocol = { add_input, start_request, refuse_memory_limit };
