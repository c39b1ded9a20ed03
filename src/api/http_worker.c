/* http_worker.c - sets up a worker's listeners and their limits, starts its thread, and shuts it
 * down.  Each complete request becomes a struct call here, and is passed to routes.c. */
#include <api/http_worker.h>

#include <admission/admission.h>
#include <api/call.h>
#include <api/client_budgets.h>
#include <api/error_json.h>
#include <api/etcd/etcd_api.h>
#include <api/evict_calls.h>
#include <api/monitoring/call_accounting.h>
#include <api/respond.h>
#include <api/routes.h>
#include <auth/auth.h>
#include <base/blob.h>
#include <base/os/tcp.h>
#include <base/os/thread.h>
#include <base/overload.h>
#include <base/panic.h>
#include <base/slice.h>
#include <http/grpc.h>
#include <node/client_check.h>
#include <node/op.h>

#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    HEADERS_TIMEOUT_MS = 10 * 1000,
    BODY_TIMEOUT_MS = 30 * 1000,
    IDLE_TIMEOUT_MS = 120 * 1000,
    PROBE_EVICT_AFTER_MS = 50,
    PROBE_TIMEOUT_MS = 400,
    EVICT_AFTER_MS = 1000,
    /* A worker thread's loop has the libevent priorities 0 (urgent) and 1.  Client sockets and the
     * tasks from other threads both use 1, so neither can starve the other. */
    PRIORITIES = 2,
};

static const struct limit_name CONNECTION_LIMIT = { "a fair share of --max-connections" };

/* ---- Receiving requests */

static void on_request(void *worker, struct http_request *request)
{
    route_request(call_new(worker, request));
}

void api_handle(void *api, struct http_request *request)
{
    struct call *call = call_new(&((struct api *)api)->workers[0], request);
    call->from_node = true;
    call->op.credential.kind = CREDENTIAL_NODE;
    route_request(call);
}

/* The HTTP server calls this to cancel a waiting request.  Either the client has hung up, or the
 * server is at its connection limit and needs the connection for other clients.  Returns true if
 * the request will be cancelled, or false if it keeps running. */
static bool on_cancel(void *arg, struct http_request *request, enum http_cancel_reason why)
{
    struct call *call = http_request_user(request);
    (void)arg;
    call->hung_up = call->hung_up || why == HTTP_HUNG_UP;
    const struct op *op = &call->op;
    bool may_end;
    /* A client of HTTP/1 that seems to have hung up may still be waiting for the response.  So
     * its write is dropped only if it has to wait for a leader (cancel_abandoned_calls). */
    bool has_given_up = why == HTTP_HUNG_UP && grpc_stream_of(request) != NULL;
    if (op_is_write(op))
        may_end = why == HTTP_CONNECTION_NEEDED || has_given_up || op_waits_for_condition(op);
    else if (op->type == OP_BACKUP_OPEN || op->type == OP_DEFRAG)
        may_end = call->hung_up;
    else
        may_end = op_is_read(op) || op_waits_for_change(op);
    /* The node's thread names the limits of a copying write. */
    if (may_end && why == HTTP_CONNECTION_NEEDED && !call->copying.must_queue)
        call->limit = CONNECTION_LIMIT;
    if (may_end)
        atomic_store_explicit(&call->op.cancelled, true, memory_order_relaxed);
    return may_end;
}

/* ---- Checking for clients that have left while the node had no leader (client_check.h) */

/* One worker's part of a check.  It travels to the worker's thread, and back. */
struct worker_check {
    struct task task;
    struct worker *worker;
};

static void answer_check(struct task *task)
{
    struct api *api = ((struct worker_check *)task)->worker->api;
    free(task);
    if (!api->detached)
        client_check_answer(api->node);
}

/* Some requests read before they write, and so wait for the leader in that read. */
static bool may_change_state(const struct call *call)
{
    const struct op *op = &call->op;
    bool only_reads = (http_request_method(call->http) & (HTTP_GET | HTTP_HEAD)) != 0;
    return call->submitted && !only_reads &&
           (op_is_write(op) || op->type == OP_CHANGE || op_is_read(op));
}

static void cancel_abandoned_calls(void *arg)
{
    struct worker_check *check = arg;
    struct worker *worker = check->worker;
    struct call *call;
    TAILQ_FOREACH (call, &worker->calls, link) {
        if (!may_change_state(call) || !(call->hung_up || http_request_has_hung_up(call->http)))
            continue;
        call->hung_up = true;
        atomic_store_explicit(&call->op.cancelled, true, memory_order_relaxed);
    }
    check->task.run = answer_check;
    if (worker->has_thread)
        task_outbox_put(&worker->to_main, &check->task);
    else
        answer_check(&check->task);
}

/* A client of HTTP/2 can leave by resetting its stream, which only reading the socket shows. */
static void begin_check(struct task *task)
{
    struct worker_check *check = (struct worker_check *)task;
    http_server_after_input(check->worker->http, cancel_abandoned_calls, check);
}

static unsigned check_clients(void *arg)
{
    struct api *api = arg;
    unsigned n_asked = 0;
    for (struct worker *worker = api->workers; worker < api->workers + api->n_workers; worker++) {
        if (worker->http == NULL)
            continue;
        struct worker_check *check = memory_new(sizeof *check);
        *check = (struct worker_check){ .task.run = begin_check, .worker = worker };
        if (worker->has_thread)
            task_outbox_put(&worker->from_main, &check->task);
        else
            begin_check(&check->task);
        n_asked++;
    }
    return n_asked;
}

/* ---- Listening */

static size_t on_error_headers(void *arg, bool secure, struct http_header *out, size_t max)
{
    struct worker *worker = arg;

    worker->error_headers.n = 0;
    reply_common_headers(worker, secure, worker_node_status(worker), &worker->error_headers);
    size_t n = worker->error_headers.n < max ? worker->error_headers.n : max;
    memcpy(out, worker->error_headers.at, n * sizeof *out);
    return n;
}

/* Returns the HTTP settings that the client port and the probe port have in common.  Each HTTP
 * thread gets an equal share of the connection limit. */
static struct http_config listen_config(const struct worker *worker)
{
    const struct api_config *config = &worker->api->config;
    unsigned parts = config->http_threads > 0 ? config->http_threads : 1;
    return (struct http_config){
        .headers_max = REQUEST_HEADERS_MAX,
        .body_max = REQUEST_BODY_MAX(config->request_size_max),
        .connections_max = (config->connections_max + parts - 1) / parts,
        .evict_after_ms = EVICT_AFTER_MS,
        .buffered_max = worker->api->buffers.limit,
        .byte_budget = &worker->api->buffers,
        .headers_timeout_ms = HEADERS_TIMEOUT_MS,
        .body_timeout_ms = BODY_TIMEOUT_MS,
        .idle_timeout_ms = IDLE_TIMEOUT_MS,
        .write_timeout_ms = TCP_SILENCE_MS,
        .cancel = on_cancel,
        .error_headers = on_error_headers,
        /* Client connections get the lowest event priority.  If the worker runs on the node's own
         * event loop, Raft messages are then handled first. */
        .priority = event_base_get_npriorities(worker->base) - 1,
    };
}

static uint64_t client_of(void *arg, const char *address)
{
    const struct worker *worker = arg;
    const struct admission *admission = worker->api->config.admission;
    if (admission == NULL)
        return 0;
    uint64_t key = admission_address_key(admission, address);
    accounting_connection(worker->api, key, address);
    return key;
}

static void on_evicted(void *arg, uint64_t client, enum overload limit)
{
    const struct worker *worker = arg;
    struct limit_name name =
        limit == OVERLOAD_CONNECTIONS ? CONNECTION_LIMIT : budgets_buffer_limit(worker->api);
    accounting_eviction(worker->api, client, &name);
}

enum err worker_listen(struct worker *worker, const struct worker *port_owner,
                       struct error_text *why)
{
    struct http_config http = listen_config(worker);
    http.address = worker->api->config.listen;
    http.port_owner = port_owner != NULL ? port_owner->http : NULL;
    http.tls = worker->api->config.tls;
    http.client_of = client_of;
    http.on_evicted = on_evicted;
    http.grpc_too_large = ETCD_TOO_LARGE_TEXT;
    http.grpc_message_max = worker->api->config.request_size_max;
    http.grpc_starts_early = etcd_starts_early;
    return http_server_new(worker->base, &http, on_request, error_json_for_http, worker,
                           &worker->http, why);
}

/* Returns true if the probe port may serve the request.  That port has no authentication, so it
 * serves only routes whose responses contain no client data. */
static bool is_probe(const struct http_request *request)
{
    static const char *const paths[] = { "/livez", "/readyz", "/leader", "/health", "/metrics" };
    struct slice path = http_request_path(request);
    bool found = slice_has_prefix(path, slice_text("/livez/")) ||
                 slice_has_prefix(path, slice_text("/readyz/"));
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++)
        found = found || slice_equal(path, slice_text(paths[i]));
    return found && (http_request_method(request) & (HTTP_GET | HTTP_HEAD)) != 0;
}

static void on_probe(void *worker, struct http_request *request)
{
    struct call *call = call_new(worker, request);
    call->is_probe = true;
    call->op.credential.kind = CREDENTIAL_NODE;
    if (is_probe(request))
        route_request(call);
    else
        call_fail_err(call, ERR_NO_ROUTE,
                      "this port answers only GET /livez, /readyz, /leader, /health and /metrics");
}

enum err worker_listen_probes(struct worker *worker, struct error_text *why)
{
    struct http_config http = listen_config(worker);
    http.address = worker->api->config.probes_listen;
    http.body_max = 1;
    http.connections_max = PROBE_CONNECTIONS_MAX;
    /* Anyone could fill this port's connection limit with idle connections, and so lock out health
     * probes.  Short timeouts prevent that.  They do not hurt a real probe, whose request arrives
     * in one piece and is answered at once. */
    http.evict_after_ms = PROBE_EVICT_AFTER_MS;
    http.headers_timeout_ms = http.idle_timeout_ms = PROBE_TIMEOUT_MS;
    return http_server_new(worker->base, &http, on_probe, error_json_for_http, worker,
                           &worker->probes, why);
}

/* ---- Starting and stopping a worker's thread */

static void *run_worker(void *arg)
{
    struct worker *worker = arg;
    if (event_base_dispatch(worker->base) < 0)
        panic(EXIT_STATUS_IO, "the event loop of an HTTP thread failed");
    return NULL;
}

bool worker_start(struct worker *worker)
{
    char name[16];
    if (worker->http != NULL)
        client_check_set(worker->api->node, check_clients, worker->api);
    if (!worker->has_thread)
        return true;
    snprintf(name, sizeof name, "http-%u", (unsigned)(worker - worker->api->workers));
    worker->running = thread_start(&worker->thread, name, run_worker, worker);
    return worker->running;
}

static void stop(struct worker *worker)
{
    worker->stopping = true;
    if (worker->http != NULL)
        http_server_stop(worker->http);
    if (worker->probes != NULL)
        http_server_stop(worker->probes);
    call_stop_streams(worker);
}

static void run_stop(struct task *task)
{
    stop((struct worker *)(void *)((char *)task - offsetof(struct worker, stop)));
}

static void run_end(struct task *task)
{
    struct worker *worker = (struct worker *)(void *)((char *)task - offsetof(struct worker, end));
    stop(worker);
    event_base_loopbreak(worker->base);
}

void worker_stop(struct worker *worker)
{
    if (worker->has_thread)
        task_outbox_put(&worker->from_main, &worker->stop);
    else
        stop(worker);
}

void worker_join(struct worker *worker)
{
    client_check_set(worker->api->node, NULL, NULL);
    if (worker->running) {
        task_outbox_put(&worker->from_main, &worker->end);
        /* The worker thread runs its tasks in order, so it delivers all pending results before it
         * reaches the `end` task. */
        task_outbox_flush(&worker->from_main);
        pthread_join(worker->thread, NULL);
        worker->running = false;
        task_outbox_flush(&worker->to_main);
    }
    worker->has_thread = false;
    worker->stopping = true;
    call_stop_streams(worker);
}

/* ---- Setup and teardown */

static bool init_own_loop(struct worker *worker)
{
    worker->has_thread = true;
    struct event_config *config = event_config_new();
    if (config == NULL)
        return false;
    /* evhttp switches reading and writing on and off several times for each request.  The
     * change list merges those switches, which saves epoll system calls. */
    event_config_set_flag(config, EVENT_BASE_FLAG_EPOLL_USE_CHANGELIST);
    worker->base = event_base_new_with_config(config);
    event_config_free(config);
    if (worker->base == NULL || event_base_priority_init(worker->base, PRIORITIES) != 0)
        return false;
    task_outbox_init(&worker->to_main, worker->base, &worker->api->inbox);
    task_outbox_init(&worker->from_main, worker->api->base, &worker->inbox);
    return task_inbox_init(&worker->inbox, worker->base);
}

bool worker_init(struct worker *worker, struct api *api, struct event_base *base)
{
    worker->api = api;
    worker->base = base;
    worker->stop.run = run_stop;
    worker->end.run = run_end;
    TAILQ_INIT(&worker->calls);
    TAILQ_INIT(&worker->streams);
    worker->ops = memory_new_array(PROGRAM_OPS_MAX, sizeof *worker->ops);
    /* Called for its side effect: it refreshes the worker's cached copy of the node's status.  The
     * refresh is synchronous here, because the worker has no thread of its own yet. */
    worker_node_status(worker);
    if (base == NULL && !init_own_loop(worker))
        return false;
    worker->eviction_timer = evtimer_new(worker->base, evict_calls, worker);
    return worker->eviction_timer != NULL;
}

void worker_fini(struct worker *worker)
{
    worker->stopping = true;
    call_stop_streams(worker);
    while (!TAILQ_EMPTY(&worker->calls))
        call_abandon(TAILQ_FIRST(&worker->calls));
    http_server_free(worker->http);
    worker->http = NULL; /* The calls of later workers may still count its connections. */
    http_server_free(worker->probes);
    if (worker->eviction_timer != NULL)
        event_free(worker->eviction_timer);
    if (worker->base != worker->api->base) {
        task_outbox_fini(&worker->from_main);
        task_outbox_fini(&worker->to_main);
        task_inbox_fini(&worker->inbox);
        if (worker->base != NULL)
            event_base_free(worker->base);
    }
    free(worker->ops);
}
