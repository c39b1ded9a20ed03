/* call.c - a request's lifecycle, and its round trip to the node.
 *
 * A handler submits an operation here, and receives its completion here; nothing else in this
 * folder uses the node.  On the node's own loop both are plain calls.  A worker thread posts them
 * to the loop and gets them back. */
#include "call.h"
#include "spans.h"

#include <holdfast/gate.h>
#include <holdfast/panic.h>

#include <stdlib.h>

/* ---- begin and end */

/* Only the front's own thread writes the counter. */
static void count_calls(struct front *front, int more)
{
    uint64_t n = atomic_load_explicit(&front->n_calls, memory_order_relaxed);
    atomic_store_explicit(&front->n_calls, n + (uint64_t)more, memory_order_relaxed);
}

struct call *call_new(struct front *front, struct http_request *request)
{
    struct call *call = memory_new(sizeof *call);
    call->front = front;
    if (request == NULL)
        return call;
    call->http = request;
    http_request_set_user(request, call);
    call->started_us = front->api->config.now_us(front->api->config.arg);
    if (front->api->config.tracer != NULL)
        spans_begin(call);
    TAILQ_INSERT_TAIL(&front->calls, call, link);
    count_calls(front, 1);
    return call;
}

struct http_request *call_take_request(struct call *call)
{
    struct http_request *request = call->http;
    TAILQ_REMOVE(&call->front->calls, call, link);
    count_calls(call->front, -1);
    call->http = NULL;
    return request;
}

void call_on_stop(struct call *call, void (*stop)(struct call *))
{
    if (call->stop != NULL)
        TAILQ_REMOVE(&call->front->streams, call, link);
    call->stop = stop;
    if (stop != NULL)
        TAILQ_INSERT_TAIL(&call->front->streams, call, link);
}

void call_stop_streams(struct front *front)
{
    for (struct call *call; (call = TAILQ_FIRST(&front->streams)) != NULL;) {
        void (*stop)(struct call *) = call->stop;
        call_on_stop(call, NULL);
        stop(call);
    }
}

void call_end(struct call *call)
{
    if (call->submitted) {
        call->abandoned = true; /* from here on the node's thread may free it */
        return;
    }
    op_clear(&call->op);
    blob_unref(call->earlier_command);
    if (call->dialect != NULL)
        call->dialect->free(call);
    free(call->location);
    free(call->room);
    free(call->more_room);
    free(call);
}

/* ---- between threads */

static void arrive(struct task *task)
{
    struct call *call = (struct call *)(void *)((char *)task - offsetof(struct call, task));
    call->next(call);
}

static void go(struct call *call, struct task_outbox *outbox, void (*next)(struct call *))
{
    call->next = next;
    call->task.run = arrive;
    task_outbox_put(outbox, &call->task);
}

void call_to_loop(struct call *call, struct front *front, void (*next)(struct call *))
{
    if (front->worker)
        go(call, &front->to_loop, next);
    else
        next(call);
}

void call_from_loop(struct call *call, struct front *front, void (*next)(struct call *))
{
    if (front->worker)
        go(call, &front->from_loop, next);
    else
        next(call);
}

/* ---- one operation */

/* Reports to the gate whether the node recognised the token. */
static void learn(const struct call *call)
{
    struct gate *gate = call->front->api->config.gate;
    bool is_known = call->op.identity != NULL && call->op.identity[0] != '\0';
    if (gate != NULL && (is_known || call->op.err == ERR_UNAUTHENTICATED))
        gate_learn(gate, &call->op.credential, is_known);
}

static void arrived(struct call *call)
{
    call->submitted = false;
    if (call->abandoned) { /* while it was on its way back from the node's thread */
        call_end(call);
        return;
    }
    call->knows_node = true;
    if (call->once_sent && op_write_result(&call->op) != NULL)
        call->replayed = call->replayed || call->op.write.result->replayed;
    if (call->front->worker && call->op.status != NULL)
        call->front->node = call->node;
    if (call->op.credential.kind == CREDENTIAL_TOKEN)
        learn(call);
    bool may = call->op.err != ERR_UNAUTHENTICATED && call->op.err != ERR_FORBIDDEN;
    if (may || call->refused == NULL)
        call->finish(call);
    else
        call->refused(call);
}

static void completed(struct op *op)
{
    struct call *call = op->user;
    if (call->abandoned) { /* the server may be gone, too */
        call->submitted = false;
        call_end(call);
        return;
    }
    call_from_loop(call, call->front, arrived);
}

static void submit(struct call *call)
{
    node_submit(call->front->api->node, &call->op);
}

struct op *call_prepare(struct call *call, enum op_type type)
{
    struct op *op = &call->op;
    if (op_is_write(op) && op->write.command != NULL) {
        blob_unref(call->earlier_command);
        call->earlier_command = blob_ref(op->write.command);
    }
    if (op->done != NULL) /* it has been used */
        op_clear(op);
    op->type = type;
    op->read.revision = 0;
    if (call->trace.sampled && op_is_write(op))
        op->write.trace = slice_of(&call->trace, FORWARD_TRACE_SIZE);
    return op;
}

/* `parameters` apply to this op only. */
static void submit_with(struct call *call, const struct parameters *parameters,
                        void (*finish)(struct call *))
{
    struct op *op = &call->op;
    call->finish = finish;
    op->at_leader =
        parameters->redirect && (op_is_write(op) || op->type == OP_CHANGE ||
                                 (op_is_read(op) && parameters->consistency != CONSISTENCY_STALE));
    op->deadline_ms = call_now_ms(call) + parameters->timeout_ms;
    op->read.consistency = parameters->consistency;
    op->read.min_revision = parameters->min_revision;
    op->read.max_stale_ms = parameters->max_stale_ms;
    /* With thousands of watches this would be most of the work; `node` stays as it was. */
    op->status = op->type == OP_WATCH && call->http == NULL ? NULL : &call->node;
    op->done = completed;
    op->user = call;
    call_submit_again(call);
}

void call_submit_op(struct call *call, void (*finish)(struct call *))
{
    call->is_read = call->is_read || op_is_read(&call->op);
    submit_with(call, &call->parameters, finish);
}

void call_submit_check(struct call *call, void (*finish)(struct call *))
{
    const struct parameters latest = { .timeout_ms = call->parameters.timeout_ms,
                                       .consistency = CONSISTENCY_LINEARIZABLE };
    submit_with(call, &latest, finish);
}

void call_submit_again(struct call *call)
{
    call->submitted = true;
    call_to_loop(call, call->front, submit);
}

void call_submit(struct call *call, enum op_type type, void (*finish)(struct call *))
{
    call_prepare(call, type);
    call_submit_op(call, finish);
}

void call_write(struct call *call, struct blob *command, void (*finish)(struct call *))
{
    if (command != NULL && idempotency_is_given(&call->idempotency) && !call->once_sent) {
        struct blob *plain = command;
        command = command_encode_idempotent(&call->idempotency, blob_slice(plain));
        call->once_sent = true;
        blob_unref(plain);
    }
    call_prepare(call, OP_WRITE)->write.command = command;
    call_submit_op(call, finish);
}

void call_keepalive(struct call *call, uint64_t lease, void (*finish)(struct call *))
{
    call_prepare(call, OP_KEEPALIVE)->keepalive.lease = lease;
    call_submit_op(call, finish);
}

void call_query_ttl(struct call *call, uint64_t lease, void (*finish)(struct call *))
{
    call_prepare(call, OP_KEEPALIVE)->keepalive =
        (struct keepalive_op) { .lease = lease, .query_only = true };
    call_submit_op(call, finish);
}

void call_get(struct call *call, struct slice key, uint64_t revision, void (*finish)(struct call *))
{
    call_prepare(call, OP_GET)->get.key = key;
    call->op.read.revision = revision;
    call_submit_op(call, finish);
}

void call_list(struct call *call, const struct list_query *query, uint64_t revision,
               void (*finish)(struct call *))
{
    call_prepare(call, OP_LIST)->list.query = *query;
    call->op.read.revision = revision;
    call_submit_op(call, finish);
}

void call_watch(struct call *call, struct watch_cursor *cursor, void (*finish)(struct call *))
{
    call_prepare(call, OP_WATCH)->watch.cursor = cursor;
    call_submit_op(call, finish);
}

void call_read_auth(struct call *call, bool own, void (*finish)(struct call *))
{
    call_prepare(call, OP_AUTH_LIST)->auth.own = own;
    call_submit_op(call, finish);
}

void call_change(struct call *call, const struct member_change *change,
                 void (*finish)(struct call *))
{
    call_prepare(call, OP_CHANGE)->change.request = change;
    call_submit_op(call, finish);
}

void call_close_backup(struct front *front, uint64_t id)
{
    struct call *call = call_new(front, NULL);
    call_prepare(call, OP_BACKUP_CLOSE)->backup_close.id = id;
    call_submit_op(call, call_end);
}

struct blob *call_command(const struct call *call)
{
    return op_is_write(&call->op) ? call->op.write.command : call->earlier_command;
}

uint64_t call_now_ms(const struct call *call)
{
    const struct api_config *config = &call->front->api->config;
    return config->now_ms(config->arg);
}

void call_limit_timeout(struct call *call)
{
    if (call->parameters.timeout_ms > 1000)
        call->parameters.timeout_ms = 1000;
}

/* ---- the node's status */

static void refreshed(struct call *call)
{
    call->front->node = call->node;
    call->front->refreshing = false;
    call_end(call);
}

const struct node_status *call_front_node(struct front *front)
{
    if (!front->refreshing && !front->api->detached) {
        struct call *call = call_new(front, NULL);
        front->refreshing = true;
        call_submit(call, OP_STATUS, refreshed);
    }
    return &front->node;
}

const struct node_status *call_node(struct call *call)
{
    return call->knows_node ? &call->node : call_front_node(call->front);
}

bool call_needs_identity(const struct call *call)
{
    const struct api *api = call->front->api;
    return api->config.gate != NULL &&
           (gate_is_closed(api->config.gate) || api->detached || node_auth_enabled(api->node));
}
