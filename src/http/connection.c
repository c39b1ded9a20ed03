/* connection.c - a connection's lifecycle: passes an accepted socket to evhttp, reads the socket,
 * counts the connection's buffered bytes, and closes the connection.
 *
 * We keep the bufferevent's own reading disabled, and read each socket ourselves when the event
 * `readable` fires.  There are two reasons.  libevent 2.1 reads slowly: it takes only 4 KiB per
 * loop iteration, and needs two system calls for that.  And with TLS, libevent may report the end
 * of the input before it has delivered the last bytes.  evhttp would then drop a request that had
 * arrived in full. */
#include <http/connection.h>

#include <base/blob.h>
#include <base/budget.h>
#include <base/log.h>
#include <base/os/tcp.h>
#include <base/overload.h>
#include <base/panic.h>
#include <base/slice.h>
#include <http/evhttp_internals.h>
#include <http/http.h>
#include <http/stranger_queue.h>
#include <tls/tls.h>

#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/param.h>

enum {
    /* The limit on unsent bytes in the kernel's socket buffer (TCP_NOTSENT_LOWAT).  Without it, a
     * client that stops reading could tie up much kernel memory.  In practice, a stalled client
     * ties up about twice this size. */
    UNSENT_MAX = 32 * 1024,
    HANDSHAKE_LOG_INTERVAL_MS = 10 * 1000,
    /* After accepting this many sockets, the server stops accepting for one iteration of the event
     * loop.  Even with TLS, setting up this many connections takes only a few milliseconds. */
    ACCEPT_BURST_MAX = 64,
    /* The most bytes to read at once from a stranger.  It is enough for a cluster member's first
     * request.  It is also small enough to parse in less than a millisecond, even if the body
     * consists of one-byte chunks. */
    STRANGER_READ_MAX = 4096,
};

/* ---- Pausing and resuming accepts.  During a pause, new clients wait in the listen backlog. */

static void update_listeners(struct http_server *server)
{
    bool accepts = !server->paused && server->accepts_in_burst < ACCEPT_BURST_MAX;
    for (unsigned i = 0; i < server->listeners.n; i++) {
        struct evconnlistener *listener = evhttp_bound_socket_get_listener(server->sockets[i]);
        if (accepts)
            evconnlistener_enable(listener);
        else
            evconnlistener_disable(listener);
    }
}

static void set_paused(struct http_server *server, bool paused)
{
    server->paused = paused;
    update_listeners(server);
}

void accept_count(struct http_server *server)
{
    server->accepts_in_burst++;
    if (server->accepts_in_burst < ACCEPT_BURST_MAX)
        return;
    update_listeners(server);
    require_memory(event_add(server->burst_pause, &(struct timeval){ 0 }) == 0);
}

void accept_end_burst(evutil_socket_t, short, void *arg)
{
    struct http_server *server = arg;
    server->accepts_in_burst = 0;
    update_listeners(server);
}

void accept_pause(struct http_server *server)
{
    event_active(server->at_limit, EV_TIMEOUT, 0);
    if (server->paused)
        return;
    server->stats.connections_refused++;
    server->paused_ms = server->now_ms;
    if (server->config.client_of != NULL)
        overload_record(OVERLOAD_CONNECTIONS);
    set_paused(server, true);
}

void accept_resume(struct http_server *server)
{
    if (server->paused && !server->paused_by_owner &&
        server->stats.connections_open < server->config.connections_max)
        set_paused(server, false);
}

void http_server_pause(struct http_server *server)
{
    server->paused_by_owner = true;
    set_paused(server, true);
}

void http_server_resume(struct http_server *server)
{
    server->paused_by_owner = false;
    accept_resume(server);
}

/* ---- reading the socket, and counting buffered bytes */

void connection_set_phase(struct connection *connection, enum phase phase)
{
    connection->phase = phase;
    connection->since_ms = connection->server->now_ms;
}

static void pass_input(struct connection *connection, size_t size)
{
    struct evbuffer *input = bufferevent_get_input(connection->bev);
    evbuffer_unfreeze(input, 0);
    require_memory(evbuffer_add(input, connection->server->read_buffer, size) == 0);
    bufferevent_trigger(connection->bev, EV_READ, 0);
}

static void pass_end_of_input(struct connection *connection)
{
    event_del(connection->readable);
    bufferevent_trigger_event(connection->bev, BEV_EVENT_READING | BEV_EVENT_EOF, 0);
}

static void read_plain(struct connection *connection)
{
    struct http_server *server = connection->server;
    size_t size_max = server->io_size;
    /* Limit the read to roughly what the current request can still need.  Otherwise it could pull
     * in pipelined requests, which would sit in memory without counting against the memory
     * limit. */
    uint64_t expected =
        server->config.headers_max + connection->body_left + connection->chunks.left;
    if (connection->phase <= PHASE_BODY)
        size_max = MIN(size_max, expected);
    /* A closing connection ignores its input.  With MSG_TRUNC, the kernel drops the bytes without
     * copying them. */
    bool discards = connection->phase == PHASE_CLOSING;
    if (connection->is_stranger && !discards)
        size_max = MIN(size_max, (size_t)STRANGER_READ_MAX);
    ssize_t size = recv(connection->fd, server->read_buffer, size_max, discards ? MSG_TRUNC : 0);
    if (size > 0 && !discards)
        pass_input(connection, (size_t)size);
    else if (size == 0)
        pass_end_of_input(connection);
    else if (size < 0 && errno != EAGAIN && errno != EINTR)
        connection_abort(connection);
}

/* Sets the condition that `connection->readable` waits for: EV_READ or EV_WRITE.  A TLS handshake
 * needs EV_WRITE if its messages do not fit into the socket's buffer. */
static void wait_for_socket(struct connection *connection, short condition)
{
    struct event *event = connection->readable;
    if ((event_get_events(event) & condition) != 0)
        return;
    int priority = event_get_priority(event);
    event_del(event);
    event_assign(event, connection->server->base, connection->fd, condition | EV_PERSIST,
                 event_get_callback(event), connection);
    event_priority_set(event, priority);
    event_add(event, NULL);
}

static void read_tls(struct connection *connection)
{
    struct tls_input input = tls_read(connection->bev, connection->server->read_buffer);
    wait_for_socket(connection, input.status == TLS_INPUT_NEEDS_WRITE ? EV_WRITE : EV_READ);
    if (connection->is_stranger && !connection->server->config.members_only &&
        tls_is_open(connection->bev))
        connection_stop_throttling(connection);
    if (input.status == TLS_INPUT_DATA) {
        pass_input(connection, input.size);
    } else if (input.status == TLS_INPUT_END) {
        pass_end_of_input(connection);
    } else if (input.status == TLS_INPUT_FAILED) {
        connection->tls_error = input.error;
        connection_abort(connection);
    }
}

bool connection_has_hung_up(const struct connection *connection)
{
    struct pollfd poll_fd = { .fd = connection->fd, .events = POLLRDHUP };
    return poll(&poll_fd, 1, 0) == 1;
}

/* Stops reading the socket.  Called when the socket becomes readable while a request is being
 * handled or answered.
 *
 * If the client has hung up, reports the hang-up to the handler, provided that the handler has
 * called http_request_notice_hang_up.  The connection stays open: the client may have shut down
 * only its sending side, and still be waiting for the response. */
static void suspend_reading(struct connection *connection)
{
    const struct http_server *server = connection->server;
    struct http_request *request = connection->request;
    event_del(connection->readable);
    if (connection->phase == PHASE_HANDLING && request != NULL && request->notices_hang_up &&
        server->config.cancel != NULL && connection_has_hung_up(connection))
        server->config.cancel(server->arg, request, HTTP_HUNG_UP);
}

/* Reads the socket once, or suspends reading while a request is being handled or answered.  May
 * free `connection`, so the caller must not use it afterwards. */
static void read_socket(struct connection *connection)
{
    if (connection->phase == PHASE_HANDLING || connection->phase == PHASE_WRITING)
        suspend_reading(connection);
    else if (connection->secure)
        read_tls(connection);
    else
        read_plain(connection);
}

static void on_readable(evutil_socket_t fd, short what, void *arg)
{
    struct connection *connection = arg;
    (void)fd, (void)what;
    if (!connection->is_stranger && !connection->was_costly) {
        read_socket(connection);
        return;
    }
    /* It must wait in a queue for its turn to be read (stranger_queue.h). */
    event_del(connection->readable);
    /* The connection may be queued already, if connection_resume_reading has re-added the event. */
    if (connection->stranger.is_waiting)
        return;
    connection->queued_ms = connection->server->now_ms;
    stranger_queue_add(&connection->server->strangers, &connection->stranger);
}

bool connection_begins_with_tls(int fd)
{
    const unsigned char handshake_record_type = 22;
    unsigned char first = 0;
    (void)!recv(fd, &first, 1, MSG_PEEK | MSG_DONTWAIT);
    return first == handshake_record_type;
}

/* Returns true if the client has hung up while its TLS hello waited.  That handshake can never
 * finish.  Answering it would delay the next hellos until their clients give up too, and their
 * retries would keep the queue that long forever. */
static bool is_hello_abandoned(const struct connection *connection)
{
    return connection->secure && connection->stranger_reads == 0 &&
           connection_has_hung_up(connection) && connection_begins_with_tls(connection->fd);
}

static bool opens_like_member(const struct connection *connection)
{
    const struct http_config *config = &connection->server->config;
    unsigned char first[128];
    if (config->opens_like_member == NULL)
        return false;
    ssize_t size = recv(connection->fd, first, sizeof first, MSG_PEEK | MSG_DONTWAIT);
    return size > 0 && config->opens_like_member(slice_of(first, (size_t)size));
}

void connection_read_queued(void *arg)
{
    struct connection *connection = arg;
    if (connection->stranger_reads == 0)
        connection->is_unheard_member = opens_like_member(connection);
    if (is_hello_abandoned(connection)) {
        connection_abort(connection);
        return;
    }
    if (connection->stranger_reads < STRANGER_GRACE_READS) {
        connection->stranger_reads++;
        connection->stranger_since_ms += connection->server->now_ms - connection->queued_ms;
    }
    connection->was_costly = false;
    event_add(connection->readable, NULL);
    read_socket(connection);
}

void connection_stop_throttling(struct connection *connection)
{
    struct http_server *server = connection->server;
    if (!connection->is_stranger)
        return;
    connection->is_stranger = false;
    stranger_queue_remove(&server->strangers, &connection->stranger);
    /* libevent cannot change the priority of an active event, so remove the event first. */
    event_del(connection->readable);
    event_priority_set(connection->readable, server->priority);
    event_add(connection->readable, NULL);
    bufferevent_priority_set(connection->bev, server->priority);
}

void connection_resume_reading(struct connection *connection)
{
    event_add(connection->readable, NULL);
    /* Only our `readable` event may read the socket, so turn off the bufferevent's own reading.  Do
     * this after event_add.  In the other order, libevent would remove the socket from epoll and
     * add it again, which costs system calls. */
    bufferevent_disable(connection->bev, EV_READ);
}

void connection_let_evhttp_read(struct connection *connection, bool allowed)
{
    const struct evhttp_callbacks *evhttp = &connection->evhttp;
    bufferevent_data_cb read_callback = allowed ? evhttp->on_read : NULL;
    /* Do not install evhttp's write callback, which ends the current request.  With TLS, libevent
     * could run it late, and so end the next request by mistake.  Instead, finish_if_written
     * (reply.c) calls it directly once a response has been sent. */
    bufferevent_data_cb write_callback = NULL;
    bufferevent_setcb(connection->bev, read_callback, write_callback, evhttp->on_event,
                      connection->evcon);
}

void connection_drain(struct connection *connection)
{
    struct evbuffer *input = bufferevent_get_input(connection->bev);
    evbuffer_drain(input, evbuffer_get_length(input));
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

void connection_set_client(struct connection *connection, uint64_t client)
{
    struct http_server *server = connection->server;
    if (client == connection->client)
        return;
    budget_move(&server->connection_budget, connection->client, client, 1);
    budget_move(server->byte_budget, connection->client, client, connection->buffered);
    connection->client = client;
}

/* ---- closing */

/* Advises a client that sent plain HTTP to a TLS port to use https://.  The response is fixed, and
 * the request is not parsed. */
static void reply_to_plain_http(int fd)
{
    static const char response[] =
        "HTTP/1.1 400 Bad Request\r\nContent-Type: application/json\r\nContent-Length: 112\r\n"
        "Connection: close\r\n\r\n"
        "{\"error\":{\"code\":\"tls_required\",\"message\":\"this port speaks https\","
        "\"hint\":\"write https:// instead of http://\"}}\n";
    enum { DISCARDING_READS_MAX = 8 };
    char unread[4096];
    /* Discard the request first.  Closing a socket with unread input resets the connection, and the
     * client might lose the response. */
    for (int i = 0; i < DISCARDING_READS_MAX; i++)
        if (recv(fd, unread, sizeof unread, MSG_DONTWAIT) <= 0)
            break;
    (void)!send(fd, response, sizeof response - 1, MSG_DONTWAIT | MSG_NOSIGNAL);
}

static void log_handshake_failure(struct connection *connection, const char *why)
{
    struct http_server *server = connection->server;
    char *host;
    server->handshakes_failed++;
    if (server->handshake_logged_ms != 0 &&
        server->now_ms - server->handshake_logged_ms < HANDSHAKE_LOG_INTERVAL_MS)
        return;
    evhttp_connection_get_peer(connection->evcon, &host, &(ev_uint16_t){ 0 });
    log_recurring(LOG_LEVEL_WARN, "refused a connection without valid TLS",
                  "from=%s why=\"%s\" since_last=%u", host, why, server->handshakes_failed);
    server->handshake_logged_ms = server->now_ms;
    server->handshakes_failed = 0;
}

static void close_tls(struct connection *connection)
{
    char why[128];
    if (tls_is_open(connection->bev)) {
        tls_close_notify(connection->bev);
        return;
    }
    bool is_plain_text = tls_explain_error(connection->bev, connection->tls_error, why, sizeof why);
    if (is_plain_text)
        reply_to_plain_http(connection->fd);
    if (why[0] != '\0')
        log_handshake_failure(connection, why);
}

/* evhttp calls this just before it frees its connection.  Every way of closing a connection ends
 * here. */
static void on_evhttp_close(struct evhttp_connection *evcon, void *arg)
{
    struct connection *connection = arg;
    struct http_server *server = connection->server;
    struct http_request *request = connection->request;
    if (connection->secure)
        close_tls(connection);
    if (connection->is_unheard_member) {
        char *host;
        evhttp_connection_get_peer(evcon, &host, &(ev_uint16_t){ 0 });
        server->config.on_unheard_member(server->arg, host);
    }
    tcp_prepare_close(connection->fd);
    evbuffer_remove_cb_entry(bufferevent_get_input(connection->bev), connection->input_callback);
    connection_set_buffered(connection, 0);
    if (request != NULL) {
        request->connection = NULL;
        if (request->answered) {
            request->ev = NULL;
        } else {
            /* The handler may still read the unanswered request, so keep evhttp from freeing
             * it. */
            evhttp_request_own(request->ev);
        }
    }
    stranger_queue_remove(&server->strangers, &connection->stranger);
    event_free(connection->readable);
    server->by_fd[connection->fd] = NULL;
    TAILQ_REMOVE(&server->connections, connection, entry);
    budget_add(&server->connection_budget, connection->client, -1);
    server->stats.connections_open--;
    accept_resume(server);
    if (connection->on_close != NULL)
        connection->on_close(connection->on_close_arg);
    free(connection);
}

void connection_abort(struct connection *connection)
{
    bufferevent_disable(connection->bev, EV_READ | EV_WRITE);
    evhttp_connection_free(connection->evcon);
}

size_t connection_unsent(const struct connection *connection)
{
    return evbuffer_get_length(bufferevent_get_output(connection->bev));
}

static void on_event(struct bufferevent *bev, short what, void *arg)
{
    struct connection *connection = arg;
    if (connection->phase == PHASE_CLOSING && (what & BEV_EVENT_EOF) != 0 &&
        connection_unsent(connection) > 0) {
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

static void on_closing_written(struct bufferevent *bev, void *arg)
{
    struct connection *connection = arg;
    if (connection->input_closed) {
        connection_abort(connection);
        return;
    }
    /* Wait until all output is sent.  With TLS, libevent runs this write callback some time after
     * the buffer has drained, and more output may have been queued since. */
    if (connection_unsent(connection) > 0)
        return;
    /* Shut down only our sending side, and let the client close first.  If the client is still
     * sending, a full close would reset the connection, and the client might lose the response. */
    if (!connection->output_closed) {
        tls_close_notify(bev);
        (void)shutdown(connection->fd, SHUT_WR);
    }
    connection->output_closed = true;
}

void connection_close_gracefully(struct connection *connection)
{
    connection_drain(connection);
    /* If the request has a Content-Length, its incomplete body was in the input buffer, which
     * connection_drain has just emptied.  So stop counting the body against the server's memory
     * limit.  A chunked body still uses memory, because evhttp has moved it into the request. */
    if (connection->phase == PHASE_BODY && !connection->head.chunked)
        connection_set_buffered(connection, 0);
    connection_set_phase(connection, PHASE_CLOSING);
    connection_take_over(connection, NULL, on_closing_written);
    connection_resume_reading(connection);
    bufferevent_enable(connection->bev, EV_WRITE);
    on_closing_written(connection->bev, connection);
}

/* ---- opening */

static void add_to_server(struct http_server *server, struct connection *connection)
{
    char *address;
    if ((size_t)connection->fd >= server->by_fd_size) {
        server->by_fd_size = (size_t)connection->fd * 2 + 64;
        server->by_fd = memory_grow(server->by_fd, server->by_fd_size, sizeof *server->by_fd);
    }
    server->by_fd[connection->fd] = connection;
    TAILQ_INSERT_TAIL(&server->connections, connection, entry);
    evhttp_connection_get_peer(connection->evcon, &address, &(ev_uint16_t){ 0 });
    if (server->config.client_of != NULL)
        connection->client = server->config.client_of(server->arg, address);
    connection->address_client = connection->client;
    budget_add(&server->connection_budget, connection->client, 1);
    server->stats.connections_total++;
    server->stats.connections_open++;
    if (server->stats.connections_open >= server->config.connections_max)
        accept_pause(server);
}

struct connection *connection_new(struct http_server *server, int fd, struct sockaddr *address,
                                  int address_size, bool secure)
{
    struct connection *connection = memory_new(sizeof *connection);
    struct bufferevent *bev = secure
                                  ? tls_accept(server->config.tls, server->base)
                                  : bufferevent_socket_new(server->base, -1, BEV_OPT_CLOSE_ON_FREE);
    require_memory(bev != NULL);
    bufferevent_set_max_single_read(bev, server->io_size);
    bufferevent_set_max_single_write(bev, server->io_size);
    connection->server = server;
    connection->fd = fd;
    connection->secure = secure;
    connection->tls_generation = secure ? tls_generation(server->config.tls) : 0;
    connection->since_ms = server->now_ms;
    connection->stranger_since_ms = server->now_ms;
    connection->is_stranger = secure || server->config.members_only;
    stranger_init(&connection->stranger, address, connection);
    int priority = connection->is_stranger ? server->stranger_priority : server->priority;
    connection->readable =
        http_event_new(server->base, priority, fd, EV_READ | EV_PERSIST, on_readable, connection);
    connection->bev = bev;
    server->accepted = bev;
    server->evhttp_accept.call(NULL, fd, address, address_size, server->evhttp_accept.arg);
    connection->evcon = evhttp_internals_connection(bev, &connection->evhttp);
    evhttp_connection_set_closecb(connection->evcon, on_evhttp_close, connection);
    connection_let_evhttp_read(connection, false);
    connection_resume_reading(connection);
    /* evhttp resets the bufferevent's priority when it sets the socket, so set the priority
     * afterwards. */
    bufferevent_priority_set(bev, priority);
    if (!server->config.large_io)
        (void)setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &(int){ UNSENT_MAX }, sizeof(int));
    add_to_server(server, connection);
    return connection;
}
