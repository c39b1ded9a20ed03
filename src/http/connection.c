/* connection.c - a connection's lifecycle: adopts the sockets that evhttp accepts, accounts for
 * their buffered bytes, and closes them, immediately or after the last response has been read. */
#include "connection.h"

#include "accept.h"
#include "connection_tls.h"

#include <holdfast/panic.h>

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/socket.h>

enum {
    INPUT_SLACK = 4 * 1024, /* above headers_max: what a client may send ahead */
    IO_SIZE = 64 * 1024,    /* one read or write of a client's connection */
    IO_SIZE_LARGE = 1024 * 1024,
    LIBEVENT_READ_MAX = 4096,
    UNSENT_MAX = 32 * 1024, /* in the kernel; a client that does not read gets about twice that */
};

/* ---- phases and bytes */

void connection_set_phase(struct connection *connection, enum phase phase)
{
    connection->phase = phase;
    connection->since_ms = connection->server->now_ms;
}

/* With a watermark, libevent re-arms the socket's event for each line that evhttp takes.  So it is
 * set only while it is reached.  TLS needs it always, for the size of its reads. */
void connection_update_watermark(struct connection *connection)
{
    size_t length = evbuffer_get_length(bufferevent_get_input(connection->bev));
    size_t high = connection->secure || length >= connection->input_max ? connection->input_max : 0;
    if (high == connection->watermark)
        return;
    connection->watermark = high;
    bufferevent_setwatermark(connection->bev, EV_READ, 0, high);
}

void connection_limit_input(struct connection *connection, uint64_t body_size)
{
    size_t headers_max = connection->server->config.headers_max;
    connection->input_max = headers_max + INPUT_SLACK + (size_t)body_size;
    connection_update_watermark(connection);
}

/* libevent 2.1 reads 4 KiB for each poll, whatever bufferevent_set_max_single_read allows.  An
 * error will be seen by its next read. */
size_t connection_read_more(struct connection *connection, size_t added)
{
    struct evbuffer *input = bufferevent_get_input(connection->bev);
    struct evbuffer_iovec space;
    size_t high = connection->input_max, held = evbuffer_get_length(input);
    int waiting;
    if (added != LIBEVENT_READ_MAX || connection->secure)
        return 0;
    if (held >= high || ioctl(connection->fd, FIONREAD, &waiting) != 0 || waiting <= 0)
        return 0;
    size_t most = (size_t)bufferevent_get_max_single_read(connection->bev);
    size_t size = MIN(MIN((size_t)waiting, most), high - held);
    if (evbuffer_reserve_space(input, (ev_ssize_t)size, &space, 1) != 1)
        return 0;
    ssize_t received = recv(connection->fd, space.iov_base, size, MSG_DONTWAIT);
    space.iov_len = received > 0 ? (size_t)received : 0;
    connection->editing = true;
    require_memory(evbuffer_commit_space(input, &space, 1) == 0);
    connection->editing = false;
    return space.iov_len;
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
    server->stats.bytes_buffered = server->buffered;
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
    connection->secure = connection->opening = server->config.tls != NULL;
    if (connection->secure)
        connection->bev = tls_accept(server->config.tls, server->base);
    else
        connection->bev = bufferevent_socket_new(server->base, -1, 0);
    require_memory(connection->bev != NULL);
    if (connection->secure)
        connection->tls_version = tls_version(server->config.tls);
    size_t io = server->config.large_io ? IO_SIZE_LARGE : IO_SIZE;
    bufferevent_set_max_single_read(connection->bev, io);
    bufferevent_set_max_single_write(connection->bev, io);
    connection->server = server;
    connection->fd = -1;
    connection->since_ms = server->now_ms;
    connection_limit_input(connection, 0);
    TAILQ_INSERT_TAIL(&server->connections, connection, entry);
    defer(connection);
    budget_add(&server->connection_budget, connection->client, 1);
    server->stats.connections_open++;
    server->stats.connections_total++;
    if (server->stats.connections_open >= server->config.connections_max)
        accept_pause(server);
    return connection;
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
    evbuffer_remove_cb_entry(bufferevent_get_input(connection->bev), connection->input_watch);
    connection_release(connection);
    if (connection->request != NULL)
        connection->request->connection = NULL;
    if (connection->fd >= 0)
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
    void *evcon;
    int on = 1, unsent = UNSENT_MAX;
    bufferevent_getcb(connection->bev, NULL, NULL, &connection->evhttp_event, &evcon);
    connection->evcon = evcon;
    ASSERT(evhttp_connection_get_bufferevent(connection->evcon) == connection->bev);
    evhttp_connection_set_closecb(connection->evcon, on_gone, connection);
    connection->fd = bufferevent_getfd(connection->bev);
    ASSERT(connection->fd >= 0);
    identify_by_address(connection);
    set_priority(connection);
    (void)setsockopt(connection->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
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
    connection->evhttp_event(connection->bev, BEV_EVENT_EOF | BEV_EVENT_READING, connection->evcon);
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

/* libevent reads 4 KiB at a time, so refused bodies would take as long as accepted ones.  The
 * kernel discards them without a copy. */
static void on_closing_read(struct bufferevent *bev, void *arg)
{
    char untouched[IO_SIZE_LARGE / 4];
    struct connection *connection = arg;
    (void)bev;
    connection_drain(connection);
    if (!connection->secure)
        (void)!recv(connection->fd, untouched, sizeof untouched, MSG_TRUNC | MSG_DONTWAIT);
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

static void on_closing_event(struct bufferevent *bev, short what, void *arg)
{
    struct connection *connection = arg;
    bool unsent = evbuffer_get_length(bufferevent_get_output(bev)) > 0;
    if ((what & BEV_EVENT_EOF) != 0 && unsent) {
        connection->input_closed = true;
        bufferevent_disable(bev, EV_READ);
        return;
    }
    connection_abort(connection);
}

/* Takes the connection away from evhttp. */
static void take_over(struct connection *connection)
{
    struct evbuffer *output = bufferevent_get_output(connection->bev);
    bufferevent_setcb(connection->bev, on_closing_read, on_closing_written, on_closing_event,
                      connection);
    bufferevent_enable(connection->bev, EV_READ | EV_WRITE);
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
            take_over(connection);
    }
}
