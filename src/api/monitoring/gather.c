/* gather.c - collects what /stats and /metrics report: from the node, then from thread to thread,
 * since each reads its own counters. */
#include "../encryption.h"
#include "metrics.h"

#include <holdfast/panic.h>

static void add_http(struct http_stats *sum, const struct http_stats *more)
{
    sum->connections_open += more->connections_open;
    sum->connections_total += more->connections_total;
    sum->connections_refused += more->connections_refused;
    sum->connections_yielded += more->connections_yielded;
    sum->bytes_held += more->bytes_held;
    sum->requests += more->requests;
    sum->guard_rejections += more->guard_rejections;
    sum->timeouts += more->timeouts;
    sum->bytes_in += more->bytes_in;
    sum->bytes_out += more->bytes_out;
}

static void add_front(struct gathered *gathered, const struct front *front)
{
    const struct api_config *config = &front->api->config;
    struct http_stats http;

    gathered->open += atomic_load_explicit(&front->n_calls, memory_order_relaxed);
    for (size_t i = 0; i <= ROUTES_MAX; i++)
        for (size_t slot = 0; slot < STATUS_SLOTS; slot++)
            gathered->counts[i].by_status[slot] += front->counts[i].by_status[slot];
    for (size_t i = 0; i < ROUTE_CLASSES; i++)
        histogram_merge(&gathered->latency[i], &front->latency[i]);
    for (size_t i = 0; i < ERR_COUNT; i++)
        gathered->errors[i] += front->errors[i];
    gathered->rate_limited += front->rate_limited;
    if (front->http == NULL)
        return;
    http_server_stats(front->http, &http);
    add_http(&gathered->http, &http);
    if (front->worker)
        gathered->http_cpu_us += config->cpu_us(config->arg);
}

static void visit_loop(struct call *call);

static void visit_front(struct call *call)
{
    struct gathered *gathered = call->room;
    struct front *front = &call->front->api->fronts[gathered->next_front++];
    add_front(gathered, front);
    call_to_loop(call, front, visit_loop);
}

static void visit_loop(struct call *call)
{
    struct gathered *gathered = call->room;
    struct api *api = call->front->api;
    const struct api_config *config = &api->config;

    if (gathered->next_front == api->n_fronts) {
        gathered->has_network = config->network_stats != NULL;
        if (gathered->has_network)
            config->network_stats(config->arg, &gathered->network);
        if (config->tracer != NULL)
            tracer_stats(config->tracer, &gathered->tracer);
        gathered->certificate_expiry_s = (uint64_t)encryption_expiry(api);
        gathered->loop_cpu_us = config->cpu_us(config->arg);
        call_from_loop(call, call->front, gathered->finish);
    } else {
        call_from_loop(call, &api->fronts[gathered->next_front], visit_front);
    }
}

/* On the leader the op includes each member's progress; other nodes do not know it. */
static void gather(struct call *call)
{
    struct gathered *gathered = call->room;
    gathered->status = call->node;
    gathered->knows_progress = call->op.type == OP_INFO && call->op.err == OK;
    if (gathered->knows_progress)
        gathered->view = *call->op.info.view;
    if (call->op.type == OP_STATUS && call->node.role == RAFT_LEADER)
        call_submit(call, OP_INFO, gather);
    else
        call_to_loop(call, call->front, visit_loop);
}

void metrics_gather(struct call *call, void (*finish)(struct call *call))
{
    struct gathered *gathered = call->room = memory_new(sizeof *gathered);
    gathered->finish = finish;
    call->op.stats = &gathered->node;
    call->op.cluster = &gathered->cluster;
    call_submit(call, OP_STATUS, gather);
}
