/* front.c - an HTTP event loop: its listener, thread and shutdown. */
#include "handlers.h"

#include <holdfast/panic.h>
#include <holdfast/thread.h>

#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    HEADERS_TIMEOUT_MS = 10 * 1000,
    BODY_TIMEOUT_MS = 30 * 1000,
    IDLE_TIMEOUT_MS = 120 * 1000,
    WRITE_TIMEOUT_MS = 30 * 1000,
    PROBE_STILL_MS = 50,
    PROBE_TIMEOUT_MS = 400,
    STILL_MS = 1000,
    REFRESH_MS = 50,
    PRIORITIES = 2, /* tasks run after the socket events of a poll */
};

/* ---- requests */

static void on_request(void *front, struct http_request *request)
{
    route_request(call_new(front, request), false);
}

void front_handle_peer(struct front *front, struct http_request *request)
{
    struct call *call = call_new(front, request);
    call->from_node = true;
    call->op.credential.kind = CREDENTIAL_NODE;
    route_request(call, true);
}

/* If the client has hung up, its read is cancelled, but never its write. */
static bool on_hurry(void *arg, struct http_request *request, enum http_hurry why)
{
    struct call *call = http_request_user(request);
    (void)arg;
    call->hung_up = call->hung_up || why == HTTP_HUNG_UP;
    bool may_end = op_is_read(&call->op) || call->op.type == OP_WATCH ||
                   (op_is_write(&call->op) && why == HTTP_CONNECTION_WANTED);
    if (may_end)
        atomic_store_explicit(&call->op.cancelled, true, memory_order_relaxed);
    return may_end;
}

static size_t on_guard_error(void *arg, int status, const char *code, const char *message,
                             char *out, size_t size)
{
    (void)arg;
    (void)status;
    return reply_error_body(code, message, out, size);
}

static size_t on_guard_headers(void *arg, struct http_header *out, size_t max)
{
    struct front *front = arg;

    front->guard_headers.n = 0;
    reply_common_headers(front, call_front_node(front), &front->guard_headers);
    size_t n = front->guard_headers.n < max ? front->guard_headers.n : max;
    memcpy(out, front->guard_headers.at, n * sizeof *out);
    return n;
}

/* The server's limits are divided among its threads. */
static struct http_config listen_config(const struct front *front)
{
    const struct api_config *config = &front->api->config;
    unsigned parts = config->http_threads > 0 ? config->http_threads : 1;
    return (struct http_config) {
        .headers_max = REQUEST_HEADERS_MAX,
        .body_max = REQUEST_BODY_MAX,
        .connections_max = (config->connections_max + parts - 1) / parts,
        .still_ms = STILL_MS,
        .held_max = HTTP_HELD_MAX / parts,
        .held_max_all = HTTP_HELD_MAX,
        .headers_timeout_ms = HEADERS_TIMEOUT_MS,
        .body_timeout_ms = BODY_TIMEOUT_MS,
        .idle_timeout_ms = IDLE_TIMEOUT_MS,
        .write_timeout_ms = WRITE_TIMEOUT_MS,
        /* On the main loop, below the peers; on a worker, equal to the tasks that deliver
         * results. */
        .priority = event_base_get_npriorities(front->base) - 1,
    };
}

static enum err listen_with(struct front *front, const struct http_config *http,
                            http_handler_fn *handler, struct http_server **out, char *message)
{
    enum err err = http_server_new(front->base, http, handler, on_guard_error, front, out, message);
    if (err == OK) {
        http_server_set_error_headers(*out, on_guard_headers);
        http_server_set_hurry(*out, on_hurry);
    }
    return err;
}

enum err front_listen(struct front *front, const struct front *port_owner, char *message)
{
    struct http_config http = listen_config(front);
    http.address = front->api->config.listen;
    http.port_owner = port_owner != NULL ? port_owner->http : NULL;
    http.tls = front->api->config.tls;
    http.grpc_too_large = ETCD_TOO_LARGE_TEXT;
    return listen_with(front, &http, on_request, &front->http, message);
}

/* Their responses contain no client data. */
static bool is_probe(const struct http_request *request)
{
    static const char *const paths[] = { "/livez", "/readyz", "/leader", "/health", "/metrics" };
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++)
        if (slice_equal(http_request_path(request), slice_text(paths[i])))
            return (http_request_method(request) & (HTTP_GET | HTTP_HEAD)) != 0;
    return false;
}

static void on_probe(void *front, struct http_request *request)
{
    struct call *call = call_new(front, request);
    call->is_probe = true;
    call->op.credential.kind = CREDENTIAL_NODE;
    if (is_probe(request))
        route_request(call, false);
    else
        call_fail_err(call, ERR_NO_ROUTE,
                      "this port answers only GET /livez, /readyz, /leader, /health and /metrics");
}

enum err front_listen_probes(struct front *front, char *message)
{
    struct http_config http = listen_config(front);
    http.address = front->api->config.probes_listen;
    http.body_max = 1;
    http.connections_max = PROBES_MAX;
    /* Any client can occupy these connections, so the timeouts are short: a real probe arrives in
     * one piece and is answered immediately. */
    http.still_ms = PROBE_STILL_MS;
    http.headers_timeout_ms = http.idle_timeout_ms = PROBE_TIMEOUT_MS;
    return listen_with(front, &http, on_probe, &front->probes, message);
}

/* ---- a worker's thread */

static void *run_worker(void *arg)
{
    struct front *front = arg;
    if (event_base_dispatch(front->base) < 0)
        panic(EXIT_STATUS_IO, "the event loop of an HTTP thread failed");
    return NULL;
}

bool front_start(struct front *front)
{
    char name[16];
    if (!front->worker)
        return true;
    snprintf(name, sizeof name, "http-%u", (unsigned)(front - front->api->fronts));
    front->running = thread_start(&front->thread, name, run_worker, front);
    return front->running;
}

static void stop(struct front *front)
{
    front->stopping = true;
    if (front->http != NULL)
        http_server_stop(front->http);
    if (front->probes != NULL)
        http_server_stop(front->probes);
    call_stop_streams(front);
}

static void run_stop(struct task *task)
{
    stop((struct front *)(void *)((char *)task - offsetof(struct front, stop)));
}

static void run_end(struct task *task)
{
    struct front *front = (struct front *)(void *)((char *)task - offsetof(struct front, end));
    stop(front);
    event_base_loopbreak(front->base);
}

void front_stop(struct front *front)
{
    if (front->worker)
        task_outbox_put(&front->from_loop, &front->stop);
    else
        stop(front);
}

void front_join(struct front *front)
{
    if (front->running) {
        task_outbox_put(&front->from_loop, &front->end);
        task_outbox_flush(&front->from_loop); /* after all earlier tasks */
        pthread_join(front->thread, NULL);
        front->running = false;
        task_outbox_flush(&front->to_loop);
    }
    front->worker = false;
    front->stopping = true;
    call_stop_streams(front);
}

/* ---- setup and teardown */

static void on_refresh(int fd, short what, void *front)
{
    (void)fd, (void)what;
    call_front_node(front);
}

static bool init_worker(struct front *front)
{
    const struct timeval interval = { 0, REFRESH_MS * 1000 };
    front->worker = true;
    front->base = event_base_new();
    if (front->base == NULL || event_base_priority_init(front->base, PRIORITIES) != 0)
        return false;
    task_outbox_init(&front->to_loop, front->base, &front->api->inbox);
    task_outbox_init(&front->from_loop, front->api->base, &front->inbox);
    front->refresh = event_new(front->base, -1, EV_PERSIST, on_refresh, front);
    return task_inbox_init(&front->inbox, front->base) && front->refresh != NULL &&
           event_add(front->refresh, &interval) == 0;
}

bool front_init(struct front *front, struct api *api, struct event_base *base)
{
    front->api = api;
    front->base = base;
    front->stop.run = run_stop;
    front->end.run = run_end;
    TAILQ_INIT(&front->calls);
    TAILQ_INIT(&front->streams);
    front->ops = memory_new_array(BATCH_OPS_MAX, sizeof *front->ops);
    call_front_node(front); /* at once: there is no other thread yet */
    return base != NULL || init_worker(front);
}

void front_fini(struct front *front)
{
    struct call *call;
    front->stopping = true;
    while ((call = TAILQ_FIRST(&front->calls)) != NULL)
        call_abandon(call);
    http_server_free(front->http);
    http_server_free(front->probes);
    if (front->base != front->api->base) {
        task_outbox_fini(&front->from_loop);
        task_outbox_fini(&front->to_loop);
        task_inbox_fini(&front->inbox);
        if (front->refresh != NULL)
            event_free(front->refresh);
        if (front->base != NULL)
            event_base_free(front->base);
    }
    free(front->ops);
}
