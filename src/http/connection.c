/* connection.c - a connection's lifecycle: adopts the sockets that evhttp accepts, reads them,
 * counts their buffered bytes, and closes them, immediately or after the last response.
 *
 * libevent's reading would cost three more system calls for each request: an ioctl before the
 * read, and two changes to the epoll set, because evhttp disables reading until the response.  So
 * the event `readable` reads instead, and is removed only if input arrives too early.  With TLS
 * libevent must read; the event then only keeps the socket in the epoll set during a request. */
#include "connection.h"

#include "accept.h"
#include "connection_tls.h"
#include "evhttp_internals.h"

#include <holdfast/panic.h>
#include <holdfast/tcp.h>

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/socket.h>

enum {
    INPUT_SLACK = 4 * 1024, /* above headers_max: what a client may send ahead */
    UNSENT_MAX = 32 * 1024, /* in the kernel; a client that does not read gets about twice that */
};

/* ---- phases and bytes */

void connection_set_phase(struct connection *connection, enum phase phase)
{
    connection->phase = phase;
    connection->since_ms = connection->server->now_ms;
    if (phase == PHASE_HANDLING && connection->secure)
        event_add(connection->readable, NULL);
}

void connection_limit_input(struct connection *connection, size_t size)
{
    if (connection->secure && size != connection->input_max)
        bufferevent_setwatermark(connection->bev, EV_READ, 0, size);
    connection->input_max = size;
}

void connection_expect_body(struct connection *connection, size_t size)
{
    connection_limit_input(connection, connection->server->config.headers_max + INPUT_SLACK + size);
}

static void on_readable(evutil_socket_t fd, short what, void *arg)
{
    struct connection *connection = arg;
    struct http_server *server = connection->server;
    struct evbuffer *input = bufferevent_get_input(connection->bev);
    size_t held = evbuffer_get_length(input);
    (void)what;
    if (connection->secure || connection->phase == PHASE_HANDLING ||
        connection->phase == PHASE_WRITING || held >= connection->input_max) {
        event_del(connection->readable);
        return;
    }
    bool discards = connection->phase == PHASE_CLOSING; /* in the kernel, without a copy */
    size_t most = discards ? server->io_size : MIN(server->io_size, connection->input_max - held);
    ssize_t size = recv(fd, server->read_buffer, most, discards ? MSG_TRUNC : 0);
    if (size > 0 && !discards) {
        evbuffer_unfreeze(input, 0);
        require_memory(evbuffer_add(input, server->read_buffer, (size_t)size) == 0);
        bufferevent_trigger(connection->bev, EV_READ, 0);
    } else if (size == 0) {
        event_del(connection->readable);
        bufferevent_trigger_event(connection->bev, BEV_EVENT_READING | BEV_EVENT_EOF, 0);
    } else if (size < 0 && errno != EAGAIN && errno != EINTR) {
        connection_abort(connection);
    }
}

/* One event is added before the other is removed, so the epoll set does not change. */
void connection_resume_reading(struct connection *connection)
{
    if (connection->secure) {
        bufferevent_enable(connection->bev, EV_READ);
        event_del(connection->readable);
        tls_resume_reading(connection->bev);
    } else {
        event_add(connection->readable, NULL);
        bufferevent_disable(connection->bev, EV_READ);
    }
}

void connection_drain(struct connection *connection)
{
    struct evbuffer *input = bufferevent_get_input(connection->bev);
    connection->editing = true;
    evbuffer_drain(input, evbuffer_get_length(input));
    connection->editing = false;
}

void connection_set_buffered(struct connection *connection, size_t bytes)
{
    struct http_server *server = connection->server;
    size_t before = connection->buffered;
    if (bytes == before)
        return;
    budget_add(server->byte_budget, connection->client, (int64_t)(bytes - before));
    connection->buffered = bytes;
    server->buffered += bytes - before;
    if (server->buffered > server->buffered_peak)
        server->buffered_peak = server->buffered;
}

void connection_reserve(struct connection *connection, size_t bytes)
{
    connection_set_buffered(connection, connection->buffered + bytes);
}

void connection_release(struct connection *connection)
{
    connection_set_buffered(connection, 0);
}

void connection_set_client(struct connection *connection, uint64_t client)
{
    struct http_server *server = connection->server;
    if (client == connection->client)
        return;
    budget_move(&server->connection_budget, connection->client, client, 1);
    budget_move(server->byte_budget, connection->client, client, connection->buffered);
    connection->client = client;
}

/* ---- setup */

static void defer(struct connection *connection)
{
    if (connection->is_deferred)
        return;
    connection->is_deferred = true;
    TAILQ_INSERT_TAIL(&connection->server->deferred, connection, deferred);
    event_active(connection->server->defer, EV_TIMEOUT, 0);
}

struct connection *connection_new(struct http_server *server)
{
    struct connection *connection = memory_new(sizeof *connection);
    connection->secure = connection->opening = server->accepts_secure;
    if (connection->secure)
        connection->bev = tls_accept(server->config.tls, server->base);
    else /* since libevent 2.2, evhttp leaves closing the socket to the bufferevent */
        connection->bev = bufferevent_socket_new(server->base, -1, BEV_OPT_CLOSE_ON_FREE);
    require_memory(connection->bev != NULL);
    if (connection->secure)
        connection->tls_version = tls_version(server->config.tls);
    bufferevent_set_max_single_read(connection->bev, server->io_size);
    bufferevent_set_max_single_write(connection->bev, server->io_size);
    connection->server = server;
    connection->since_ms = server->now_ms;
    connection_expect_body(connection, 0);
    TAILQ_INSERT_TAIL(&server->connections, connection, entry);
    defer(connection);
    budget_add(&server->connection_budget, connection->client, 1);
    server->stats.connections_open++;
    server->stats.connections_total++;
    if (server->stats.connections_open >= server->config.connections_max)
        accept_pause(server);
    return connection;
}

/* The handler may read the body until it replies, so evhttp must not free that. */
static void detach_request(struct http_request *request)
{
    request->connection = NULL;
    if (request->answered)
        request->ev = NULL;
    else
        evhttp_request_own(request->ev);
}

/* evhttp is about to free the connection. */
static void on_gone(struct evhttp_connection *evcon, void *arg)
{
    struct connection *connection = arg;
    struct http_server *server = connection->server;
    void (*on_close)(void *) = connection->on_close;
    void *on_close_arg = connection->on_close_arg;
    (void)evcon;
    if (connection->secure)
        connection_tls_close(connection);
    tcp_prepare_close(connection->fd);
    evbuffer_remove_cb_entry(bufferevent_get_input(connection->bev), connection->input_watch);
    connection_release(connection);
    if (connection->request != NULL)
        detach_request(connection->request);
    event_free(connection->readable);
    server->by_fd[connection->fd] = NULL;
    if (connection->is_deferred)
        TAILQ_REMOVE(&server->deferred, connection, deferred);
    TAILQ_REMOVE(&server->connections, connection, entry);
    budget_add(&server->connection_budget, connection->client, -1);
    server->stats.connections_open--;
    accept_resume(server);
    header_list_clear(&connection->headers);
    free(connection->partial);
    free(connection);
    if (on_close != NULL)
        on_close(on_close_arg);
}

/* Not in connection_new: evhttp then sets the descriptor, which resets the priority.  So does the
 * end of a TLS handshake. */
static void set_priority(struct connection *connection)
{
    int priority = connection->server->priority;
    if (bufferevent_priority_set(connection->bev, priority) == 0)
        return;
    /* An active event keeps its priority: make it active again. */
    bufferevent_disable(connection->bev, EV_READ);
    bufferevent_priority_set(connection->bev, priority);
    bufferevent_enable(connection->bev, EV_READ);
}

void connection_opened(struct connection *connection)
{
    connection->opening = false;
    set_priority(connection);
}

static void identify_by_address(struct connection *connection)
{
    struct http_server *server = connection->server;
    char *address = NULL;
    ev_uint16_t port;
    evhttp_connection_get_peer(connection->evcon, &address, &port);
    if (server->config.client_of != NULL && address != NULL)
        connection->address_client = server->config.client_of(server->arg, address);
    connection_set_client(connection, connection->address_client);
}

static void adopt(struct connection *connection)
{
    struct http_server *server = connection->server;
    int unsent = UNSENT_MAX;
    connection->evcon = evhttp_internals_connection(connection->bev);
    evhttp_connection_set_closecb(connection->evcon, on_gone, connection);
    connection->fd = bufferevent_getfd(connection->bev);
    ASSERT(connection->fd >= 0);
    identify_by_address(connection);
    set_priority(connection);
    connection->readable = http_event_new(server->base, server->priority, connection->fd,
                                          EV_READ | EV_PERSIST, on_readable, connection);
    connection_resume_reading(connection);
    if (!server->config.large_io)
        (void)setsockopt(connection->fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &unsent, sizeof unsent);
    if ((size_t)connection->fd >= server->by_fd_size) {
        size_t size = (size_t)connection->fd * 2 + 64;
        server->by_fd = memory_grow(server->by_fd, size, sizeof *server->by_fd);
        for (size_t i = server->by_fd_size; i < size; i++)
            server->by_fd[i] = NULL;
        server->by_fd_size = size;
    }
    server->by_fd[connection->fd] = connection;
}

/* ---- shutdown */

void connection_abort(struct connection *connection)
{
    bufferevent_disable(connection->bev, EV_READ | EV_WRITE);
    evhttp_connection_free(connection->evcon);
}

static void on_event(struct bufferevent *bev, short what, void *arg)
{
    struct connection *connection = arg;
    if (connection->phase == PHASE_CLOSING && (what & BEV_EVENT_EOF) != 0 &&
        evbuffer_get_length(bufferevent_get_output(bev)) > 0) {
        connection->input_closed = true;
        bufferevent_disable(bev, EV_READ);
    } else {
        connection_abort(connection);
    }
}

void connection_take_over(struct connection *connection, bufferevent_data_cb on_read,
                          bufferevent_data_cb on_written)
{
    bufferevent_setcb(connection->bev, on_read, on_written, on_event, connection);
}

void connection_close_gracefully(struct connection *connection)
{
    connection_drain(connection);
    /* evhttp leaves a body with a length in the input until it is complete. */
    if (connection->phase == PHASE_BODY && !connection->head.chunked)
        connection_release(connection);
    connection_set_phase(connection, PHASE_CLOSING);
    defer(connection);
}

static void on_closing_written(struct bufferevent *bev, void *arg)
{
    struct connection *connection = arg;
    if (connection->input_closed) {
        connection_abort(connection);
        return;
    }
    /* With TLS the write callbacks are deferred, so there may be more output. */
    if (evbuffer_get_length(bufferevent_get_output(bev)) > 0)
        return;
    /* If the client still sends, closing now could reset the connection before it reads the
     * response. */
    if (!connection->shut) {
        tls_close_notify(bev);
        (void)shutdown(connection->fd, SHUT_WR);
    }
    connection->shut = true;
}

static void start_closing(struct connection *connection)
{
    struct evbuffer *output = bufferevent_get_output(connection->bev);
    connection_take_over(connection, NULL, on_closing_written);
    connection_resume_reading(connection);
    bufferevent_enable(connection->bev, EV_WRITE);
    if (evbuffer_get_length(output) == 0)
        on_closing_written(connection->bev, connection);
}

void connection_handle_deferred(struct http_server *server)
{
    struct connection *connection;
    while ((connection = TAILQ_FIRST(&server->deferred)) != NULL) {
        TAILQ_REMOVE(&server->deferred, connection, deferred);
        connection->is_deferred = false;
        if (connection->evcon == NULL)
            adopt(connection);
        if (connection->phase == PHASE_CLOSING)
            start_closing(connection);
    }
}
