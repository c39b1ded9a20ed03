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
    blob_unref(call->op.command);
    blob_unref(call->op.bytes);
    if (call->op.page != NULL)
        kv_page_free(call->op.page);
    if (call->op.watch != NULL)
        watch_clear(call->op.watch);
    if (call->op.auth != NULL)
        auth_list_clear(call->op.auth);
    free(call->op.auth);
    if (call->op.leases != NULL)
        kv_page_free(&call->op.leases->keys);
    free(call->op.leases);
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
    bool is_known = call->op.who_name != NULL && call->op.who_name[0] != '\0';
    if (gate != NULL && (is_known || call->op.err == ERR_UNAUTHENTICATED))
        gate_learn(gate, &call->op.who, is_known);
}

static void arrived(struct call *call)
{
    call->submitted = false;
    if (call->abandoned) { /* while it was on its way back from the node's thread */
        call_end(call);
        return;
    }
    call->knows_node = true;
    if (call->once_sent && call->op.type == OP_WRITE && call->op.result != NULL)
        call->replayed = call->replayed || call->op.result->replayed;
    if (call->front->worker && call->op.status != NULL)
        call->front->node = call->node;
    if (call->op.who.kind == WHO_TOKEN)
        learn(call);
    bool may = call->op.err != ERR_UNAUTHENTICATED && call->op.err != ERR_FORBIDDEN;
    if (may || call->refused == NULL)
        call->finish(call);
    else
        call->refused(call);
}

/* A write's result is valid only during the node's callback, so copy it into one blob. */
static void keep_result(struct op *op)
{
    const struct command_result *from = op->result;
    size_t size = sizeof *from + from->n * sizeof *from->results;
    for (uint32_t i = 0; i < from->n; i++)
        size += from->results[i].value.size;
    op->bytes = blob_new(size);
    struct command_result *to = (void *)op->bytes->data;
    struct kv_result *results = (void *)(to + 1);
    unsigned char *value = (void *)(results + from->n);
    *to = *from;
    to->results = results;
    for (uint32_t i = 0; i < from->n; i++) {
        results[i] = from->results[i];
        if (results[i].value.size == 0)
            continue;
        memcpy(value, results[i].value.data, results[i].value.size);
        results[i].value.data = value;
        value += results[i].value.size;
    }
    op->result = to;
}

static void completed(struct op *op)
{
    struct call *call = op->user;
    if (call->abandoned) { /* the server may be gone, too */
        call->submitted = false;
        call_end(call);
        return;
    }
    if (call->front->worker && op->type == OP_WRITE && op->result != NULL)
        keep_result(op);
    call_from_loop(call, call->front, arrived);
}

static void submit(struct call *call)
{
    node_submit(call->front->api->node, &call->op);
}

/* The results of a call's previous op point into memory that is gone by the end of the next. */
static void drop_results(struct op *op)
{
    blob_unref(op->bytes);
    op->bytes = NULL;
    op->item = (struct kv_item) { 0 };
    op->result = NULL;
    op->info = NULL;
    op->why = NULL;
    op->configuration = NULL;
}

/* `parameters` apply to this op only. */
static void submit_with(struct call *call, enum op_type type, const struct parameters *parameters,
                        void (*finish)(struct call *))
{
    const struct api_config *config = &call->front->api->config;
    struct op *op = &call->op;
    bool reads = type == OP_READ || type == OP_GET || type == OP_LIST;
    bool changes = type == OP_WRITE || type == OP_CHANGE || type == OP_TRANSFER;

    drop_results(op);
    op->type = type;
    call->finish = finish;
    call->submitted = true;
    op->at_leader = parameters->redirect &&
                    (changes || (reads && parameters->consistency != CONSISTENCY_STALE));
    op->deadline_ms = config->now_ms(config->arg) + parameters->timeout_ms;
    op->consistency = parameters->consistency;
    op->min_revision = parameters->min_revision;
    op->max_stale_ms = parameters->max_stale_ms;
    /* With thousands of watches this would be most of the work; `node` stays as it was. */
    op->status = type == OP_WATCH && call->http == NULL ? NULL : &call->node;
    op->done = completed;
    op->user = call;
    call_to_loop(call, call->front, submit);
}

void call_submit(struct call *call, enum op_type type, void (*finish)(struct call *))
{
    call->is_read = call->is_read || type == OP_READ || type == OP_GET || type == OP_LIST;
    if (type == OP_WRITE && call->op.command != NULL && once_is_given(&call->once) &&
        !call->once_sent) {
        struct blob *plain = call->op.command;
        call->op.command = command_encode_once(&call->once, blob_slice(plain));
        call->once_sent = true;
        blob_unref(plain);
    }
    submit_with(call, type, &call->parameters, finish);
}

void call_write(struct call *call, struct blob *command, void (*finish)(struct call *))
{
    blob_unref(call->op.command);
    call->op.command = command;
    call_submit(call, OP_WRITE, finish);
}

uint64_t call_now_ms(const struct call *call)
{
    const struct api_config *config = &call->front->api->config;
    return config->now_ms(config->arg);
}

void call_submit_check(struct call *call, enum op_type type, void (*finish)(struct call *))
{
    const struct parameters latest = { .timeout_ms = call->parameters.timeout_ms,
                                       .consistency = CONSISTENCY_LINEARIZABLE };
    submit_with(call, type, &latest, finish);
}

void call_submit_again(struct call *call)
{
    drop_results(&call->op);
    call->submitted = true;
    call_to_loop(call, call->front, submit);
}

void call_read_auth(struct call *call, bool own, void (*finish)(struct call *))
{
    call->op.auth = memory_new(sizeof *call->op.auth);
    call->op.auth->own = own;
    call_submit(call, OP_READ, finish);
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
