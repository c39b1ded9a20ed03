/* leases.c - /leases.  Only the leader knows a lease's remaining time; a keepalive that does not
 * renew queries it. */
#include "../handlers.h"
#include "json_in.h"

#include <holdfast/gate.h>
#include <holdfast/text.h>

#include <stdio.h>
#include <stdlib.h>

/* ---- one lease */

/* The id of /leases/{lease}, followed by the suffix `behind`.  False: the call has been
 * answered. */
static bool read_id(struct call *call, const char *behind, uint64_t *id)
{
    struct slice path = http_request_path(call->http);
    size_t skip = strlen(call->route->path), end = strlen(behind);
    struct slice rest = slice_of((const char *)path.data + skip, path.size - skip);
    if (rest.size >= end && memcmp((const char *)rest.data + rest.size - end, behind, end) == 0) {
        if (text_read_id(slice_of(rest.data, rest.size - end), id) && *id != 0)
            return true;
        call_fail_err(call, ERR_NO_LEASE, err_text(ERR_NO_LEASE));
        return false;
    }
    struct problem problem;
    problem_set(&problem, ERR_NO_ROUTE, "POST /leases/{lease}/keepalive renews a lease",
                "there is nothing at this path");
    call_fail(call, &problem);
    return false;
}

static void write_lease(struct json *out, const struct lease_info *lease, uint32_t n_keys)
{
    json_id(out, "lease", lease->id);
    json_u64(out, "ttl_ms", lease->ttl_ms);
    json_u64(out, "keys_count", n_keys);
}

/* Writes the text keys, or the others in base64.  True: none were skipped. */
static bool write_keys(struct json *out, const struct kv_page *keys, bool text)
{
    struct kv_item item;
    bool all = true;
    json_open(out, text ? "keys" : "keys_b64", '[');
    for (size_t at = 0; kv_page_next(keys, &at, &item);) {
        if (json_is_text(item.key) == text)
            json_bytes(out, NULL, item.key);
        else
            all = false;
    }
    json_close(out, ']');
    return all;
}

static void shown(struct call *call)
{
    const struct lease_page *page = call->op.leases;
    const uint64_t *left_ms = call->room;
    struct json out;
    if (call->op.err != OK || page->n == 0) {
        if (call->op.err != OK)
            call_fail_op(call);
        else
            call_fail_err(call, ERR_NO_LEASE, err_text(ERR_NO_LEASE));
        return;
    }
    json_init_object(&out);
    write_lease(&out, &page->at[0].info, page->at[0].n_keys);
    json_u64(&out, "left_ms", *left_ms);
    if (!write_keys(&out, &page->keys, true))
        write_keys(&out, &page->keys, false);
    call_reply_object(call, 200, &out);
}

/* The leader has returned the remaining time; now read the lease's keys. */
static void looked(struct call *call)
{
    struct command command;
    if (call->op.err != OK ||
        command_decode(blob_slice(call->op.command), call->front->ops, &command) != OK) {
        call_fail_op(call);
        return;
    }
    uint64_t *left_ms = call->room = memory_new(sizeof *left_ms);
    *left_ms = call->op.result->results[0].revision;
    call->op.leases = memory_new(sizeof *call->op.leases);
    call->op.leases->id = command.lease.id;
    call_submit(call, OP_READ, shown);
}

static void submit(struct call *call, struct blob *command, void (*finish)(struct call *))
{
    call->op.command = command;
    call_submit(call, OP_WRITE, finish);
}

void lease_get(struct call *call)
{
    uint64_t id;
    if (read_id(call, "", &id))
        submit(call, command_encode_keep_lease(id, true), looked);
}

static void ended(struct call *call)
{
    struct command command;
    struct json out;
    if (call->op.err != OK ||
        command_decode(blob_slice(call->op.command), call->front->ops, &command) != OK) {
        call_fail_op(call);
        return;
    }
    json_init_object(&out);
    json_id(&out, "lease", command.lease.id);
    json_u64(&out, "deleted", call->op.result->n);
    json_u64(&out, "revision", call->op.result->revision);
    call_reply_object(call, 200, &out);
}

void lease_delete(struct call *call)
{
    uint64_t id;
    if (read_id(call, "", &id))
        submit(call, command_encode_end_lease(id), ended);
}

/* ---- granting and renewing */

static void reply_promise(struct call *call, int status, uint64_t id, uint64_t ttl_ms)
{
    struct json out;
    json_init_object(&out);
    json_id(&out, "lease", id);
    json_u64(&out, "ttl_ms", ttl_ms);
    call_reply_object(call, status, &out);
}

/* After a grant or a keepalive.  The stored answer of a grant is old, and its ttl_ms would count
 * from this request: so a retry renews the lease first. */
static void promised(struct call *call)
{
    struct command command;
    if (call->op.err != OK ||
        command_decode(blob_slice(call->op.command), call->front->ops, &command) != OK) {
        /* The grant was applied, whatever became of the renewal. */
        if (call->replayed && call->op.result == NULL && call->op.err != ERR_NO_LEASE)
            call->op.outcome = OUTCOME_UNKNOWN;
        call_fail_op(call);
        return;
    }
    const struct kv_result result = call->op.result->results[0];
    if (command.type == COMMAND_KEEP_LEASE)
        reply_promise(call, call->replayed ? 201 : 200, command.lease.id, result.version);
    else if (call->replayed)
        call_write(call, command_encode_keep_lease(result.revision, false), promised);
    else
        reply_promise(call, 201, result.revision, command.lease.ttl_ms);
}

void lease_post(struct call *call)
{
    uint64_t id;
    if (read_id(call, "/keepalive", &id))
        submit(call, command_encode_keep_lease(id, false), promised);
}

void lease_grant(struct call *call)
{
    static const struct json_member_spec spec = { "ttl", JSON_STRING };
    static const char example[] = "curl http://localhost:8001/leases -d '{\"ttl\":\"30s\"}'";
    struct lease_info lease = { .id = gate_new_id() };
    struct json_value ttl;
    struct problem problem;
    struct cJSON *tree = json_parse(http_request_body(call->http), &problem);
    bool good = tree != NULL && json_read_object(tree, &spec, 1, "", &ttl, &problem);
    if (good && (!ttl.present || !parameters_parse_duration(ttl.text, &lease.ttl_ms) ||
                 lease.ttl_ms < LEASE_TTL_MIN_MS || lease.ttl_ms > LEASE_TTL_MAX_MS))
        good = problem_set(&problem, ERR_BAD_REQUEST, example,
                           "member \"ttl\" must be a duration from 1s to 336h");
    json_free(tree);
    if (good) {
        submit(call, command_encode_lease(&lease), promised);
        return;
    }
    if (problem.hint[0] == '\0')
        snprintf(problem.hint, sizeof problem.hint, "%s", example);
    call_fail(call, &problem);
}

/* ---- all */

static void listed(struct call *call)
{
    const struct lease_page *page = call->op.leases;
    struct json out;
    if (call_op_failed(call))
        return;
    json_init_object(&out);
    json_open(&out, "leases", '[');
    for (uint32_t i = 0; i < page->n; i++) {
        json_open(&out, NULL, '{');
        write_lease(&out, &page->at[i].info, page->at[i].n_keys);
        json_close(&out, '}');
    }
    json_close(&out, ']');
    json_bool(&out, "more", page->more);
    if (page->more)
        json_id(&out, "cursor", page->after);
    call_reply_object(call, 200, &out);
}

void lease_list(struct call *call)
{
    struct lease_page *page = call->op.leases = memory_new(sizeof *page);
    page->limit = call->parameters.limit;
    if ((call->parameters.given & PARAM_CURSOR) &&
        !text_read_id(call->parameters.cursor, &page->after))
        call_fail_err(call, ERR_BAD_REQUEST,
                      "parameter \"cursor\" must come from the previous page");
    else
        call_submit(call, OP_READ, listed);
}
