/* rpc.c - the steps that all methods of etcd's API share: decoding the request from gRPC or JSON,
 * accounting for memory, sending the response or the error, and describing the request for the
 * audit log. */
#include <api/etcd/rpc.h>

#include <api/client_budgets.h>
#include <api/etcd/etcd.pb-c.h>
#include <api/etcd/etcd_api.h>
#include <api/etcd/message.h>
#include <api/respond.h>
#include <api/security/audit_line.h>
#include <auth/auth.h>
#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/encoding/json.h>
#include <base/histogram.h>
#include <base/limits.h>
#include <node/op.h>
#include <trace/trace.h>
#include <wire/command/command.h>
#include <wire/command/command_header.h>
#include <wire/command/command_result.h>

#include <event2/event.h>
#include <stdio.h>
#include <string.h>

/* ---- Memory */

void *rpc_state(struct call *call, size_t size)
{
    call->rpc->state = arena_take(&call->rpc->arena, size);
    memset(call->rpc->state, 0, size);
    return call->rpc->state;
}

bool rpc_reserve(struct call *call, size_t bytes)
{
    /* A call may always reserve this many bytes, so that large reads cannot lock out small
     * reads. */
    enum { GUARANTEED_BYTES = 4 * 1024 };
    call->rpc->reserved += bytes;
    if (call_reserve(call, BUDGET_MEMORY, bytes) || call->rpc->reserved <= GUARANTEED_BYTES)
        return true;
    budgets_record_overload(call, BUDGET_MEMORY);
    return false;
}

void rpc_release(struct call *call, size_t bytes)
{
    call->rpc->reserved -= bytes;
    call_release(call, BUDGET_MEMORY, bytes);
}

static void free_rpc(struct call *call)
{
    struct rpc *rpc = call->rpc;
    /* event_free must run on the HTTP worker's thread.  free_rpc may instead run on the Raft node's
     * thread, if the call was abandoned with call->op in flight.  But `rpc->timer` is NULL in that
     * case, so event_free is not reached. */
    if (rpc->timer != NULL)
        event_free(rpc->timer);
    if (rpc->clear_state != NULL)
        rpc->clear_state(rpc->state);
    /* `rpc` itself is allocated in its arena, so clear the arena through a copy. */
    struct arena arena = rpc->arena;
    arena_clear(&arena);
}

/* ---- Responses */

uint64_t rpc_revision(const struct node_status *status)
{
    return status->catching_up ? 0 : max_u64(status->revision, status->confirmed_revision);
}

Etcd__Header rpc_header_in_term(const struct call *call, uint64_t revision, uint64_t term)
{
    Etcd__Header header = ETCD__HEADER__INIT;
    header.cluster_id = call->worker->api->identity.cluster;
    header.member_id = call->worker->api->identity.id;
    header.revision = (int64_t)revision;
    header.raft_term = term;
    return header;
}

Etcd__Header rpc_header(struct call *call, uint64_t revision)
{
    return rpc_header_in_term(call, revision, call_node_status(call)->term);
}

void rpc_count_end(struct call *call, enum grpc_code code)
{
    struct method_counts *counts = call->rpc->counts;
    /* etcd uses these two codes for answers about the data, such as "election: not leader". */
    bool is_about_data = code == GRPC_UNKNOWN || code == GRPC_FAILED_PRECONDITION;
    if (call->rest_status == 0 && code != GRPC_OK && code != GRPC_CANCELLED)
        call->rest_status = is_about_data ? 409 : error_http_status((struct rpc_error){ code, "" });
    if (counts == NULL)
        return;
    counts->handled[code]++;
    histogram_add(&counts->latency, call_now_us(call) - call->started_us);
    call->rpc->counts = NULL;
}

void rpc_send_status(struct call *call, struct rpc_error error)
{
    /* With etcd, a member that cannot serve is gone, and the client picks another. */
    bool is_local_fault = error.code == GRPC_UNAVAILABLE && !error_is_from_etcd(error);
    if (call->rpc->repetition == REPEATED_NEVER && is_local_fault)
        grpc_send_elsewhere(call->rpc->grpc);
    grpc_finish(call->rpc->grpc, error.code, error.text);
}

static void finish_grpc(struct call *call, struct rpc_error error, size_t size)
{
    rpc_count_end(call, error.code);
    call->rpc->code = error.code;
    if (error.code != GRPC_OK && call->limit.text[0] != '\0')
        grpc_name_limit(call->rpc->grpc, call->limit.text);
    call_record_response(call, error_http_status(error), size);
    call_take_request(call);
    rpc_send_status(call, error);
    call_end(call);
}

static void finish_json(struct call *call, struct rpc_error error, struct json *out)
{
    rpc_count_end(call, error.code);
    call_reply(call, error_http_status(error), "application/json", json_slice(out));
    json_fini(out);
}

struct rpc_error rpc_public_error(const struct call *call, struct rpc_error error)
{
    const struct rpc *rpc = call->rpc;
    if (rpc->has_changed_keys && error.code != GRPC_OK)
        return error_of(ERR_TIMEOUT, NULL);
    if (!rpc->client_retries)
        return error;
    /* A client that sends `hasleader` wants its watches to end when there is no leader. */
    bool is_wanted =
        rpc->needs_leader && strcmp(error.text, error_of(ERR_NO_LEADER, NULL).text) == 0;
    return is_wanted ? error : error_for_retry(error);
}

static bool is_from_go_client(const struct rpc *rpc)
{
    const char *agent = rpc->grpc != NULL ? grpc_header(rpc->grpc, "user-agent") : NULL;
    return agent != NULL && strstr(agent, "grpc-go") != NULL;
}

struct rpc_error rpc_error_of(struct call *call, enum err err, const char *message)
{
    const struct rpc *rpc = call->rpc;
    bool is_stopping = call->worker->stopping || worker_node_status(call->worker)->stopping;
    /* A Txn that only reads is an OP_WRITE without `is_write`. */
    bool only_reads =
        !call->is_write && (call->is_read || rpc->stream != NULL || call->op.type == OP_WRITE);
    bool turns_away = err == ERR_SHUTTING_DOWN ||
                      (only_reads && (err == ERR_NO_SPACE || err == ERR_STATE_DIFFERS));
    if (!turns_away)
        return error_of(err, message);
    if (rpc->repetition == REPEATED_IF_UNSENT && is_from_go_client(rpc))
        return ETCD_WRITE_ELSEWHERE;
    if (err == ERR_SHUTTING_DOWN && is_stopping && rpc->repetition != REPEATED_NEVER)
        return error_of(err, message);
    return (struct rpc_error){ GRPC_UNAVAILABLE, message };
}

struct rpc_error rpc_limit_error(struct call *call, struct problem *problem)
{
    call_explain_error(call, ERR_OVERLOADED, problem);
    return (struct rpc_error){ GRPC_UNAVAILABLE, problem->message };
}

void rpc_fail(struct call *call, struct rpc_error error)
{
    struct json out;
    struct problem problem;
    if (call->rpc->client_retries && error.code == GRPC_RESOURCE_EXHAUSTED &&
        strcmp(error.text, error_of(ERR_OVERLOADED, NULL).text) == 0 && call->limit.text[0] != '\0')
        error = rpc_limit_error(call, &problem);
    if (call->rpc->on_failure != NULL) {
        call->rpc->on_failure(call, error);
        return;
    }
    error = rpc_public_error(call, error);
    rpc_release(call, call->rpc->reserved);
    if (call->rpc->grpc != NULL) {
        finish_grpc(call, error, 0);
    } else {
        json_init(&out);
        error_write_json(&out, error, false);
        finish_json(call, error, &out);
    }
}

static const char *credential_of(const struct call *call)
{
    const char *name = call->rpc->grpc != NULL ? "token" : "Grpc-Metadata-Token";
    const char *given = http_request_header(call->http, name);
    if (given == NULL)
        given = http_request_header(call->http, "Authorization");
    return given != NULL && given[0] != '\0' ? given : NULL;
}

struct rpc_error rpc_identity_error(const struct call *call)
{
    if (call->op.credential.kind == CREDENTIAL_CERTIFICATE)
        return error_of(ERR_FORBIDDEN, NULL);
    if (call->http != NULL && credential_of(call) == NULL)
        return ETCD_NO_USER;
    return error_of(ERR_UNAUTHENTICATED, NULL);
}

/* Turns a failure from the code that etcd's API shares with REST into an etcd error response, and
 * sends it.
 *
 * etcd's clients take "too many requests" and "no leader" as proof that a write was not applied.
 * So if the write may have been applied, a timeout error is sent instead, which those clients treat
 * as an unknown outcome. */
static void fail_with(struct call *call, const struct failure *failure)
{
    enum err err = failure->outcome == OUTCOME_NOT_APPLIED ? failure->problem->err : ERR_TIMEOUT;
    struct rpc_error error = rpc_error_of(call, err, failure->problem->message);
    call->rest_status = err_http_status(err);
    call->worker->errors[err_public(err)]++;
    if (err == ERR_UNAUTHENTICATED)
        error = rpc_identity_error(call);
    /* An ERR_FORBIDDEN that did not come from call->op came from the cross-origin check
     * (cross_origin.c).  Keep that check's message, because it names the command-line flag that
     * would allow the request. */
    if (err == ERR_FORBIDDEN && call->op.err != ERR_FORBIDDEN)
        error.text = failure->problem->message;
    /* etcd's clients know its text for the size of a request.  The other limits are our own. */
    if (err == ERR_TOO_LARGE && op_write_result(&call->op) != NULL)
        error.text = failure->problem->message;
    char with_hint[2 * PROBLEM_TEXT_MAX + 2];
    if (err == ERR_QUOTA_EXCEEDED) {
        snprintf(with_hint, sizeof with_hint, "%s; %s", error.text, failure->problem->hint);
        error.text = with_hint;
    }
    rpc_fail(call, error);
}

static uint64_t revision_seen(struct call *call)
{
    const struct command_result *result = op_write_result(&call->op);
    return result != NULL ? result->revision : rpc_revision(call_node_status(call));
}

Etcd__Header **rpc_header_slot(void *response)
{
    return (void *)((char *)response + offsetof(Etcd__Done, header));
}

static bool reply_json(struct call *call, encode_fn *encode, const void *arg)
{
    struct json out;
    json_init(&out);
    encode(&(struct encoder){ .json = &out }, arg);
    if (!http_reply_fits(call->http, out.size)) {
        json_fini(&out);
        return false;
    }
    rpc_release(call, call->rpc->reserved);
    finish_json(call, ETCD_OK, &out);
    return true;
}

bool rpc_reply_encoded(struct call *call, size_t size, encode_fn *encode, const void *arg)
{
    if (call->rpc->grpc == NULL)
        return reply_json(call, encode, arg);
    unsigned char *bytes = grpc_send(call->rpc->grpc, size);
    if (bytes == NULL && !call->hung_up)
        return false;
    if (bytes != NULL)
        encode(&(struct encoder){ .at = bytes }, arg);
    rpc_release(call, call->rpc->reserved);
    finish_grpc(call, ETCD_OK, size);
    return true;
}

static void encode_message(struct encoder *encoder, const void *message)
{
    encode_open(encoder, NULL, message, 0);
    encode_close(encoder);
}

void rpc_reply(struct call *call, void *response)
{
    Etcd__Header header = rpc_header(call, revision_seen(call));
    Etcd__Header **slot = rpc_header_slot(response);
    if (*slot == NULL)
        *slot = &header;
    if (rpc_reply_encoded(call, encoded_size(encode_message, response), encode_message, response))
        return;
    call_name_buffer_limit(call);
    rpc_fail(call, error_of(call->is_write ? ERR_TIMEOUT : ERR_OVERLOADED, NULL));
}

void rpc_reply_done(struct call *call)
{
    if (!rpc_failed(call, 0))
        rpc_reply(call, &(Etcd__Done)ETCD__DONE__INIT);
}

/* ---- Requests to the node */

static void run_deferred(evutil_socket_t fd, short what, void *arg)
{
    struct call *call = arg;
    (void)fd, (void)what;
    event_free(call->rpc->timer);
    call->rpc->timer = NULL;
    if (call->hung_up)
        rpc_fail(call, ETCD_CANCELLED);
    else
        call->rpc->deferred(call);
}

void rpc_defer(struct call *call, void (*next)(struct call *))
{
    call->rpc->deferred = next;
    call->rpc->timer =
        http_event_new(call->worker->base, PRIORITY_LOWEST, -1, 0, run_deferred, call);
    evtimer_add(call->rpc->timer, &(struct timeval){ 0 });
}

/* This error is Holdfast's own, because etcd does not limit the number of leases. */
static const struct rpc_error TOO_MANY_LEASES = {
    GRPC_RESOURCE_EXHAUSTED, "the cluster has reached its limit of 262144 leases"
};
static_assert(LEASES_MAX == 262144, "TOO_MANY_LEASES names the limit");

bool rpc_failed(struct call *call, uint32_t n_results)
{
    const struct op *op = &call->op;
    if (op->err == ERR_TOO_LARGE && op_write_result(op) != NULL &&
        command_has_type(blob_slice(op->write.command), COMMAND_SET_LEASE)) {
        rpc_fail(call, TOO_MANY_LEASES);
        return true;
    }
    if (op->err != OK) {
        call_fail_op(call);
        return true;
    }
    if (!op_is_write(op))
        return false;
    if (op->write.result == NULL || op->write.result->n < n_results) {
        rpc_fail(call, error_of(ERR_INTERNAL, "cannot decode the leader's response"));
        return true;
    }
    return false;
}

/* ---- Traces */

static void describe_span(const struct call *call, struct trace_span *span)
{
    const struct rpc *rpc = call->rpc;
    if (rpc->grpc != NULL) {
        span->kind = SPAN_GRPC;
        span->status = (int)rpc->code;
    }
    span->route_prefix = "/v3";
    if (rpc->method != NULL)
        span->name = rpc->grpc != NULL ? rpc->method->route.label : rpc->method->gateway;
}

/* ---- The audit log
 *
 * Only the request fields in this table are copied into the audit log.  So a field that is later
 * added to etcd.proto cannot leak a value or a password into the log. */

static const struct {
    const char *method; /* The row applies to methods whose name contains this text. */
    /* The protobuf field `field` is logged as the JSON member `label`. */
    const char *field, *label;
} audited[] = {
    /* The first matching row wins, so the rows for specific methods come first. */
    { "Auth/Role", "name", "role" },
    { "v3lockpb", "name", "lock" },
    { "v3electionpb", "name", "lock" },
    { "Cluster/Member", "ID", "member" },
    { "KV/Compact", "revision", "revision" },
    { "", "key", "key" },
    { "", "range_end", "end" },
    { "", "ID", "lease" },
    { "", "lease", "lease" },
    { "", "name", "name" },
    { "", "user", "name" },
    { "", "role", "role" },
    { "", "permType", "access" },
    { "", "targetID", "member" },
    { "", "peerURLs", "raft_addr" },
};

static const char *audit_name_of(const char *method, const char *field)
{
    for (size_t i = 0; i < sizeof audited / sizeof audited[0]; i++)
        if (strcmp(audited[i].field, field) == 0 && strstr(method, audited[i].method) != NULL)
            return audited[i].label;
    return NULL;
}

static void add_number(struct audit_line *line, const char *name, uint64_t number)
{
    if (strcmp(name, "lease") == 0)
        audit_lease(line, number);
    else if (strcmp(name, "member") == 0)
        json_id(&line->json, name, number);
    else
        json_u64(&line->json, name, number);
}

static void add_field(struct audit_line *line, const char *name,
                      const ProtobufCFieldDescriptor *field, const void *value)
{
    const ProtobufCEnumDescriptor *names = field->descriptor;
    struct slice bytes = { 0 };
    if (field->type == PROTOBUF_C_TYPE_BYTES)
        bytes = slice_of_field(*(const ProtobufCBinaryData *)value);
    else if (field->type == PROTOBUF_C_TYPE_STRING)
        bytes = slice_text(*(char *const *)value);
    else if (field->type == PROTOBUF_C_TYPE_ENUM)
        bytes = slice_text(names->values[*(const unsigned *)value].name);
    else if (field->type == PROTOBUF_C_TYPE_INT64 || field->type == PROTOBUF_C_TYPE_UINT64)
        add_number(line, name, *(const uint64_t *)value);
    if (bytes.size > 0)
        audit_bytes(line, name, bytes);
}

static size_t count_elements(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *list)
{
    return *(const size_t *)(const void *)((const char *)message + list->quantifier_offset);
}

static void audit_fields(struct audit_line *line, const char *method,
                         const ProtobufCMessage *request)
{
    const char *base = (const char *)request;
    for (unsigned i = 0; i < request->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &request->descriptor->fields[i];
        const char *name = audit_name_of(method, field->name);
        const void *value = base + field->offset;
        bool repeated = field->label == PROTOBUF_C_LABEL_REPEATED;
        if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
            /* Log the fields of a nested message, but skip a list of messages.  Such a list holds a
             * transaction's operations, and audit_line.c logs those separately, from the command
             * that is built for the transaction. */
            if (!repeated && *(void *const *)value != NULL)
                audit_fields(line, method, *(void *const *)value);
        } else if (name != NULL && !repeated) {
            add_field(line, name, field, value);
        } else if (name != NULL && count_elements(request, field) > 0) {
            /* For a repeated field, log only the first element. */
            add_field(line, name, field, *(void *const *)value);
        }
    }
}

/* ---- Decoding the request */

/* Adds the request's fields to its line in the audit log.  A request that was refused for its
 * credential or by a rate limit has not been decoded yet, so it is decoded here. */
static void describe(struct call *call, struct audit_line *line)
{
    struct rpc *rpc = call->rpc;
    struct problem problem;
    if (rpc->request == NULL && line->refused) {
        rpc->unread_json = rpc->grpc == NULL ? http_request_body(call->http) : slice_of("", 0);
        rpc->request = rpc_decode(call, &rpc->arena, &problem);
    }
    if (rpc->request != NULL)
        audit_fields(line, rpc->method->route.label, rpc->request);
}

static struct slice bytes_field(const ProtobufCMessage *message, const char *name)
{
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field_by_name(message->descriptor, name);
    if (field == NULL || field->type != PROTOBUF_C_TYPE_BYTES ||
        field->label == PROTOBUF_C_LABEL_REPEATED)
        return slice_of(NULL, 0);
    return slice_of_field(
        *(const ProtobufCBinaryData *)(const void *)((const char *)message + field->offset));
}

static void name_keys(const struct call *call, struct slice *key, struct slice *end)
{
    if (call->rpc->request == NULL)
        return;
    *key = bytes_field(call->rpc->request, "key");
    *end = bytes_field(call->rpc->request, "range_end");
}

void rpc_begin(struct call *call, const struct method *method)
{
    static const struct dialect etcd = { fail_with, free_rpc,  credential_of,
                                         describe,  name_keys, describe_span };
    struct arena arena = { 0 };
    call->rpc = arena_take(&arena, sizeof *call->rpc);
    *call->rpc =
        (struct rpc){ .method = method, .grpc = grpc_stream_of(call->http), .arena = arena };
    call->dialect = &etcd;
}

/* Decodes the next JSON message.  The limit --max-request-size applies to the size that the message
 * would have as protobuf, so that gRPC and JSON accept the same requests. */
static void *decode_json(struct call *call, struct arena *arena, struct problem *problem)
{
    void *message =
        message_read_json(arena, call->rpc->method->request, &call->rpc->unread_json, problem);
    if (message == NULL ||
        protobuf_c_message_get_packed_size(message) <= call->worker->api->config.request_size_max)
        return message;
    problem_set(problem, ERR_TOO_LARGE, "", ETCD_TOO_LARGE_TEXT);
    return NULL;
}

void *rpc_decode(struct call *call, struct arena *arena, struct problem *problem)
{
    struct rpc *rpc = call->rpc;
    struct slice bytes;
    problem->err = OK;
    if (rpc->grpc == NULL)
        return decode_json(call, arena, problem);
    if (!grpc_receive(rpc->grpc, &bytes))
        return NULL;
    call->uncharged.bytes_in += bytes.size;
    return message_unpack(arena, rpc->method->request, bytes, problem);
}

/* ---- Calls that require a leader
 *
 * With the header `hasleader`, a client asks for an error if this node has no leader.  Clients
 * treat that error as final, and end their watches.  So such a call first waits for an election or
 * a leadership transfer that is in progress. */

static bool requires_leader(const char *hasleader)
{
    return hasleader != NULL && strcmp(hasleader, "true") == 0;
}

/* Returns true if the handler for `stream` must start without waiting for the first message.
 *
 * A client that sets the header `hasleader` expects an error as soon as the leader is lost, and
 * only a running handler can send that error.  But a client may open a Watch or LeaseKeepAlive
 * stream long before it sends the first message. */
bool etcd_starts_early(const struct h2_stream *stream)
{
    const char *path = grpc_header(stream, ":path");
    return requires_leader(grpc_header(stream, "hasleader")) &&
           (strcmp(path, "/etcdserverpb.Watch/Watch") == 0 ||
            strcmp(path, "/etcdserverpb.Lease/LeaseKeepAlive") == 0);
}

static void on_election_awaited(struct call *call)
{
    if (call->node_status.leader != 0)
        call->rpc->method->handle(call);
    else
        rpc_fail(call,
                 error_of(call->node_status.stopping ? ERR_SHUTTING_DOWN : ERR_NO_LEADER, NULL));
}

static void on_barrier_ended(struct call *call)
{
    call->parameters.timeout_ms = *(uint32_t *)call->rpc->state;
    on_election_awaited(call);
}

/* If a Raft election may still be in progress, waits for it to end.  To wait, the function submits
 * a linearizable read, which completes only once there is a leader.  That read has its own timeout,
 * so the request's original timeout is saved in `rpc->state`. */
static void await_election(struct call *call)
{
    if (call->node_status.election_due_ms == 0) {
        on_election_awaited(call);
        return;
    }
    *(uint32_t *)rpc_state(call, sizeof(uint32_t)) = call->parameters.timeout_ms;
    call->parameters.timeout_ms = (uint32_t)call->node_status.election_due_ms;
    call_submit(call, OP_BARRIER, on_barrier_ended);
}

void rpc_handle(struct call *call)
{
    struct rpc *rpc = call->rpc;
    struct problem problem;
    rpc->needs_leader = requires_leader(http_request_header(
        call->http, rpc->grpc != NULL ? "hasleader" : "Grpc-Metadata-Hasleader"));
    call->parameters.redirect = false; /* etcd's clients do not follow HTTP redirects. */
    if (rpc->grpc == NULL)
        rpc->unread_json = http_request_body(call->http);
    rpc->request = rpc_decode(call, &rpc->arena, &problem);
    if (problem.err != OK)
        call_fail(call, &problem);
    else if (rpc->request == NULL && (rpc->grpc == NULL || !etcd_starts_early(rpc->grpc)))
        rpc_fail(call, ETCD_CANCELLED);
    else if (rpc->arena.size > RPC_ARENA_SMALL && !rpc_reserve(call, rpc->arena.size))
        rpc_fail(call, error_of(ERR_OVERLOADED, NULL));
    else if (rpc->needs_leader && !call->is_anonymous && call_node_status(call)->leader == 0)
        /* This thread's cached status may be outdated, so ask the node whether it has a leader. */
        call_submit(call, OP_STATUS, await_election);
    else
        rpc->method->handle(call);
}
