/* respond.c - sends a call's HTTP response with its headers: a result, a stream, a redirect to the
 * leader, or an error. */
#include <api/respond.h>

#include <admission/client_rates.h>
#include <api/call.h>
#include <api/client_budgets.h>
#include <api/error_json.h>
#include <api/monitoring/call_accounting.h>
#include <api/monitoring/trace_spans.h>
#include <api/parameters.h>
#include <api/rest/watch_format.h>
#include <api/security/audit_line.h>
#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/os/memory_limit.h>
#include <base/overload.h>
#include <base/panic.h>
#include <node/op.h>
#include <tls/tls.h>
#include <trace/trace.h>

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

static void add_header(struct reply_headers *h, const char *name, const char *value)
{
    ASSERT(h->n < sizeof h->at / sizeof h->at[0]);
    h->at[h->n++] = (struct http_header){ name, value };
}

const char *api_url_scheme(const struct api *api, bool secure)
{
    bool https = tls_is_optional(api->config.tls) ? secure : api->config.tls != NULL;
    return https ? "https://" : "http://";
}

void reply_common_headers(const struct worker *worker, bool secure,
                          const struct node_status *status, struct reply_headers *h)
{
    add_header(h, "Holdfast-Node", worker->api->identity.name);
    if (status->leader_http[0] != '\0') {
        stpcpy(stpcpy(h->leader, api_url_scheme(worker->api, secure)), status->leader_http);
        add_header(h, "Holdfast-Leader", h->leader);
    }
    if (node_status_has_revision(status))
        add_header(h, "Holdfast-Revision", text_number(status->revision, h->revision).data);
}

const char *call_etag(const struct call *call, char out[ETAG_TEXT_MAX])
{
    char digits[TEXT_NUMBER_MAX];
    bool is_raw_variant = call->is_negotiated && call->parameters.raw;
    char *end = stpcpy(out, "\"");
    end = slice_copy(end, text_number(call->etag, digits));
    stpcpy(end, is_raw_variant ? ETAG_RAW_END : "\"");
    return out;
}

/* Adds the headers that control caches, cookies and cross-origin access (CORS).
 *
 * No cache may store a response, for four reasons:
 *   - The response depends on the client's credential.
 *   - A key's remaining time to live changes while its ETag stays the same.
 *   - A rebuilt cluster issues the same ETags again.
 *   - Browsers would cache a response with status 410 (Gone) for ever. */
static void add_browser_headers(const struct call *call, int status, struct reply_headers *h)
{
    if (http_request_method(call->http) & (HTTP_GET | HTTP_HEAD))
        add_header(h, "Cache-Control", "no-store");
    if (call->cookie != NULL)
        add_header(h, "Set-Cookie", call->cookie);
    if (call->origin == NULL)
        return;
    add_header(h, "Vary", "Origin");
    add_header(h, "Access-Control-Allow-Origin", call->origin);
    add_header(h, "Access-Control-Expose-Headers", "*");
    if (call->allows_cookie)
        add_header(h, "Access-Control-Allow-Credentials", "true");
    /* Status 204 is used only to answer a CORS preflight request, so list the allowed methods and
     * headers.  The wildcard "*" is not enough, for two reasons:
     *   - Browsers never let "*" cover the header Authorization.
     *   - Browsers ignore "*" in a request with cookies.  So name the header Last-Event-ID, which
     *     resumes a watch, and the method DELETE, which logs out (DELETE /watch/cookie). */
    if (status == 204) {
        add_header(h, "Access-Control-Allow-Methods", call->allows_cookie ? "DELETE" : "*");
        add_header(h, "Access-Control-Allow-Headers", "*, Authorization, Last-Event-ID");
    }
}

static void add_call_headers(const struct call *call, int status, struct reply_headers *h)
{
    /* Omit the header Holdfast-Consistency for the default, a linearizable read, because each
     * header adds about 4 % to the CPU instructions of a GET. */
    if (call->is_read && call->parameters.consistency != CONSISTENCY_LINEARIZABLE) {
        add_header(h, "Holdfast-Consistency", consistency_names[call->parameters.consistency]);
        if (call->parameters.consistency == CONSISTENCY_STALE && call->op.err == OK &&
            status == 200) {
            if (call->op.read.staleness_ms == UINT64_MAX)
                snprintf(h->staleness, sizeof h->staleness, "unknown");
            else
                snprintf(h->staleness, sizeof h->staleness, "%llums",
                         (unsigned long long)call->op.read.staleness_ms);
            add_header(h, "Holdfast-Staleness", h->staleness);
        }
    }
    if (call->etag > 0)
        add_header(h, "ETag", call_etag(call, h->etag));
    if (call->replayed)
        add_header(h, "Idempotency-Replayed", "true");
    if (call->nosniff)
        add_header(h, "X-Content-Type-Options", "nosniff");
    if (call->is_gzipped) {
        add_header(h, "Content-Encoding", "gzip");
        add_header(h, "Vary", "Accept-Encoding");
    }
    if (call->content_security_policy != NULL)
        add_header(h, "Content-Security-Policy", call->content_security_policy);
    if (trace_exists(&call->trace)) {
        trace_format(&call->trace, h->trace);
        add_header(h, "traceparent", h->trace);
    }
    if (call->allow != NULL)
        add_header(h, "Allow", call->allow);
    if (call->location != NULL)
        add_header(h, "Location", call->location);
    if (status == 401 || (status == 429 && call->has_wrong_credential))
        add_header(h, "WWW-Authenticate", "Bearer realm=\"holdfast\"");
    if (status == 429 || status == 503)
        add_header(h, "Retry-After",
                   text_number(max_u64(call->retry_after_s, 1), h->retry_after).data);
}

static void fail_memory_limit(struct call *call)
{
    struct problem problem;
    bool applied = call->is_write;
    struct failure failure = { &problem,
                               .outcome = applied ? OUTCOME_APPLIED : OUTCOME_NOT_APPLIED };
    problem_set(&problem, ERR_OVERLOADED, "",
                "%slarge requests and responses in flight have reached the memory limit of "
                "%" PRIu64 " bytes",
                applied ? "the operations were applied, but their results cannot be sent: " : "",
                memory_budget(HTTP_BUFFERED_MAX));
    call_name_buffer_limit(call);
    call->etag = 0;
    call->nosniff = call->is_gzipped = false;
    call_fail_with(call, &failure);
}

static void meter_sent_bytes(struct call *call, uint64_t bytes)
{
    if (call->is_metered)
        client_rates_charge(call_rates(call), call->client_key, bytes, call_now_ms(call));
}

void call_record_response(struct call *call, int status, uint64_t size)
{
    uint64_t now_us = call_now_us(call);
    if (call->worker->api->config.tracer != NULL)
        spans_end(call, status, now_us - call->started_us);
    accounting_response(call, status, size, now_us);
    meter_sent_bytes(call, size);
    audit_response(call, status);
}

static void make_headers(struct call *call, int status, struct reply_headers *headers)
{
    headers->n = 0;
    /* The REST API (`dialect` is NULL) sends the common headers with every response.  The
     * etcd-compatible API sends them only on success. */
    if (call->dialect == NULL || status == 200)
        reply_common_headers(call->worker, call->is_secure, call_node_status(call), headers);
    add_call_headers(call, status, headers);
    add_browser_headers(call, status, headers);
}

void call_reply(struct call *call, int status, const char *content_type, struct slice body)
{
    struct reply_headers headers;

    if (!http_reply_fits(call->http, body.size)) {
        fail_memory_limit(call);
        return;
    }
    make_headers(call, status, &headers);
    /* etcd's clients compare the message, so a header names the limit, as a trailer does in gRPC.
     * It is a copy, because the accounting clears call->limit. */
    struct limit_name limit;
    if (call->dialect != NULL && status >= 400 && call->limit.text[0] != '\0') {
        limit = call->limit;
        add_header(&headers, "Holdfast-Limit", limit.text);
    }
    call_record_response(call, status, body.size);
    http_reply(call_take_request(call), status, content_type, headers.at, headers.n, body);
    call_end(call);
}

struct http_stream *call_reply_stream(struct call *call, const char *content_type,
                                      const struct http_header *more, size_t n_more, uint64_t size,
                                      const struct http_stream_events *events)
{
    struct reply_headers headers;

    make_headers(call, 200, &headers);
    for (size_t i = 0; i < n_more; i++)
        add_header(&headers, more[i].name, more[i].value);
    if (size == HTTP_STREAM_LIVE)
        /* Ask a proxy such as nginx to pass on each part at once, instead of buffering the
         * stream. */
        add_header(&headers, "X-Accel-Buffering", "no");
    call_record_response(call, 200, size);
    return http_reply_stream(call_take_request(call), content_type, headers.at, headers.n, size,
                             events);
}

void call_count_sent_bytes(struct call *call, uint64_t bytes)
{
    meter_sent_bytes(call, bytes);
    accounting_sent(call, bytes);
}

void call_reply_json(struct call *call, int status, struct json *out)
{
    json_end(out);
    call_reply(call, status, "application/json", json_slice(out));
    json_fini(out);
}

void call_reply_object(struct call *call, int status, struct json *out)
{
    json_close(out, '}');
    call_reply_json(call, status, out);
}

void call_reply_still_waiting(struct call *call, uint64_t resume)
{
    struct json out;
    json_init_object(&out);
    json_id(&out, "resume", resume);
    call_reply_object(call, 202, &out);
}

void call_redirect_to_leader(struct call *call)
{
    struct slice target = http_request_target(call->http);
    const char *leader = call->node_status.leader_http;
    char *location = memory_new(sizeof "https://" + strlen(leader) + target.size);
    char *at = stpcpy(stpcpy(location, api_url_scheme(call->worker->api, call->is_secure)), leader);
    const char *from = target.data, *end = from + target.size;
    const char *query = memchr(from, '?', target.size);
    at = mempcpy(at, from, query != NULL ? (size_t)(query - from) : target.size);
    char separator = '?';
    for (from = query != NULL ? query + 1 : end; from < end;) {
        const char *stop = memchr(from, '&', (size_t)(end - from));
        struct slice part = slice_of(from, (size_t)((stop != NULL ? stop : end) - from));
        if (part.size > 0 && !slice_equal(part, slice_text("redirect")) &&
            !slice_has_prefix(part, slice_text("redirect="))) {
            *at = separator;
            at = slice_copy(at + 1, part);
            separator = '&';
        }
        from = stop != NULL ? stop + 1 : end;
    }
    call->location = location;
    call_reply(call, 307, NULL, slice_of("", 0));
}

void reply_write_time(struct json *out, const char *name, uint64_t time_ms)
{
    if (time_ms > 0)
        json_text(out, name, TIME_TEXT(time_ms));
}

/* ---- Error responses */

/* Reports a temporary error to a browser's EventSource.  An EventSource never reconnects after a
 * status other than 200, so the error is sent with status 200, as the only event of a stream.  The
 * metrics and the audit log still get the real status. */
static void fail_event_source(struct call *call, enum err err, struct json *error)
{
    struct reply_headers headers;
    struct blob *event = watch_format_end(true, json_slice(error), err, call->retry_after_s);
    json_fini(error);
    make_headers(call, err_http_status(err), &headers);
    call_record_response(call, err_http_status(err), event->size);
    http_reply(call_take_request(call), 200, "text/event-stream", headers.at, headers.n,
               blob_slice(event));
    blob_unref(event);
    call_end(call);
}

void call_fail_with(struct call *call, const struct failure *failure)
{
    enum err err = err_public(failure->problem->err);
    struct json out;

    if (call->dialect != NULL) {
        call->dialect->fail(call, failure);
        return;
    }
    json_init(&out);
    error_json_write(&out, failure, call->idempotency.key.size > 0);
    call->worker->errors[err]++;
    if (call->is_event_source &&
        (err_retryable(err) || err == ERR_COMPACTED || err == ERR_INTERNAL))
        fail_event_source(call, err, &out);
    else
        call_reply_json(call, err_http_status(err), &out);
}

void call_fail(struct call *call, const struct problem *problem)
{
    call_fail_with(call, &(struct failure){ .problem = problem, .outcome = OUTCOME_NOT_APPLIED });
}

void call_write_problem(struct json *out, const struct problem *problem, uint64_t oldest_revision)
{
    const struct failure failure = { problem, OUTCOME_NOT_APPLIED,
                                     .oldest_revision =
                                         problem->err == ERR_COMPACTED ? oldest_revision : 0 };
    error_json_write(out, &failure, false);
}

void call_reject(struct call *call, enum err err, const char *hint, const char *format, ...)
{
    struct problem problem = { .err = err };
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(problem.message, sizeof problem.message, format, arguments);
    va_end(arguments);
    snprintf(problem.hint, sizeof problem.hint, "%s", hint);
    call_fail(call, &problem);
}

void call_fail_example(struct call *call, struct problem *problem, const char *example)
{
    if (problem->hint[0] == '\0' && problem->err == ERR_BAD_REQUEST)
        snprintf(problem->hint, sizeof problem->hint, "%s", example);
    call_fail(call, problem);
}

void call_fail_outcome(struct call *call, enum outcome outcome, enum err err, const char *hint,
                       const char *message)
{
    struct problem problem;
    problem_set(&problem, err, hint, "%s", message);
    call_fail_with(call, &(struct failure){ .problem = &problem, .outcome = outcome });
}

void call_fail_err(struct call *call, enum err err, const char *message)
{
    call_reject(call, err, "", "%s", message);
}

void call_abandon(struct call *call)
{
    bool in_flight = call->submitted && (op_is_write(&call->op) || call->op.type == OP_CHANGE);
    call_fail_outcome(call, in_flight ? OUTCOME_UNKNOWN : OUTCOME_NOT_APPLIED, ERR_SHUTTING_DOWN,
                      "", "this node stopped before the request completed");
}
