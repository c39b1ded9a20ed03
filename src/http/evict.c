/* evict.c - enforces the limits on connections and buffered bytes by closing connections.
 *
 * The memory for small bodies and responses is limited by the number of connections.  Larger ones
 * are counted in a budget for all connections.  If it refuses, idle connections of the same client
 * or of larger holders are closed; if none is idle, the new body or response is refused.
 *
 * At the limit on connections, only the clients with the most give way: first their idle
 * connections, then their streams, their waiting requests, and finally their busy connections.
 * Trusted connections are closed last and never refused. */
#include "evict.h"

#include "connection.h"

#include <holdfast/memory_limit.h>
#include <holdfast/overload.h>

enum {
    EVICT_FRACTION = 16, /* at most 1 in this many connections is closed at a time */
    QUIET_MS = 10 * 1000,
    QUIET_REQUESTS = 10 * 1000,
    BORROW_BYTES = HTTP_BUFFERED_MAX / HTTP_THREADS_MAX / 2,
    TRIM_BYTES = 8 * 1024 * 1024, /* give memory back only after a burst above this */
};

/* A body that is still arriving is not idle, or newer bodies would displace each before its end. */
static uint64_t idle_ms(const struct connection *c)
{
    bool has_grown = c->phase == PHASE_BODY && c->body_grew_ms > c->since_ms;
    return c->server->now_ms - (has_grown ? c->body_grew_ms : c->since_ms);
}

static void record(struct http_server *server, enum overload limit)
{
    if (server->config.client_of != NULL)
        overload_record(limit);
}

static void count_eviction(struct http_server *server, enum overload limit)
{
    server->stats.connections_evicted++;
    record(server, limit);
}

/* The kind of connection that would help if closed. */
struct wanted {
    bool bytes; /* one that holds large bodies or responses */
    bool trusted;
    uint64_t held_min; /* its client has at least this many connections, or bytes */
    const struct connection *except;
};

static bool holds_enough(const struct connection *c, const struct wanted *wanted)
{
    struct budget *budget = wanted->bytes ? c->server->byte_budget : c->server->connection_budget;
    return budget_held(budget, c->client) >= wanted->held_min;
}

/* How long it has been idle; 0: it must not be closed. */
static uint64_t evictable_idle_ms(const struct connection *c, const struct wanted *wanted)
{
    if (c == wanted->except || c->is_deferred || c->in_use || c->phase == PHASE_HANDLING ||
        c->trusted != wanted->trusted || (wanted->bytes && c->buffered == 0) ||
        idle_ms(c) < c->server->config.evict_after_ms || !holds_enough(c, wanted))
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
        count_eviction(server, wanted->bytes ? OVERLOAD_BUFFERS : OVERLOAD_CONNECTIONS);
        n--;
        connection_abort(c);
    }
    return true;
}

static uint64_t waiting_ms(const struct connection *c, const struct wanted *wanted)
{
    bool waits = c->phase == PHASE_HANDLING && c->request != NULL && !c->cancelled &&
                 idle_ms(c) >= c->server->config.evict_after_ms && holds_enough(c, wanted);
    return waits ? idle_ms(c) : 0;
}

static void cancel_oldest_requests(struct http_server *server, const struct wanted *wanted,
                                   uint32_t n)
{
    uint64_t longest = 0;
    struct connection *c;
    TAILQ_FOREACH (c, &server->connections, entry) {
        uint64_t ms = waiting_ms(c, wanted);
        longest = ms > longest ? ms : longest;
    }
    TAILQ_FOREACH (c, &server->connections, entry) {
        if (n == 0)
            return;
        if (waiting_ms(c, wanted) <= longest / 2 ||
            !server->cancel(server->arg, c->request, HTTP_CONNECTION_NEEDED))
            continue;
        c->cancelled = c->head.close = true;
        count_eviction(server, OVERLOAD_CONNECTIONS);
        n--;
    }
}

/* Live streams would lock out other clients, so close them, oldest first.  Their clients can
 * resume on this node or another. */
static bool close_streaming(struct http_server *server, const struct wanted *wanted, uint32_t n)
{
    struct connection *c, *next;
    uint32_t ended = 0;
    for (c = TAILQ_FIRST(&server->connections); c != NULL && ended < n; c = next) {
        next = TAILQ_NEXT(c, entry);
        if (!c->streaming || c->is_deferred || !holds_enough(c, wanted))
            continue;
        count_eviction(server, OVERLOAD_CONNECTIONS);
        ended++;
        connection_abort(c);
    }
    return ended > 0;
}

/* Connections that are never idle would keep the others in the listen backlog for ever. */
static void rotate_busy(struct http_server *server, const struct wanted *wanted, uint32_t n)
{
    struct connection *c;
    if (server->config.client_of == NULL ||
        server->now_ms - server->paused_ms < 2 * (uint64_t)server->config.evict_after_ms)
        return;
    server->paused_ms = server->now_ms;
    TAILQ_FOREACH (c, &server->connections, entry) {
        if (n == 0)
            return;
        if (c->gives_way || !holds_enough(c, wanted))
            continue;
        c->gives_way = true;
        count_eviction(server, OVERLOAD_CONNECTIONS);
        n--;
    }
}

void evict_for_connections(struct http_server *server)
{
    uint32_t n = server->config.connections_max / EVICT_FRACTION + 1;
    const struct wanted large = { .held_min = budget_most_held(server->connection_budget) / 2 };
    if (evict_idle(server, &large, n) || close_streaming(server, &large, n) ||
        evict_idle(server, &(struct wanted) { .trusted = true }, n))
        return;
    if (server->cancel != NULL)
        cancel_oldest_requests(server, &large, n);
    rotate_busy(server, &large, n);
}

bool evict_for_bytes(struct connection *connection, size_t bytes)
{
    struct http_server *server = connection->server;
    struct wanted wanted = { .bytes = true, .except = connection };
    /* A thread's share may be too small for the largest messages: they borrow from the others. */
    if (connection->buffered + bytes > BORROW_BYTES &&
        http_buffered_by_all() + bytes <= server->config.buffered_max_all)
        return true;
    while (!connection->trusted && !budget_allows(server->byte_budget, connection->client, bytes)) {
        wanted.held_min = budget_held(server->byte_budget, connection->client);
        if (!evict_idle(server, &wanted, 1)) {
            record(server, OVERLOAD_BUFFERS);
            return false;
        }
    }
    return true;
}

void evict_overdraft(struct http_server *server)
{
    struct budget_excess excess;
    struct connection *c, *next;
    for (c = TAILQ_FIRST(&server->connections);
         c != NULL && budget_is_overdrawn(server->byte_budget, &excess); c = next) {
        next = TAILQ_NEXT(c, entry);
        if (c->client != excess.client || c->buffered == 0 || c->trusted || c->is_deferred ||
            c->phase == PHASE_HANDLING)
            continue;
        count_eviction(server, OVERLOAD_BUFFERS);
        connection_abort(c);
    }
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
    memory_trim();
}
