/* evict.c - enforces the limits on connections and buffered bytes by closing idle connections.
 *
 * The memory for small bodies and responses is limited by the number of connections.  Larger ones
 * are counted, with one limit for all connections.  At either limit the connections that were idle
 * longest are closed.  If none is idle, the new body or response is refused.  Trusted connections
 * are closed last and never refused.  If connections are needed and none can be closed, the handler
 * is asked to answer the oldest pending requests. */
#include "evict.h"

#include "connection.h"

#include <malloc.h>

enum {
    EVICT_FRACTION = 16, /* at most 1 in this many connections is closed at a time */
    QUIET_MS = 10 * 1000,
    QUIET_REQUESTS = 10 * 1000,
    BORROW_BYTES = HTTP_BUFFERED_MAX / HTTP_THREADS_MAX / 2,
    TRIM_BYTES = 8 * 1024 * 1024, /* give memory back only after a burst above this */
};

static uint64_t idle_ms(const struct connection *connection)
{
    return connection->server->now_ms - connection->since_ms;
}

/* The kind of connection that would help if closed. */
struct wanted {
    bool bytes; /* one that holds large bodies or responses */
    bool trusted;
    const struct connection *except;
};

/* How long it has been idle; 0: it must not be closed. */
static uint64_t evictable_idle_ms(const struct connection *c, const struct wanted *wanted)
{
    if (c == wanted->except || c->is_deferred || c->in_use || c->phase == PHASE_HANDLING ||
        c->trusted != wanted->trusted || (wanted->bytes && c->buffered == 0) ||
        idle_ms(c) < c->server->config.evict_after_ms)
        return 0;
    return idle_ms(c);
}

/* Closes up to n connections that were idle for more than half of the longest time. */
static bool evict_idle(struct http_server *server, const struct wanted *wanted, uint32_t n)
{
    uint64_t longest = 0;
    struct connection *c, *next;
    TAILQ_FOREACH (c, &server->connections, entry) {
        uint64_t ms = evictable_idle_ms(c, wanted);
        longest = ms > longest ? ms : longest;
    }
    if (longest == 0)
        return false;
    for (c = TAILQ_FIRST(&server->connections); c != NULL && n > 0; c = next) {
        next = TAILQ_NEXT(c, entry);
        if (evictable_idle_ms(c, wanted) <= longest / 2)
            continue;
        server->stats.connections_evicted++;
        n--;
        connection_abort(c);
    }
    return true;
}

static uint64_t waiting_ms(const struct connection *c)
{
    bool waits = c->phase == PHASE_HANDLING && c->request != NULL && !c->cancelled &&
                 idle_ms(c) >= c->server->config.evict_after_ms;
    return waits ? idle_ms(c) : 0;
}

static void cancel_oldest_requests(struct http_server *server, uint32_t n)
{
    uint64_t longest = 0;
    struct connection *c;
    TAILQ_FOREACH (c, &server->connections, entry)
        longest = waiting_ms(c) > longest ? waiting_ms(c) : longest;
    TAILQ_FOREACH (c, &server->connections, entry) {
        if (n == 0)
            return;
        if (waiting_ms(c) <= longest / 2 ||
            !server->cancel(server->arg, c->request, HTTP_CONNECTION_NEEDED))
            continue;
        c->cancelled = c->head.close = true;
        server->stats.connections_evicted++;
        n--;
    }
}

/* Live streams would lock out other clients, so close them, oldest first.  Their clients can
 * resume on this node or another. */
static bool close_streaming(struct http_server *server, uint32_t n)
{
    struct connection *c, *next;
    uint32_t ended = 0;
    for (c = TAILQ_FIRST(&server->connections); c != NULL && ended < n; c = next) {
        next = TAILQ_NEXT(c, entry);
        if (!c->streaming || c->is_deferred)
            continue;
        server->stats.connections_evicted++;
        ended++;
        connection_abort(c);
    }
    return ended > 0;
}

void evict_for_connections(struct http_server *server)
{
    uint32_t n = server->config.connections_max / EVICT_FRACTION + 1;
    if (!evict_idle(server, &(struct wanted) { 0 }, n) && !close_streaming(server, n) &&
        !evict_idle(server, &(struct wanted) { .trusted = true }, n) && server->cancel != NULL)
        cancel_oldest_requests(server, n);
}

bool evict_for_bytes(struct connection *connection, size_t bytes)
{
    struct http_server *server = connection->server;
    struct wanted wanted = { .bytes = true, .except = connection };
    /* A thread's share may be too small for the largest messages: they borrow from the others. */
    if (connection->buffered + bytes > BORROW_BYTES &&
        connection_buffered_by_all() + bytes <= server->config.buffered_max_all)
        return true;
    while (server->buffered + bytes > server->config.buffered_max && !connection->trusted)
        if (!evict_idle(server, &wanted, 1))
            return false;
    return true;
}

/* Small requests can free much memory too, such as a delete of many keys.  True at the end of each
 * period that had some requests, but too few to need that memory again. */
static bool was_quiet(struct http_server *server)
{
    uint64_t requests = server->stats.requests - server->period_requests;
    if (server->now_ms - server->period_ms < QUIET_MS)
        return false;
    server->period_ms = server->now_ms;
    server->period_requests = server->stats.requests;
    return requests > 0 && requests < QUIET_REQUESTS;
}

/* The C library keeps freed memory: after a burst, up to buffered_max.  Connections count, too: the
 * buffers of thousands may be freed long after the last large response. */
void evict_trim(struct http_server *server)
{
    size_t used = server->buffered + (size_t)server->stats.connections_open * SMALL_BODY_MAX;
    if (used > server->buffered_peak)
        server->buffered_peak = used;
    bool after_burst = server->buffered_peak >= TRIM_BYTES && used <= server->buffered_peak / 4;
    if (!after_burst && !was_quiet(server))
        return;
    server->buffered_peak = used;
#ifdef __GLIBC__
    malloc_trim(0);
#endif
}
