/* timeouts.c - checks the timeouts of all connections from one periodic timer, the "tick".
 *
 * libevent's HTTP server (evhttp) has only inactivity timeouts, which a client can avoid by sending
 * a byte now and then.  This server gives each phase of a request a deadline instead.
 *
 * The timer ticks at least eight times within the shortest timeout, which is precise enough.  So a
 * request needs no timer of its own.  The code that serves a request uses the time saved at the
 * last tick, instead of reading the clock. */
#include <http/timeouts.h>

#include <base/os/clock.h>
#include <base/os/tcp.h>
#include <http/connection.h>
#include <http/evict.h>
#include <http/http.h>
#include <http/http2/h2.h>
#include <http/request/head_check.h>
#include <http/response/response.h>
#include <tls/tls.h>

#include <netinet/tcp.h>
#include <sys/param.h>

enum {
    INTERVAL_MIN_MS = 5,
    INTERVAL_MAX_MS = 500,
    TICKS_PER_TIMEOUT = 8,
    /* A closing connection waits this long for the client to read the last response and close. */
    LINGER_MS = 2000,
    /* Checking that a client is still there costs a system call, so each connection is checked only
     * once in this many ticks. */
    TICKS_PER_LIVENESS_CHECK = 8,
    /* A client's certificate is checked for expiry once in this many ticks. */
    TICKS_PER_EXPIRY_CHECK = 4,
};

static uint32_t interval_ms(const struct http_config *config)
{
    uint32_t shortest = MIN(MIN(config->headers_timeout_ms, config->body_timeout_ms),
                            MIN(config->idle_timeout_ms, config->write_timeout_ms));
    return MAX(MIN(shortest / TICKS_PER_TIMEOUT, INTERVAL_MAX_MS), INTERVAL_MIN_MS);
}

static void update_time(struct http_server *server)
{
    server->now_ms = clock_monotonic_ms();
    evutil_date_rfc1123(server->date, sizeof server->date, NULL);
}

static void refuse_timed_out(struct connection *connection, const char *what, uint32_t limit_ms)
{
    struct rejection rejection;
    rejection_set(&rejection, 408, "request_timeout", "%s did not arrive within %u ms", what,
                  limit_ms);
    connection->server->stats.timeouts++;
    refuse(connection, &rejection);
}

static void abort_timed_out(struct connection *connection)
{
    connection->server->stats.timeouts++;
    connection_abort(connection);
}

/* Returns true once every `period` timer ticks.  Adding the socket's number staggers the
 * connections, so that they are not all checked at the same tick. */
static bool is_check_due(const struct connection *connection, unsigned period)
{
    return (connection->server->ticks + (unsigned)connection->fd) % period == 0;
}

/* Returns true if the client's machine has stopped answering at the TCP level.  That is assumed
 * after several unanswered probes or retransmissions, together with a long silence.  A live client
 * that is merely not reading still answers each window probe.
 *
 * We cannot leave this to TCP keepalive.  The kernel sends no keepalives while it has data to
 * deliver, and instead retries for many minutes.  Nor can we use TCP_USER_TIMEOUT, which would also
 * disconnect a live client that is not reading. */
static bool has_vanished(const struct connection *connection)
{
    struct tcp_info info = { 0 };
    (void)getsockopt(connection->fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){ sizeof info });
    unsigned unanswered = (unsigned)info.tcpi_retransmits + info.tcpi_probes;
    uint32_t silent_ms = MIN(info.tcpi_last_ack_recv, info.tcpi_last_data_recv);
    return unanswered > 1 && silent_ms >= TCP_SILENCE_MS;
}

/* Enforces the write timeout.  A client may read its response slowly, but is disconnected if it
 * reads nothing for `write_timeout_ms`.  Streams with `may_pause` are exempt. */
static void check_output(struct connection *connection)
{
    struct http_server *server = connection->server;
    size_t left = connection_unsent(connection);
    bool awaits_handler_output = connection->on_close != NULL && left == 0;
    /* With TLS, the output buffer shrinks only when a large piece has been written completely.  So
     * measure progress by the bytes written to the socket instead. */
    uint64_t progress = connection->secure ? tls_written(connection->bev) : left;
    if (awaits_handler_output && is_check_due(connection, TICKS_PER_LIVENESS_CHECK) &&
        connection_has_hung_up(connection)) {
        connection_abort(connection);
    } else if (progress != connection->write_progress || awaits_handler_output) {
        connection->write_progress = progress;
        connection->since_ms = server->now_ms;
    } else if (!connection->may_pause &&
               server->now_ms - connection->since_ms > server->config.write_timeout_ms) {
        abort_timed_out(connection);
    }
}

static void check_pending_request(struct connection *connection, uint64_t elapsed_ms)
{
    struct http_server *server = connection->server;
    /* Two parsers read each request: first input_filter.c, then evhttp.  Here the first has found
     * the request complete, but evhttp has not delivered it yet.  If the two ever disagree about
     * where a request ends, evhttp could wait for ever, so apply a timeout. */
    if (connection->request == NULL) {
        if (elapsed_ms > server->config.headers_timeout_ms)
            abort_timed_out(connection);
        return;
    }
    /* The handler has the request, and enforces its own deadline.  Check only for a hang-up. */
    bool is_due =
        elapsed_ms >= server->config.evict_after_ms || connection->request->notices_hang_up;
    if (is_due && server->config.cancel != NULL && connection_has_hung_up(connection) &&
        server->config.cancel(server->arg, connection->request, HTTP_HUNG_UP))
        connection_abort(connection);
}

/* Returns true if, in this phase, the server's own activity also updates `since_ms`, the time of a
 * connection's last progress.  A recent `since_ms` is then no proof that the client is alive. */
static bool is_timer_reset_by_server(enum phase phase)
{
    return phase == PHASE_WRITING || phase == PHASE_H2 || phase == PHASE_TUNNEL;
}

static void check_deadline(struct connection *connection, uint64_t at_ms)
{
    const struct http_config *config = &connection->server->config;
    uint64_t elapsed_ms = at_ms > connection->since_ms ? at_ms - connection->since_ms : 0;
    /* has_vanished costs a system call, so call it only if the client may have been silent. */
    bool may_be_silent = is_timer_reset_by_server(connection->phase) || elapsed_ms >= TCP_PROBE_MS;
    /* If the client has vanished, shut the socket down.  It then looks as if the client had closed
     * the connection, which the code for each phase already handles. */
    if (may_be_silent && is_check_due(connection, TICKS_PER_LIVENESS_CHECK) &&
        has_vanished(connection))
        (void)shutdown(connection->fd, SHUT_RDWR);
    switch (connection->phase) {
    case PHASE_IDLE:
    case PHASE_TUNNEL:
        if (elapsed_ms > config->idle_timeout_ms ||
            (elapsed_ms > config->headers_timeout_ms && !tls_is_open(connection->bev)))
            abort_timed_out(connection);
        break;
    case PHASE_HEAD:
        if (elapsed_ms > config->headers_timeout_ms)
            refuse_timed_out(connection, "the headers", config->headers_timeout_ms);
        break;
    case PHASE_BODY:
        if (elapsed_ms > config->body_timeout_ms)
            refuse_timed_out(connection, "the body", config->body_timeout_ms);
        break;
    case PHASE_HANDLING:
        check_pending_request(connection, elapsed_ms);
        break;
    case PHASE_WRITING:
        check_output(connection);
        break;
    case PHASE_H2:
        h2_tick(connection);
        break;
    case PHASE_CLOSING:
        if (elapsed_ms > LINGER_MS)
            connection_abort(connection);
        break;
    }
}

/* Returns false if a TLS connection must be closed.  Either the client's certificate has expired
 * (cluster members are exempt), or the server has reloaded its TLS files, such as the CA
 * certificates, and would now reject the client. */
static bool is_still_accepted(struct connection *connection)
{
    struct tls *tls = connection->server->config.tls;
    unsigned generation = tls_generation(tls);
    /* Cluster members keep their connections when their certificate expires.  Otherwise the whole
     * cluster would stop at that moment. */
    if (!connection->is_member && is_check_due(connection, TICKS_PER_EXPIRY_CHECK) &&
        tls_has_expired(connection->bev))
        return false;
    if (connection->tls_generation == generation)
        return true;
    connection->tls_generation = generation;
    return tls_is_accepted(tls, connection->bev);
}

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
    struct http_server *server = arg;
    struct connection *next;
    uint64_t previous_ms = server->now_ms;
    (void)fd, (void)what;
    update_time(server);
    server->ticks++;
    /* A late tick means that the event loop was stalled, and that input which arrived meanwhile is
     * still unread.  Clients must not time out for our stall, so a late tick checks the deadlines
     * against the time of the previous tick. */
    bool is_late = server->now_ms - previous_ms > 2 * (uint64_t)interval_ms(&server->config);
    for (struct connection *c = TAILQ_FIRST(&server->connections); c != NULL; c = next) {
        next = TAILQ_NEXT(c, entry);
        if (c->secure && !is_still_accepted(c))
            connection_abort(c);
        else
            check_deadline(c, is_late ? previous_ms : server->now_ms);
    }
    evict_to_memory_limit(server);
    evict_trim(server);
    evict_for_connections(server);
    accept_resume(server);
}

void timeouts_start(struct http_server *server)
{
    uint32_t ms = interval_ms(&server->config);
    update_time(server);
    server->tick = http_event_new(server->base, 0, -1, EV_PERSIST, on_tick, server);
    event_add(server->tick, &(struct timeval){ ms / 1000, ms % 1000 * 1000 });
}
