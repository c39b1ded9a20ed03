/* server.c - creates and stops the HTTP server, and passes each request that evhttp has parsed to
 * the handler.
 *
 * evhttp only parses HTTP/1 requests and frames the responses.  Accepting, reading, limits and
 * timeouts are our own code.  server_state.h shows the path of a request through the files of this
 * folder. */
#include <base/blob.h>
#include <base/budget.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/log.h>
#include <base/panic.h>
#include <http/connection.h>
#include <http/evhttp_internals.h>
#include <http/evict.h>
#include <http/first_byte.h>
#include <http/http.h>
#include <http/http2/h2.h>
#include <http/listen.h>
#include <http/request/chunked_body.h>
#include <http/request/head_check.h>
#include <http/request/request.h>
#include <http/response/reply.h>
#include <http/response/response.h>
#include <http/server_state.h>
#include <http/stranger_queue.h>
#include <http/timeouts.h>
#include <tls/tls.h>

#include <stdlib.h>
#include <string.h>

enum { IO_SIZE = 64 * 1024, IO_SIZE_LARGE = 1024 * 1024 };
static_assert((int)IO_SIZE >= (int)TLS_RECORD_MAX, "tls_read fills the read buffer");

/* Any client can provoke a warning from evhttp, and could use that to flood the log.  So libevent's
 * errors are logged as errors, but all its other messages only at the debug level. */
static void on_libevent_log(int severity, const char *message)
{
    if (severity == EVENT_LOG_ERR)
        log_error("libevent failed", "text=\"%s\"", message);
    else
        log_debug("libevent", "text=\"%s\"", message);
}

void http_capture_libevent_log(void)
{
    event_set_log_callback(on_libevent_log);
}

/* ---- accepting */

static void on_accept_error(struct evconnlistener *listener, void *arg)
{
    struct http_server *server = arg;
    int error = EVUTIL_SOCKET_ERROR();
    (void)listener;
    /* The usual cause of the error is that the process has run out of file descriptors.  Retrying
     * at once would be a busy loop, so pause until the next timer tick, or until a connection
     * ends. */
    log_recurring(LOG_LEVEL_WARN, "accepting paused", "error=\"%s\" open=%llu", strerror(error),
                  (unsigned long long)server->stats.connections_open);
    accept_pause(server);
}

/* evhttp calls this to get the bufferevent for a new socket.  connection_new has already created
 * the bufferevent. */
static struct bufferevent *on_accepted(struct event_base *base, void *arg)
{
    const struct http_server *server = arg;
    (void)base;
    return server->accepted;
}

static void on_at_limit(evutil_socket_t fd, short what, void *server)
{
    (void)fd, (void)what;
    evict_for_connections(server);
}

static void call_after_input(evutil_socket_t, short, void *arg)
{
    struct http_server *server = arg;
    void (*call)(void *) = server->after_input.call;
    server->after_input.call = NULL;
    if (call != NULL)
        call(server->after_input.arg);
}

void http_server_after_input(struct http_server *server, void (*call)(void *arg), void *arg)
{
    ASSERT(server->after_input.call == NULL);
    server->after_input.call = call;
    server->after_input.arg = arg;
    require_memory(event_add(server->after_input.timer, &(struct timeval){ 0 }) == 0);
}

/* ---- dispatch */

/* A raft port on localhost may run without authentication, and a web page can reach it through a
 * visitor's browser.  Browsers add Origin to every request except GET and HEAD, even after DNS
 * rebinding, and nodes never send it.  So a GET on the raft port must have no effect. */
static void refuse_web_page(const struct http_request *request, struct rejection *rejection)
{
    if (http_request_header(request, "Origin") != NULL)
        rejection_set(rejection, 403, "forbidden",
                      "this port is for the nodes of the cluster; web pages use --http-addr");
}

static void on_request(struct evhttp_request *ev, void *arg)
{
    struct http_server *server = arg;
    struct evhttp_connection *evcon = evhttp_request_get_connection(ev);
    struct connection *connection =
        server->by_fd[bufferevent_getfd(evhttp_connection_get_bufferevent(evcon))];
    struct rejection rejection;
    ASSERT(connection->evcon == evcon && connection->request == NULL);
    /* Our input filter parses each request before evhttp does.  If evhttp reports a complete
     * request while the filter has not seen its end, the two parsers disagree, and the connection
     * cannot be trusted. */
    if (connection->phase != PHASE_HANDLING) {
        connection_abort(connection);
        return;
    }
    struct http_request *request =
        request_new(connection, connection->head.method, evhttp_request_get_uri(ev), &rejection);
    request->ev = ev;
    request->headers.name_sizes = connection->head.name_sizes;
    connection->request = request;
    connection->is_unheard_member = false;
    if (server->config.members_only)
        refuse_web_page(request, &rejection);
    if (rejection.status != 0) {
        struct error_response error;
        rejection_build_response(connection, &rejection, &error);
        connection->head.close = true;
        reply_send(request, &error.response, error.body);
        return;
    }
    server->stats.requests++;
    server->handler(server->arg, request);
}

/* ---- setup and teardown */

static void start_listening(struct http_server *server, const struct listeners *listeners)
{
    for (unsigned i = 0; i < listeners->n; i++) {
        server->sockets[i] = evhttp_accept_socket_with_handle(server->evhttp, listeners->fds[i]);
        require_memory(server->sockets[i] != NULL);
        struct evconnlistener *listener = evhttp_bound_socket_get_listener(server->sockets[i]);
        server->evhttp_accept = evhttp_internals_accept(listener, on_accept_error);
        evconnlistener_set_cb(listener, first_byte_on_accept, server);
    }
    server->listeners = *listeners;
}

/* Creates the evhttp server.  Our own input filter enforces the limits on a request's size.
 * evhttp's limits are set a little higher, as a second line of defence. */
static void set_up_evhttp(struct http_server *server)
{
    enum { LIMIT_MARGIN = 1024 };
    server->evhttp = evhttp_new(server->base);
    require_memory(server->evhttp != NULL);
    size_t head_max = server->config.headers_max + REQUEST_LINE_MAX + CHUNK_METADATA_MAX;
    evhttp_set_max_headers_size(server->evhttp, (ev_ssize_t)head_max + LIMIT_MARGIN);
    evhttp_set_max_body_size(server->evhttp, (ev_ssize_t)server->config.body_max + LIMIT_MARGIN);
    /* Let every method through, so that the handler can answer 405 with a JSON body. */
    evhttp_set_allowed_methods(server->evhttp, UINT16_MAX);
    evhttp_set_default_content_type(server->evhttp, NULL);
    evhttp_set_bevcb(server->evhttp, on_accepted, server);
    evhttp_set_gencb(server->evhttp, on_request, server);
}

enum err http_server_new(struct event_base *base, const struct http_config *config,
                         http_handler_fn *handler, http_error_body_fn *error_body, void *arg,
                         struct http_server **out, struct error_text *why)
{
    struct listeners listeners;
    enum err err = config->port_owner == NULL
                       ? address_listen(config->address, &listeners, why)
                       : address_listen_shared(&config->port_owner->listeners, &listeners, why);
    if (err != OK)
        return err;
    http_capture_libevent_log();

    struct http_server *server = memory_new(sizeof *server);
    int priorities = event_base_get_npriorities(base);
    server->base = base;
    server->config = *config;
    server->priority = config->priority < priorities ? config->priority : priorities - 1;
    server->stranger_priority = priorities - 1;
    budget_init(&server->connection_budget, config->connections_max);
    budget_init(&server->default_byte_budget, config->buffered_max);
    server->byte_budget =
        config->byte_budget != NULL ? config->byte_budget : &server->default_byte_budget;
    server->connection_budget.teams = server->byte_budget->teams;
    server->handler = handler;
    server->error_body = error_body;
    server->arg = arg;
    TAILQ_INIT(&server->connections);
    server->at_limit = http_event_new(base, 0, -1, 0, on_at_limit, server);
    server->burst_pause = http_event_new(base, PRIORITY_LOWEST, -1, 0, accept_end_burst, server);
    server->after_input.timer =
        http_event_new(base, PRIORITY_LOWEST, -1, 0, call_after_input, server);
    stranger_queue_init(&server->strangers, base, connection_read_queued);
    timeouts_start(server);
    set_up_evhttp(server);
    server->io_size = config->large_io ? IO_SIZE_LARGE : IO_SIZE;
    server->read_buffer = memory_grow(NULL, server->io_size, 1);
    start_listening(server, &listeners);
    *out = server;
    return OK;
}

uint16_t http_server_port(const struct http_server *server)
{
    return server->listeners.port;
}

void http_server_stop(struct http_server *server)
{
    struct connection *next;
    if (server->stopping)
        return;
    first_byte_close_all(server);
    server->stopping = true;
    for (unsigned i = 0; i < server->listeners.n; i++)
        evhttp_del_accept_socket(server->evhttp, server->sockets[i]);
    server->listeners.n = 0;
    for (struct connection *c = TAILQ_FIRST(&server->connections); c != NULL; c = next) {
        next = TAILQ_NEXT(c, entry);
        if (c->phase == PHASE_IDLE)
            connection_abort(c);
        else if (c->phase == PHASE_H2)
            h2_stop(c);
    }
}

void http_server_free(struct http_server *server)
{
    if (server == NULL)
        return;
    http_server_stop(server);
    struct connection *connection;
    TAILQ_FOREACH (connection, &server->connections, entry)
        if (connection->phase == PHASE_H2)
            h2_flush(connection);
    evhttp_free(server->evhttp);
    ASSERT(TAILQ_EMPTY(&server->connections));
    stranger_queue_fini(&server->strangers);
    call_after_input(-1, 0, server);
    event_free(server->after_input.timer);
    event_free(server->burst_pause);
    event_free(server->at_limit);
    event_free(server->tick);
    free(server->read_buffer);
    free(server->by_fd);
    free(server);
}

struct budget *http_server_connections(struct http_server *server)
{
    return &server->connection_budget;
}

void http_server_stats(const struct http_server *server, struct http_stats *out)
{
    *out = server->stats;
    out->bytes_buffered = server->buffered;
}
