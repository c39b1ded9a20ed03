/* audit_line.c - one JSON object for each change and each refusal: time, identity, address, action
 * and status.
 *
 * Never a value, a body or a header, nor the query as a whole: they may hold secrets.  Unauthorized
 * clients must not fill the disk, so the keys of refused requests are truncated, and refusals above
 * a rate limit are only counted. */
#include "audit_line.h"

#include "rest/batch_in.h"
#include "call.h"

#include <holdfast/gate.h>
#include <holdfast/text.h>

enum { CUT_SIZE = 128, CUT_OPERATIONS = 8 }; /* for refused requests */

static bool is_refusal(int status)
{
    return status == 401 || status == 403 || status == 429;
}

static bool matters(const struct call *call, int status)
{
    if (status == 401 || status == 403 || call->is_over_limit)
        return true;
    return call->route != NULL && call->route->class != CLASS_READ &&
           (call->route->methods & (HTTP_GET | HTTP_HEAD)) == 0;
}

static void write_who(struct json *out, const struct op *op)
{
    static const char *const kinds[] = {
        [WHO_ANYONE] = "anyone", [WHO_NOBODY] = "nobody",           [WHO_ROOT] = "root",
        [WHO_TOKEN] = "token",   [WHO_CERTIFICATE] = "certificate", [WHO_NODE] = "node"
    };
    const char *name = op->who_name != NULL ? op->who_name : "";
    if (op->who.kind == WHO_ROOT)
        name = AUTH_ROOT;
    else if (op->who.kind == WHO_CERTIFICATE && name[0] == '\0')
        name = op->who.name;
    if (name[0] != '\0')
        json_text(out, "identity", name);
    else
        json_null(out, "identity");
    json_text(out, "kind", kinds[op->who.kind]);
    if (op->who.kind == WHO_TOKEN)
        json_id(out, "token", op->who.id);
}

static void write_bytes(struct json *out, const char *name, struct slice bytes, bool refused)
{
    size_t size = bytes.size;
    if (refused && size > CUT_SIZE)
        for (size = CUT_SIZE;
             size > CUT_SIZE - 4 && (((const unsigned char *)bytes.data)[size] & 0xc0) == 0x80;)
            size--; /* not within a character */
    json_bytes(out, name, slice_of(bytes.data, size));
    if (size < bytes.size)
        json_bool(out, "cut", true);
}

static void write_operation(struct json *out, const struct kv_op *op, bool refused)
{
    json_text(out, "type", op->ranged ? "delete_range" : batch_type_name(op->type));
    write_bytes(out, op->ranged ? "start" : batch_key_member(op->type), op->key, refused);
    if (op->ranged)
        write_bytes(out, "end", op->end, refused);
}

/* Lists the writes of a batch or transaction; for an applied transaction, only the branch taken. */
static void write_operations(struct json *out, struct call *call, bool refused)
{
    const struct op *op = &call->op;
    struct command command;
    if (command_decode(blob_slice(op->command), call->front->ops, &command) != OK ||
        !command_has_ops(&command))
        return;
    bool applied = command.type == COMMAND_TXN && op->err == OK && op->result != NULL;
    uint32_t else_at = command.n_if + command.n_then;
    uint32_t first = applied && op->result->otherwise ? else_at : command.n_if;
    uint32_t end = applied && !op->result->otherwise ? else_at : command.n;
    bool cut = refused && end - first > CUT_OPERATIONS;
    end = cut ? first + CUT_OPERATIONS : end;
    json_open(out, "operations", '[');
    for (uint32_t i = first; i < end; i++) {
        bool skipped = command.type == COMMAND_PROGRAM && op->err == OK && op->result != NULL &&
                       i < op->result->n && op->result->results[i].type == KV_SKIP;
        if (skipped || !kv_op_writes(&command.ops[i]))
            continue;
        json_open(out, NULL, '{');
        write_operation(out, &command.ops[i], refused);
        json_close(out, '}');
    }
    json_close(out, ']');
    if (cut)
        json_bool(out, "cut", true);
}

/* From the request itself: it may have been refused before anything was read from it. */
static void write_subject(struct json *out, struct call *call, bool refused)
{
    const struct route *route = call->route;
    struct slice path = http_request_path(call->http), value;
    size_t own = route != NULL ? strlen(route->path) : 0;
    if (route == NULL)
        write_bytes(out, "path", path, refused);
    else if (route->prefix)
        write_bytes(out, route->needs == NEEDS_KEYS ? "key" : "name",
                    slice_of((const char *)path.data + own, path.size - own), refused);
    if (http_request_query(call->http, "key", &value))
        write_bytes(out, "key", value, refused);
    if (http_request_query(call->http, "prefix", &value))
        write_bytes(out, "prefix", value, refused);
    if (call->about[0] != '\0')
        json_text(out, "name", call->about);
    if (route != NULL && (route->class == CLASS_BATCH || call->rpc != NULL) &&
        call->op.command != NULL)
        write_operations(out, call, refused);
}

static void begin(struct json *out, struct call *call)
{
    char time[TEXT_TIME_MAX];
    text_time(call_node(call)->wall_ms, time);
    json_init_object(out);
    json_text(out, "time", time);
    json_text(out, "node", call->front->api->identity.name);
}

static void end(struct json *out, struct gate *gate)
{
    json_close(out, '}');
    json_end(out);
    gate_audit(gate, json_slice(out));
    json_fini(out);
}

static void write_line(struct call *call, int status, const char *address)
{
    struct json out;
    begin(&out, call);
    write_who(&out, &call->op);
    json_text(&out, "address", address);
    json_text(&out, "action", call->route != NULL ? call->route->shown : "none");
    write_subject(&out, call, is_refusal(status));
    json_u64(&out, "status", (uint64_t)status);
    end(&out, call->front->api->config.gate);
}

void audit_answer(struct call *call, int status)
{
    const struct api_config *config = &call->front->api->config;
    struct gate *gate = config->gate;
    char address[HTTP_PEER_MAX];
    struct json out;

    if (call->dialect != NULL && call->op.who.kind == WHO_NOBODY && status != 429)
        status = 401; /* etcd has other statuses for unauthenticated clients */
    if (gate == NULL || !gate_has_audit(gate) || !matters(call, status))
        return;
    uint64_t now_ms = config->now_ms(config->arg);
    http_request_peer(call->http, address);
    if (!is_refusal(status) ||
        (!call->is_over_limit &&
         gate_may_audit(gate, gate_sender(gate, &call->op.who, address), now_ms)))
        write_line(call, status, address);
    else
        gate_leave_out(gate);
    uint64_t left_out = gate_left_out(gate, now_ms);
    if (left_out == 0)
        return;
    begin(&out, call);
    json_u64(&out, "refusals_left_out", left_out);
    end(&out, gate);
}
