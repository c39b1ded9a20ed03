/* respond.c - turns a call's result into an HTTP response: the common headers, redirects to the
 * leader, and the JSON error object, which says whether the request was applied.  It also counts
 * the requests for the metrics. */
#include <api/respond.h>

#include <admission/client_rates.h>
#include <api/call.h>
#include <api/client_budgets.h>
#include <api/exceeded_limit.h>
#include <api/monitoring/call_accounting.h>
#include <api/monitoring/trace_spans.h>
#include <api/parameters.h>
#include <api/quota_errors.h>
#include <api/rest/watch_format.h>
#include <api/security/audit_line.h>
#include <auth/auth.h>
#include <base/blob.h>
#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/os/memory_limit.h>
#include <base/os/shortage.h>
#include <base/overload.h>
#include <base/panic.h>
#include <node/obstacle.h>
#include <node/op.h>
#include <raft/raft.h>
#include <tls/tls.h>
#include <trace/trace.h>
#include <wire/command/command.h>
#include <wire/command/command_program.h>

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

const int reply_statuses[STATUS_SLOTS] = {
    200, 201, 202, 204, 304, 307, 400, 401, 403, 404, 405, 409,
    410, 411, 412, 413, 414, 415, 422, 429, 500, 503, 504,
};

const char *reply_row_name(const struct api *api, size_t row)
{
    if (row < api->n_routes)
        return api->routes[row].label;
    return row == api->n_routes + ROW_ETCD ? "etcd" : "none";
}

/* Returns the index in worker->counts at which the call's response is counted. */
static size_t row_of(const struct call *call)
{
    const struct api *api = call->worker->api;
    if (call->route == NULL)
        return api->n_routes + ROW_NONE;
    if (call->rpc != NULL)
        return api->n_routes + ROW_ETCD;
    return (size_t)(call->route - api->routes);
}

static void record_metrics(struct call *call, int status, uint64_t took_us)
{
    struct worker *worker = call->worker;
    const struct api *api = worker->api;
    size_t route = row_of(call);
    size_t slot = 0;

    while (slot < STATUS_SLOTS - 1 && reply_statuses[slot] != status)
        slot++;
    worker->counts[route].by_status[slot]++;
    if (api->config.tracer != NULL)
        spans_end(call, status, took_us);
}

static const char *digits_of(uint64_t number, char out[TEXT_NUMBER_MAX])
{
    return text_number(number, out).data;
}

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
        add_header(h, "Holdfast-Revision", digits_of(status->revision, h->revision));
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
                   digits_of(call->retry_after_s > 0 ? call->retry_after_s : 1, h->retry_after));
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
    record_metrics(call, status, now_us - call->started_us);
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

/* ---- Error responses */

static const char GENERAL_HINT[] = "see holdfast-api(7)";
static const char *const hints[ERR_COUNT] = {
    [ERR_TOO_LARGE] = "holdfast-api(7) lists the limits",
    [ERR_KEY_NOT_FOUND] = "GET /kv?prefix= lists all keys",
    [ERR_NO_INTEGER] =
        "add and number work only on integers such as 42 or -7; set the key to an integer first",
    [ERR_NO_ROLE] = "GET /auth/roles lists the roles",
    [ERR_NO_QUOTA] = "GET /quotas lists the quotas",
    [ERR_NO_TOKEN] = "GET /auth/tokens lists the tokens",
    [ERR_TOKEN_EXISTS] = "GET /auth/tokens lists the tokens",
    [ERR_NO_LEASE] =
        "POST /leases creates a new one; GET /leases lists yours; a key with a ttl has "
        "a lease of its own, which takes no other keys",
    [ERR_KEY_REUSED] = "repeat the first request byte for byte to get its result; "
                       "use a new key only for a new write",
    [ERR_IDEMPOTENCY_FULL] =
        "acknowledge responses with Idempotency-Done, or shorten --idempotency-window",
    [ERR_NO_MEMBER] = "GET /cluster/members lists the members",
    [ERR_QUORUM_AT_RISK] = "holdfast member lists the voters and when each was last heard from",
    [ERR_NOT_FINALIZED] = "holdfast upgrade status shows which members are ready",
    [ERR_MEMBER_OUTDATED] =
        "start each member that is down, and restart each outdated one with the "
        "new program, or remove it; see holdfast upgrade status",
    [ERR_NO_ROUTE] = "GET / lists the available paths",
    [ERR_CONDITION_FAILED] =
        "read the key again and, if the write still applies, retry with its current "
        "revision",
    [ERR_OVERLOADED] = "try again in a second, and reduce the load",
    [ERR_NO_LEADER] =
        "try again shortly; more than half of the members must be running and connected "
        "(all of them when a cluster first starts); reads and backups with "
        "consistency=stale need no leader",
    [ERR_TOO_STALE] = "increase max_stale, ask another node, or use consistency=linearizable",
    [ERR_NO_SPACE] =
        "delete keys, free disk space, or increase the map sizes; holdfast doctor shows "
        "which nodes lack space; reads and deletes still work",
    [ERR_SHUTTING_DOWN] = "ask another node",
    [ERR_IMPORTING] =
        "holdfast etcd-import without --follow finishes it; with --abort it is undone",
    [ERR_STATE_DIFFERS] = "ask another node; run holdfast doctor before you replace this one: it "
                          "may have writes that only holdfast recover can keep",
    [ERR_TIMEOUT] = "try again, or allow more time with ?timeout=, up to the node's --max-timeout",
    [ERR_INTERNAL] = "see the node's log",
};

static enum err public_err(enum err err)
{
    return err >= ERR_INTERNAL ? ERR_INTERNAL : err;
}

/* Returns the problem's own hint if it has one, and otherwise a default hint.  `has_key` says
 * whether the request had an Idempotency-Key, which makes a retry safe after an unknown outcome. */
static const char *hint_of(const struct problem *problem, enum outcome outcome, bool has_key)
{
    const char *usual = hints[public_err(problem->err)];
    if (problem->hint[0] != '\0')
        return problem->hint;
    if (outcome == OUTCOME_UNKNOWN)
        return has_key
                   ? "retry the request on any node with the same Idempotency-Key"
                   : "read the keys to learn whether the write was applied, or write with If-Match";
    return usual != NULL ? usual : GENERAL_HINT;
}

void reply_write_time(struct json *out, const char *name, uint64_t time_ms)
{
    char text[TEXT_TIME_MAX];
    if (time_ms == 0)
        return;
    text_time(time_ms, text);
    json_text(out, name, text);
}

static const char *outcome_text(enum outcome outcome)
{
    if (outcome == OUTCOME_APPLIED)
        return "applied";
    return outcome == OUTCOME_NOT_APPLIED ? "not_applied" : "unknown";
}

static void write_error(struct json *out, const char *code, const char *message, const char *hint,
                        bool retryable, const struct failure *failure)
{
    json_open(out, NULL, '{');
    json_open(out, "error", '{');
    json_text(out, "code", code);
    json_text(out, "message", message);
    json_text(out, "hint", hint);
    json_bool(out, "retryable", retryable);
    json_text(out, "outcome", outcome_text(failure->outcome));
    if (failure->branch != NULL)
        json_text(out, "branch", failure->branch);
    if (failure->has_operation)
        json_u64(out, "operation", failure->operation);
    if (failure->key.size > 0)
        json_bytes(out, "key", failure->key);
    if (failure->has_holder)
        json_bytes(out, "holder", failure->holder);
    if (failure->has_revision)
        json_u64(out, "revision", failure->revision);
    if (failure->ttl_ms > 0)
        json_u64(out, "ttl_ms", failure->ttl_ms);
    if (failure->oldest_revision > 0)
        json_u64(out, "oldest_revision", failure->oldest_revision);
    reply_write_time(out, "oldest_time", failure->oldest_time_ms);
    json_close(out, '}');
    json_close(out, '}');
}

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
    const struct problem *problem = failure->problem;
    enum err err = public_err(problem->err);
    struct json out;

    if (call->dialect != NULL) {
        call->dialect->fail(call, failure);
        return;
    }
    json_init(&out);
    /* If a write's outcome is unknown, the write may still be applied.  A retry is then safe only
     * with an idempotency key. */
    bool has_key = call->idempotency.key.size > 0;
    bool is_retry_safe = has_key || failure->outcome == OUTCOME_NOT_APPLIED;
    bool retryable = err_retryable(err) && !failure->is_final && is_retry_safe;
    const char *hint = hint_of(problem, failure->outcome, has_key);
    write_error(&out, err_name(err), problem->message, hint, retryable, failure);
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
    enum err err = public_err(problem->err);
    const struct failure failure = { .outcome = OUTCOME_NOT_APPLIED,
                                     .oldest_revision =
                                         err == ERR_COMPACTED ? oldest_revision : 0 };
    write_error(out, err_name(err), problem->message, hint_of(problem, OUTCOME_NOT_APPLIED, false),
                err_retryable(err), &failure);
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

enum { WHERE_SIZE = 40 };

/* Records in `failure` which operation of a batch or transaction failed.  `index` is the
 * operation's index in `command`.  Also fills `where` with a prefix for the error message, such as
 * `"then", operation 2: `. */
static void find_operation(const struct call *call, const struct command *command, uint32_t index,
                           struct failure *failure, char where[WHERE_SIZE])
{
    /* A transaction's operations are encoded in this order: the comparisons, the "then" branch, a
     * jump over the "else" branch, and the "else" branch. */
    uint32_t else_index = call->is_txn ? call->n_if + call->n_then + 1 : command->n;
    failure->key = command->ops[index].key;
    /* Report no operation number for a comparison, because one comparison in the client's JSON may
     * have become several operations in `command`. */
    failure->has_operation = index >= call->n_if;
    failure->operation = index < else_index ? index - call->n_if : index - else_index;
    if (call->is_txn && index < call->n_if)
        failure->branch = "if";
    else if (call->is_txn)
        failure->branch = index < else_index ? "then" : "else";
    if (!failure->has_operation)
        snprintf(where, WHERE_SIZE, "\"if\": ");
    else if (failure->branch != NULL)
        snprintf(where, WHERE_SIZE, "\"%s\", operation %u: ", failure->branch, failure->operation);
    else
        snprintf(where, WHERE_SIZE, "operation %u: ", failure->operation);
}

/* Sends the error for a write that the state machine refused, for example because its condition
 * failed.  The error names the failed operation and the state of its key. */
static void fail_result(struct call *call)
{
    const struct command_result *result = call->op.write.result;
    struct problem problem;
    struct failure failure = { .problem = &problem, .outcome = OUTCOME_NOT_APPLIED };
    struct command command;
    const struct kv_op *op = NULL;
    char where[WHERE_SIZE] = "";

    bool concerns_whole_write = result->err == ERR_KEY_REUSED ||
                                result->err == ERR_IDEMPOTENCY_FULL ||
                                result->err == ERR_QUOTA_EXCEEDED;
    bool is_decoded =
        command_decode(blob_slice(call->op.write.command), call->worker->ops, &command) == OK;
    if (is_decoded && !concerns_whole_write && result->failed_op < command.n &&
        command.ops[result->failed_op].type != KV_SKIP)
        op = &command.ops[result->failed_op];
    if (call->route->class == CLASS_BATCH && op != NULL)
        find_operation(call, &command, result->failed_op, &failure, where);
    problem_set(&problem, result->err, "", "%s%s", where, err_text(public_err(result->err)));
    failure.ttl_ms = result->failed_left_ms;
    if (result->err == ERR_TOO_LARGE && is_decoded) {
        exceeded_limit_explain(&command, result->failed_op, where, &problem);
    } else if (result->err == ERR_QUOTA_EXCEEDED) {
        quota_explain_exceeded(result, &problem);
    } else if (result->err == ERR_IDEMPOTENCY_FULL) {
        problem_set(&problem, result->err, "",
                    "%s: the cluster keeps at most %d, with %d bytes of responses, as far as its "
                    "disks allow",
                    err_text(result->err), IDEMPOTENCY_KEYS_MAX, IDEMPOTENCY_BYTES_MAX);
    } else if (result->err == ERR_OUT_OF_RANGE && op != NULL && (op->has_min || op->has_max)) {
        char min[32] = "", max[32] = "";
        if (op->has_min)
            snprintf(min, sizeof min, " min=%" PRId64, op->min);
        if (op->has_max)
            snprintf(max, sizeof max, " max=%" PRId64, op->max);
        problem_set(&problem, result->err,
                    "nothing was changed; try again when the key has another value",
                    "%sadding %" PRId64 " would take key %s out of range:%s%s", where,
                    (int64_t)op->number, problem_quote(op->key).text, min, max);
        if (failure.ttl_ms > 0)
            snprintf(problem.hint, sizeof problem.hint,
                     "nothing was changed; the key expires in %" PRIu64 " ms", failure.ttl_ms);
    } else if (result->err == ERR_KEY_NOT_FOUND && op != NULL) {
        problem_set(&problem, result->err, "it may have expired; put it again, with a ttl",
                    "%sthere is no key %s", where, problem_quote(op->key).text);
    } else if (result->err == ERR_BAD_REQUEST && op != NULL && op->type == KV_TOUCH) {
        problem_set(&problem, result->err,
                    "renew that lease with a keepalive, or put the key again with a ttl",
                    "%skey %s is bound to a shared lease, and has no time to live of its own",
                    where, problem_quote(op->key).text);
    } else if (result->err == ERR_CONDITION_FAILED && op != NULL) {
        struct problem_quote quote = problem_quote(op->key);
        unsigned long long now = result->failed_revision;
        failure.has_revision = true;
        failure.revision = result->failed_revision;
        call->etag = call->route->class == CLASS_BATCH ? 0 : result->failed_revision;
        if (now == 0)
            problem_set(&problem, result->err,
                        op->keep_lease ? "it may have expired; put it again, with a ttl" : "",
                        "%skey %s does not exist", where, quote.text);
        else if (op->condition == CONDITION_REVISION && op->revision == 0)
            problem_set(&problem, result->err, "", "%skey %s exists, with revision %llu", where,
                        quote.text, now);
        else
            problem_set(&problem, result->err, "", "%skey %s has revision %llu, not %llu", where,
                        quote.text, now, (unsigned long long)op->revision);
    }
    call_fail_with(call, &failure);
}

/* For a write that failed with ERR_NO_SPACE, returns true if the cause was --quota and not a full
 * disk.  The quota is checked when the state machine applies the write, so `op` then has a write
 * result.  Disk space is checked earlier, by the leader, so `op` then has none. */
static bool exceeds_quota(const struct op *op)
{
    return op_write_result(op) != NULL;
}

static bool only_deletes(const struct call *call)
{
    struct command command;
    if (!op_is_write(&call->op) ||
        command_decode(blob_slice(call->op.write.command), call->worker->ops, &command) != OK)
        return false;
    for (uint32_t i = 0; command.type == COMMAND_PROGRAM && i < command.n; i++) {
        enum kv_op_type type = command.ops[i].type;
        if (type != KV_DELETE && type != KV_GET && type != KV_GUARD && type != KV_SKIP)
            return false;
    }
    return command.type == COMMAND_PROGRAM || command.type == COMMAND_END_LEASE;
}

/* Returns true if the request has failed because it had to wait for this node to apply entries, as
 * any request with ?wait= does. */
static bool failed_for_own_space(const struct call *call)
{
    const struct obstacle *fault = obstacles_first_fault(&call->node_status.obstacles);
    bool waits = !op_is_write(&call->op) || op_waits_for_condition(&call->op);
    return waits && fault != NULL && fault->part == PART_DISK;
}

void call_explain_no_space(const struct call *call, struct problem *problem)
{
    const struct node_status *status = &call->node_status;
    if (exceeds_quota(&call->op))
        quota_explain_cluster(call->op.write.result, status->quota, problem);
    else if ((call->is_read && !call->is_write) || failed_for_own_space(call))
        problem_set(problem, ERR_NO_SPACE, "ask another node, or read with ?consistency=stale",
                    "no space left: this node cannot store the newest data");
    else if (status->role == RAFT_LEADER && status->pinned_by != 0)
        problem_set(problem, ERR_NO_SPACE, "terminate or resume that process; reads still work",
                    "process %ld on this node's machine is reading the data directory and "
                    "pinning its free pages: the storage is full",
                    status->pinned_by);
    else if (status->role == RAFT_LEADER && status->shortage != SHORTAGE_BLOCKS)
        problem_set(problem, ERR_NO_SPACE, shortage_advice(status->shortage),
                    "the storage is full: on this node, %s", shortage_cause(status->shortage));
    /* A refused delete needs its own hint, because the default hint for ERR_NO_SPACE says that
     * deletes still work. */
    else if (only_deletes(call))
        problem_set(problem, ERR_NO_SPACE,
                    "free disk space, or start the members that are down; to see which nodes lack "
                    "space: holdfast doctor",
                    "the storage is full: too few members have space in their logs, even for a "
                    "delete");
    else
        problem_set(problem, ERR_NO_SPACE, "",
                    "the storage is full: too few members have disk space for this write");
}

/* Answers 307 with the request's own URL at the leader's address.  The query parameter `redirect`
 * is left out of the new URL. */
static void redirect_to_leader(struct call *call)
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

const char *call_error_text(struct call *call, enum err err)
{
    if (err == ERR_SHUTTING_DOWN && !call->submitted && call->op.err == err && call->op.why != NULL)
        return call->op.why;
    const struct obstacle *fault =
        obstacles_first_fault(&worker_node_status(call->worker)->obstacles);
    bool is_from_fault = err == ERR_SHUTTING_DOWN || err == ERR_NO_SPACE;
    return is_from_fault && fault != NULL ? fault->why : err_text(err);
}

void call_explain_error(struct call *call, enum err err, struct problem *problem)
{
    if (err == ERR_OVERLOADED && call->limit.text[0] != '\0')
        problem_set(problem, err, "", "too many requests: the limit is %s", call->limit.text);
    else if (err == ERR_OVERLOADED && call->hung_up)
        problem_set(problem, err,
                    "keep both directions of the connection open until the response arrives",
                    "the wait has ended, because the client has closed its sending side");
    else
        problem_set(problem, err, "", "%s", call_error_text(call, public_err(err)));
}

void call_fail_cancelled(struct call *call)
{
    struct problem problem;
    call_explain_error(call, call->op.err == ERR_NO_LEADER ? ERR_NO_LEADER : ERR_OVERLOADED,
                       &problem);
    call_fail(call, &problem);
}

void call_explain_unverified(enum err err, const char *why, struct problem *problem)
{
    problem_set(problem, err,
                "check the token for a typing error; if it is right, ask another node, or use a "
                "root token",
                "this token or client certificate is unknown here, but may be new: %s", why);
}

void call_fail_op(struct call *call)
{
    const struct op *op = &call->op;
    if (op->elsewhere) {
        redirect_to_leader(call);
        return;
    }
    if (op_write_result(op) != NULL && op->err != ERR_NO_SPACE) {
        fail_result(call);
        return;
    }
    struct problem problem;
    struct failure failure = { .problem = &problem, .outcome = OUTCOME_NOT_APPLIED };

    if (op_is_write(op) || op->type == OP_CHANGE)
        failure.outcome = op->outcome;
    call_explain_error(call, op->err, &problem);
    if (op->err == ERR_TOO_LARGE && op_is_write(op))
        problem_set(&problem, op->err, "split the request",
                    "a write may take at most %d bytes in the log", COMMAND_SIZE_MAX);
    if (op->err == ERR_CORRUPT || op->err == ERR_IO)
        problem_set(&problem, op->err, "", "the stored data could not be read");
    const struct obstacle *fault = obstacles_first_fault(&call->node_status.obstacles);
    if (op->err == ERR_NO_SPACE) {
        call_explain_no_space(call, &problem);
        failure.is_final = exceeds_quota(op);
    }
    /* Here ERR_IDEMPOTENCY_FULL means that there is no disk space to store the write's response for
     * retries.  Replace the error's default text, which blames the number of idempotency keys. */
    if (op->err == ERR_IDEMPOTENCY_FULL)
        problem_set(&problem, op->err,
                    "send the request without its Idempotency-Key, unless an earlier copy may "
                    "have been applied; or acknowledge earlier responses with Idempotency-Done",
                    "the storage is too full to keep the response for another idempotency key");
    if (op->err == ERR_NO_LEADER && call->node_status.refused_by_mark != 0)
        problem_set(
            &problem, op->err,
            "start or reconnect that node; if it is lost or damaged, see holdfast doctor",
            "there is no leader: this node waits for %s, which has writes that this node lacks",
            call->node_status.waits_for);
    bool is_always_local = call->route != NULL && call->route->needs == NEEDS_OPERATE &&
                           (call->route->parameters & (PARAM_REDIRECT | PARAM_CONSISTENCY)) == 0;
    if (op->err == ERR_NO_LEADER && op->type == OP_BARRIER &&
        (call->parameters.consistency == CONSISTENCY_STALE || is_always_local) &&
        op->credential.kind != CREDENTIAL_ROOT && call_auth_is_enabled(call))
        problem_set(&problem, op->err,
                    "use the root token; if there is none, restart this node with "
                    "--root-token-file=FILE",
                    "this node has no leader, and may be too far behind to verify this identity");
    if (op->is_unverified)
        call_explain_unverified(op->err, op->why, &problem);
    /* ERR_NO_LEADER can also mean that this node has a fault, such as a damaged state.  In that
     * case, name the fault in the error, so that the client does not assume an ordinary election.
     * A fault may need an operator, and it blocks even stale reads. */
    if (op->err == ERR_NO_LEADER && fault != NULL && fault->refusal == op->err)
        problem_set(&problem, op->err,
                    "ask another node; holdfast doctor and this node's log say what to do", "%s",
                    fault->why);
    /* A write ends with ERR_TIMEOUT either when its timeout has passed, or earlier if a snapshot
     * hides its outcome.  The time waited shows which of the two has happened.  Allow a margin,
     * because the clocks are rounded to milliseconds. */
    enum { CLOCK_ROUNDING_MS = 2 };
    uint64_t waited_ms = (call_now_us(call) - call->started_us) / 1000;
    bool ended_early = waited_ms + CLOCK_ROUNDING_MS < call->parameters.timeout_ms;
    if (op->err == ERR_TIMEOUT && op_is_write(op) && op->outcome == OUTCOME_UNKNOWN)
        problem_set(&problem, op->err, "",
                    ended_early
                        ? "this node has caught up from a snapshot, and cannot tell whether the "
                          "write was applied"
                        : "the write was not confirmed in %ums; it may still be applied",
                    call->parameters.timeout_ms);
    else if (op->err == ERR_TIMEOUT)
        problem_set(&problem, op->err, "", "the request timed out after %ums",
                    call->parameters.timeout_ms);
    call_fail_with(call, &failure);
}

bool call_op_failed(struct call *call)
{
    if (call->op.err == OK)
        return false;
    call_fail_op(call);
    return true;
}

void call_abandon(struct call *call)
{
    bool in_flight = call->submitted && (op_is_write(&call->op) || call->op.type == OP_CHANGE);
    call_fail_outcome(call, in_flight ? OUTCOME_UNKNOWN : OUTCOME_NOT_APPLIED, ERR_SHUTTING_DOWN,
                      "", "this node stopped before the request completed");
}

size_t reply_error_body(void *arg, int status, const char *code, const char *message, char *out,
                        size_t size)
{
    struct json json;
    (void)arg, (void)status;

    json_init(&json);
    write_error(&json, code, message, GENERAL_HINT, false,
                &(struct failure){ .outcome = OUTCOME_NOT_APPLIED });
    json_end(&json);
    size_t used = json.size <= size ? json.size : 0;
    memcpy(out, json.data, used);
    json_fini(&json);
    return used;
}
