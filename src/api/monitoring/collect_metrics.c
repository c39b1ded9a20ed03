/* collect_metrics.c - gathers the numbers that GET /stats and GET /metrics report.
 *
 * A request first gets the node's own statistics.  The HTTP workers keep their counters without
 * locks, so only a worker's own thread may read them.  The request is therefore passed to each
 * worker's thread in turn, and goes back to the main loop after each one. */
#include <api/api.h>
#include <api/call.h>
#include <api/http_worker.h>
#include <api/monitoring/metrics.h>
#include <api/monitoring/node_info.h>
#include <base/blob.h>
#include <base/err.h>
#include <base/histogram.h>
#include <base/log.h>
#include <http/http.h>
#include <node/op.h>
#include <raft/raft.h>
#include <trace/trace.h>

static void add_http(struct http_stats *sum, const struct http_stats *more)
{
    sum->connections_open += more->connections_open;
    sum->connections_total += more->connections_total;
    sum->connections_refused += more->connections_refused;
    sum->connections_evicted += more->connections_evicted;
    sum->bytes_buffered += more->bytes_buffered;
    sum->requests += more->requests;
    sum->rejected_requests += more->rejected_requests;
    sum->timeouts += more->timeouts;
    sum->bytes_in += more->bytes_in;
    sum->bytes_out += more->bytes_out;
}

static void add_method(struct method_counts *sum, const struct method_counts *more)
{
    if (more->started == 0)
        return;
    sum->started += more->started;
    for (size_t code = 0; code < GRPC_CODES; code++)
        sum->handled[code] += more->handled[code];
    histogram_merge(&sum->latency, &more->latency);
}

static void add_worker(struct collected *collected, const struct worker *worker)
{
    const struct api_config *config = &worker->api->config;
    struct http_stats http;

    collected->open += atomic_load_explicit(&worker->n_calls, memory_order_relaxed);
    for (size_t i = 0; i <= ROUTES_MAX; i++)
        for (size_t slot = 0; slot < STATUS_SLOTS; slot++)
            collected->counts[i].by_status[slot] += worker->counts[i].by_status[slot];
    for (size_t i = 0; i < ROUTE_CLASSES; i++) {
        histogram_merge(&collected->classes[i].latency, &worker->classes[i].latency);
        collected->classes[i].failed += worker->classes[i].failed;
    }
    for (size_t i = 0; i < METHODS_MAX; i++)
        add_method(&collected->methods[i], &worker->methods[i]);
    for (size_t i = 0; i < ERR_COUNT; i++)
        collected->errors[i] += worker->errors[i];
    collected->rate_limited += worker->rate_limited;
    collected->watch_encodings += worker->watch_encodings;
    if (worker->http == NULL)
        return;
    http_server_stats(worker->http, &http);
    add_http(&collected->http, &http);
    if (worker->has_thread)
        collected->http_cpu_us += config->cpu_us(config->arg);
}

static void visit_main(struct call *call);

static void visit_worker(struct call *call)
{
    struct collected *collected = call->ctx;
    struct worker *worker = &call->worker->api->workers[collected->next_worker];
    collected->next_worker++;
    add_worker(collected, worker);
    call_to_main(call, worker, visit_main);
}

static void visit_main(struct call *call)
{
    struct collected *collected = call->ctx;
    struct api *api = call->worker->api;
    const struct api_config *config = &api->config;

    if (collected->next_worker == api->n_workers) {
        if (config->network_stats != NULL)
            config->network_stats(config->arg, &collected->network);
        if (config->tracer != NULL)
            tracer_stats(config->tracer, &collected->tracer);
        collected->certificate_expiry_s = (uint64_t)info_certificate_expiry(api);
        collected->log_lines_dropped = log_dropped_lines();
        collected->loop_cpu_us = config->cpu_us(config->arg);
        etcd_metrics_derive(collected);
        call_from_main(call, call->worker, collected->finish);
    } else {
        call_from_main(call, &api->workers[collected->next_worker], visit_worker);
    }
}

/* Stores the node's status for the metrics.  Only the leader knows each member's replication
 * progress.  So on the leader, this function then submits OP_INFO to get that progress, and is
 * called again with the result. */
static void on_node_status(struct call *call)
{
    struct collected *collected = call->ctx;
    collected->status = call->node_status;
    collected->has_progress = call->op.type == OP_INFO && call->op.err == OK;
    if (collected->has_progress)
        collected->view = *call->op.info.view;
    if (call->op.type == OP_STATUS && call->node_status.role == RAFT_LEADER)
        call_submit(call, OP_INFO, on_node_status);
    else
        call_to_main(call, call->worker, visit_main);
}

void metrics_collect(struct call *call, void (*finish)(struct call *call))
{
    struct collected *collected = memory_new(sizeof *collected);
    call->ctx = collected;
    collected->finish = finish;
    call->op.stats = &collected->node;
    call->op.cluster = &collected->cluster;
    call_submit(call, OP_STATUS, on_node_status);
}
