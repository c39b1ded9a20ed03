/* kv.c - the handlers that read, write or delete one key under /kv, delete all keys with a prefix,
 * or restart a key's time to live (POST /touch).
 *
 * Each handler validates the request and submits one read or write to the node.  A callback such as
 * put_done then sends the response. */
#include <api/rest/kv.h>

#include <admission/new_credentials.h>
#include <api/call.h>
#include <api/json_scan.h>
#include <api/parameters.h>
#include <api/problem.h>
#include <api/respond.h>
#include <api/rest/handlers.h>
#include <api/rest/json_reader.h>
#include <api/rest/kv_response.h>
#include <base/config/when.h>
#include <base/encoding/json.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <http/http.h>
#include <node/op.h>
#include <wire/command/command_program.h>
#include <wire/command/command_result.h>

#include <cjson/cJSON.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

/* Sets call->key from the path /kv/{key} or from ?key=.  If the key is missing or invalid, sends
 * the error response and returns false. */
static bool read_key(struct call *call)
{
    struct problem problem;
    if (call->parameters.given & PARAM_KEY) {
        call->key = call->parameters.key;
        return true;
    }
    if (!call->route->prefix) {
        call_reject(call, ERR_BAD_REQUEST,
                    "put the key in the path, as in /kv/hello, or in the query, as in "
                    "/kv?key=hello",
                    "the request does not specify a key");
        return false;
    }
    call->key = call_path_rest(call);
    if (problem_check_key(&problem, "", call->key, false))
        return true;
    call_fail_example(call, &problem, "to list keys, omit the trailing slash: GET /kv");
    return false;
}

/* ---- GET */

static void fail_not_found(struct call *call)
{
    call_reject(call, ERR_KEY_NOT_FOUND, "", "there is no key %s", problem_quote(call->key).text);
}

void kv_fail_read(struct call *call)
{
    const struct read_point *read = &call->op.read;
    char seen[MOMENT_TEXT_MAX];
    struct problem problem;
    moment_text((struct moment){ read->seen_revision, read->seen_time_ms }, seen);
    if (call->op.err == ERR_COMPACTED) {
        problem_set(&problem, ERR_COMPACTED,
                    call->parameters.given & PARAM_CURSOR
                        ? "restart the list without a cursor"
                        : "choose a later revision or time, or use a backup",
                    "that revision is no longer retained; the oldest readable revision is %s",
                    seen);
        call_fail_with(call, &(struct failure){ .problem = &problem,
                                                .outcome = OUTCOME_NOT_APPLIED,
                                                .oldest_revision = read->seen_revision,
                                                .oldest_time_ms = read->seen_time_ms });
    } else if (call->op.err == ERR_OUT_OF_RANGE && read->at.kind == WHEN_TIME) {
        call_reject(call, ERR_OUT_OF_RANGE,
                    "check the date and the zone; for the present, write now",
                    "that time is in the future; the latest revision is %s", seen);
    } else if (call->op.err == ERR_OUT_OF_RANGE) {
        call_reject(call, ERR_OUT_OF_RANGE,
                    "GET /history lists the revisions; where an age is allowed, it needs a unit, "
                    "as in 30s or 15m",
                    "that revision does not exist yet; the latest revision is %s", seen);
    } else if (call->op.err == ERR_BAD_REQUEST && read->choices.kind != TIME_UNIQUE) {
        char text[WHEN_CHOICES_TEXT_MAX];
        call_reject(call, ERR_BAD_REQUEST, "give a revision instead; GET /history lists them", "%s",
                    when_choices_text(&read->choices, text));
    } else {
        call_fail_op(call);
    }
}

static void get_done(struct call *call)
{
    if (call->op.err == OK)
        kv_reply_item(call);
    else if (call->op.err == ERR_KEY_NOT_FOUND && (call->parameters.given & PARAM_AT))
        call_reject(call, ERR_KEY_NOT_FOUND, "GET /history?key= shows when it existed",
                    "there is no key %s at revision %llu", problem_quote(call->key).text,
                    (unsigned long long)call->op.read.seen_revision);
    else if (call->op.err == ERR_KEY_NOT_FOUND)
        fail_not_found(call);
    else
        kv_fail_read(call);
}

void kv_get(struct call *call)
{
    if (!read_key(call))
        return;
    call->is_negotiated = (call->parameters.given & PARAM_RAW) == 0;
    if (call->is_negotiated)
        call->parameters.raw = http_request_accepts(call->http, "application/octet-stream");
    call_prepare(call, OP_GET)->get.key = call->key;
    call->op.read.revision = call->parameters.revision;
    call_submit_op(call, get_done);
}

/* ---- PUT */

static void put_done(struct call *call)
{
    struct json out;

    if (call_op_failed(call))
        return;
    const struct kv_result *result = &call->op.write.result->results[0];
    json_init_object(&out);
    json_bytes(&out, "key", call->key);
    json_u64(&out, "revision", result->revision);
    json_u64(&out, "version", result->version);
    json_bool(&out, "created", result->created);
    call->etag = result->revision;
    call_reply_object(call, 200, &out);
}

/* Returns true if the body of a PUT is the raw value, and false if it is JSON that contains the
 * value.  The query parameter ?raw decides, if present.  Otherwise only the Content-Type
 * application/octet-stream means a raw value.
 *
 * Other types say nothing about the sender's intent, because HTTP clients choose them by default:
 * `curl -d` sends a form type, and JavaScript's fetch sends text/plain for any string.  Taking such
 * a body as raw would silently store the JSON object instead of the value in it. */
static bool body_is_raw(const struct call *call)
{
    static const char stream[] = "application/octet-stream";
    const char *type = http_request_header(call->http, "Content-Type");

    if (call->parameters.given & PARAM_RAW)
        return call->parameters.raw;
    if (type == NULL)
        return false;
    size_t length = strcspn(type, " \t;");
    return length == sizeof stream - 1 && strncasecmp(type, stream, length) == 0;
}

/* Sets problem->hint to two example curl commands that show a valid PUT.  The commands use the
 * request's own host and URL if those are short and safe to paste into a shell. */
static void hint_put_example(const struct call *call, struct problem *problem)
{
    struct slice target = http_request_target(call->http);
    bool plain = target.size > 0 && target.size < 80;
    const char *host = http_request_host(call->http);

    for (size_t i = 0; i < target.size && plain; i++) {
        char c = ((const char *)target.data)[i];
        plain = c > ' ' && c < 0x7f && c != '\'' && c != '"' && c != '\\';
    }
    bool host_plain =
        host != NULL && strlen(host) < 80 &&
        strspn(host, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-:[]") ==
            strlen(host);
    if (!plain)
        target = slice_text("/kv/hello");
    char url[200];
    snprintf(url, sizeof url, "%s%s%.*s", api_url_scheme(call->worker->api, call->is_secure),
             host_plain ? host : "localhost:8001", (int)target.size, (const char *)target.data);
    snprintf(problem->hint, sizeof problem->hint,
             "curl -X PUT '%s' -d '{\"value\":\"world\"}'  or  curl -X PUT '%s%craw' -d world", url,
             url, strchr(url, '?') != NULL ? '&' : '?');
}

bool kv_request_fits(const struct call *call, const char *subject, size_t size,
                     struct problem *problem)
{
    uint32_t max = call->worker->api->config.request_size_max;
    return size <= max ||
           problem_set(problem, ERR_TOO_LARGE,
                       max < REQUEST_SIZE_MAX
                           ? "send less at a time, or start the nodes with --max-request-size=10MiB"
                           : "send less at a time",
                       "%s %zu bytes; at most %u are allowed", subject, size, max);
}

/* Extracts the value from the body of a PUT.  *value points into the body or into *tree, which the
 * caller frees even after a failure.  Returns false, with the error in `problem`, if the body is
 * invalid or too large. */
static bool read_value(struct call *call, struct cJSON **tree, struct slice *value,
                       struct problem *problem)
{
    struct slice body = http_request_body(call->http);

    *tree = NULL;
    if (body_is_raw(call)) {
        *value = body;
    } else if (!json_looks_like_object(body)) {
        if (!json_scan_text(body, problem))
            return false;
        problem_invalid(problem,
                        body.size == 0
                            ? "the body is empty; it must be a JSON object that holds the value"
                            : "the body must be a JSON object that holds the value, or raw bytes "
                              "with Content-Type: application/octet-stream");
        hint_put_example(call, problem);
        return false;
    } else if (!json_read_value(body, false, tree, value, problem)) {
        if (problem->hint[0] == '\0')
            hint_put_example(call, problem);
        return false;
    }
    return kv_request_fits(call, "the value has", value->size, problem);
}

void kv_put(struct call *call)
{
    struct kv_op op = { .type = KV_SET };
    struct problem problem;
    struct cJSON *tree = NULL;

    if (!read_key(call))
        return;
    op.key = call->key;
    op.lease = call->parameters.lease;
    op.ttl_ms = call->parameters.ttl_ms;
    op.keep_lease = call->parameters.keep_ttl;
    if (op.ttl_ms != 0)
        op.lease = own_lease_id();
    if (!parameters_condition(call->http, &call->parameters, &op, &problem) ||
        !read_value(call, &tree, &op.value, &problem))
        call_fail(call, &problem);
    else
        call_write(call, command_encode_program(&op, 1), put_done);
    cJSON_Delete(tree);
}

/* ---- POST /touch */

void kv_touch(struct call *call)
{
    struct kv_op op = { KV_TOUCH, .key = call->parameters.key, .ttl_ms = call->parameters.ttl_ms };
    struct problem problem;

    call->key = op.key;
    op.lease = own_lease_id();
    if (op.key.size == 0 || op.ttl_ms == 0)
        call_reject(call, ERR_BAD_REQUEST, "put both in the query: POST /touch?key=hello&ttl=30s",
                    "a touch needs a key and a time to live");
    else if (!parameters_condition(call->http, &call->parameters, &op, &problem))
        call_fail(call, &problem);
    else
        call_write(call, command_encode_program(&op, 1), put_done);
}

/* ---- DELETE */

/* An empty prefix is usually a variable that was not set. */
bool kv_check_all_keys(const struct call *call, const struct kv_op *ops, size_t n,
                       struct problem *problem)
{
    for (const struct kv_op *op = ops; op < ops + n; op++) {
        bool removes_data = op->type == KV_DELETE || op->type == KV_REVERT;
        if (!removes_data || op->key.size > 0)
            continue;
        const char *header = http_request_header(call->http, "Holdfast-All-Keys");
        return (header != NULL && strcmp(header, "true") == 0) ||
               problem_set(problem, ERR_BAD_REQUEST,
                           "if that is intended, add the header Holdfast-All-Keys: true",
                           "an empty prefix would %s every key",
                           op->type == KV_DELETE ? "delete" : "revert");
    }
    return true;
}

static void delete_done(struct call *call)
{
    struct json out;

    if (call_op_failed(call))
        return;
    const struct kv_result *result = &call->op.write.result->results[0];
    bool is_single = call->key.size > 0;
    if (is_single && result->deleted == 0) {
        fail_not_found(call);
        return;
    }
    json_init_object(&out);
    if (is_single)
        json_bytes(&out, "key", call->key);
    json_u64(&out, "deleted", result->deleted);
    json_u64(&out, "revision", call->op.write.result->revision);
    call_reply_object(call, 200, &out);
}

void kv_delete(struct call *call)
{
    struct kv_op op = { .type = KV_DELETE };
    struct problem problem;

    bool by_prefix = call->parameters.given & PARAM_PREFIX;
    if (!by_prefix && !read_key(call))
        return;
    op.scope = by_prefix ? SCOPE_PREFIX : SCOPE_KEY;
    op.key = by_prefix ? call->parameters.prefix : call->key;
    if (!parameters_condition(call->http, &call->parameters, &op, &problem) ||
        !kv_check_all_keys(call, &op, 1, &problem))
        call_fail(call, &problem);
    else if (by_prefix && op.condition != CONDITION_NONE)
        call_fail_err(call, ERR_BAD_REQUEST,
                      "conditions apply to a single key, not to a delete by prefix");
    else
        call_write(call, command_encode_program(&op, 1), delete_done);
}

void kv_collection_delete(struct call *call)
{
    uint64_t given = call->parameters.given & (PARAM_KEY | PARAM_PREFIX);

    if (given == PARAM_KEY || given == PARAM_PREFIX)
        kv_delete(call);
    else
        call_reject(call, ERR_BAD_REQUEST,
                    "DELETE /kv/hello deletes one key, DELETE /kv?prefix=app/ all keys with that "
                    "prefix",
                    given == 0 ? "DELETE needs a key or a prefix"
                               : "parameters \"key\" and \"prefix\" cannot be combined");
}
