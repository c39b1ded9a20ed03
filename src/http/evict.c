/* evict.c - enforces the limits on connections and buffered bytes by closing connections.
 *
 * The memory for small bodies and responses is limited by the number of connections.  Larger ones
 * are counted in a budget.  The budgets decide which clients give way; `enum step` is the order of
 * their connections. */
#include "evict.h"

#include "connection.h"

#include <holdfast/budget.h>
#include <holdfast/http.h>
#include <holdfast/memory_limit.h>
#include <holdfast/overload.h>

#include <sys/param.h>

enum {
    EVICT_FRACTION = 16, /* at most 1 in this many connections is closed at a time */
    FLOOD_MIN = 8,       /* anonymous connections of one address; fewer get time to log in */
    QUIET_MS = 10 * 1000,
    QUIET_REQUESTS = 10 * 1000,
    TRIM_BYTES = 8 * 1024 * 1024, /* give memory back only after a burst above this */
};

/* A stranger cannot keep its place by sending: all of its time counts as idle.  The exception is
 * the wait for its first steps, or a flood would have each member evicted before it is heard. */
static uint64_t stranger_idle_ms(const struct connection *c)
{
    bool awaits_first_steps = c->stranger.is_waiting && c->steps < STEPS_TO_PROVE;
    return (awaits_first_steps ? c->queued_ms : c->server->now_ms) - c->stranger_since_ms;
}

/* A body that is still arriving is not idle, or newer bodies would displace each before its end. */
static uint64_t idle_ms(const struct connection *c)
{
    if (c->is_stranger)
        return stranger_idle_ms(c);
    bool has_grown = c->phase == PHASE_BODY && c->body_grew_ms > c->since_ms;
    return c->server->now_ms - (has_grown ? c->body_grew_ms : c->since_ms);
}

static void record(struct http_server *server, enum overload limit)
{
    if (server->config.client_of != NULL)
        overload_record(limit);
}

enum step {
    IDLE,
    TRANSFERRING, /* a request or response, or HTTP/2; only in a flood or an overdraft */
    STREAMING,    /* clients resume a stream, on this node or another */
    TRUSTED,      /* and idle */
    WAITING,      /* the request is cancelled */
    BUSY,         /* closed after the next response, or others would stay in the listen backlog */
};

struct need {
    enum overload limit;         /* OVERLOAD_CONNECTIONS or OVERLOAD_BUFFERS */
    struct budget_victim victim; /* gives way, as do the clients that hold nearly as much */
    uint32_t n;                  /* connections to close; 0: until the overdraft is repaid */
    const struct connection *except;
};

static bool would_help(const struct connection *c, const struct need *need)
{
    const struct budget_victim *victim = &need->victim;
    bool bytes = need->limit == OVERLOAD_BUFFERS;
    struct budget *budget = bytes ? c->server->byte_budget : &c->server->connection_budget;
    return c != need->except && !c->in_use && (!bytes || c->buffered > 0) &&
           (c->client & CLIENT_IDENTITY) == (victim->client & CLIENT_IDENTITY) &&
           budget_held(budget, c->client) >= victim->held - MIN(victim->excess, victim->held / 2);
}

/* Within a step, the highest scores go first, and of those the oldest connections.  0: it stays. */
static uint64_t score_of(const struct connection *c, const struct need *need, enum step step)
{
    uint64_t idle = idle_ms(c) >= c->server->config.evict_after_ms ? idle_ms(c) : 0;
    bool handling = c->phase == PHASE_HANDLING;
    const uint64_t scores[] = {
        [IDLE] = handling || c->trusted ? 0 : idle,
        [TRANSFERRING] = !handling && !c->trusted,
        [STREAMING] = c->streaming,
        [TRUSTED] = handling ? 0 : idle,
        [WAITING] = handling && c->request != NULL && !c->cancelled ? idle : 0,
        [BUSY] = !c->gives_way,
    };
    return scores[step] > 0 && would_help(c, need) ? scores[step] : 0;
}

/* False: this step has no candidate. */
static bool evict(struct http_server *server, struct need need, enum step step)
{
    uint64_t highest = 0;
    struct connection *c, *next;
    TAILQ_FOREACH (c, &server->connections, entry)
        highest = MAX(score_of(c, &need, step), highest);
    for (c = TAILQ_FIRST(&server->connections); c != NULL && highest > 0; c = next) {
        next = TAILQ_NEXT(c, entry);
        if (score_of(c, &need, step) <= highest / 2 ||
            (step == WAITING &&
             !server->config.cancel(server->arg, c->request, HTTP_CONNECTION_NEEDED)))
            continue;
        server->stats.connections_evicted++;
        record(server, need.limit);
        if (step == WAITING)
            c->cancelled = c->head.close = true;
        else if (step == BUSY)
            c->gives_way = true;
        else
            connection_abort(c);
        if (need.n == 0)
            need.victim = budget_victim(server->byte_budget);
        if (need.n == 0 ? need.victim.excess == 0 : --need.n == 0)
            break;
    }
    return highest > 0;
}

/* Identities may leave only an eighth of the connections to new clients.  If each of those had
 * evict_after_ms, one address could keep the listen backlog full.  Its newer half stays, which may
 * be about to present a token. */
static bool evict_flood(struct http_server *server, struct need need)
{
    const struct connection *c;
    if ((need.victim.client & CLIENT_IDENTITY) || need.victim.held < FLOOD_MIN)
        return false;
    need.n = (uint32_t)MIN(need.n, need.victim.held / 2);
    TAILQ_FOREACH (c, &server->connections, entry)
        if (c->client & CLIENT_IDENTITY)
            return evict(server, need, TRANSFERRING);
    return false;
}

static bool has_strangers(const struct http_server *server)
{
    const struct connection *c;
    TAILQ_FOREACH (c, &server->connections, entry)
        if (c->is_stranger)
            return true;
    return false;
}

void evict_for_connections(struct http_server *server)
{
    if (!server->paused || server->paused_by_owner)
        return;
    struct need need = { OVERLOAD_CONNECTIONS, budget_victim(&server->connection_budget),
                         server->config.connections_max / EVICT_FRACTION + 1, NULL };
    need.victim.excess = UINT64_MAX; /* the length of the listen backlog is unknown */
    if (evict(server, need, IDLE) || evict_flood(server, need) || evict(server, need, STREAMING))
        return;
    /* A member's link never gives way to a stranger.  The strangers will soon count as idle. */
    if (!has_strangers(server) && evict(server, need, TRUSTED))
        return;
    if (server->config.cancel != NULL)
        evict(server, need, WAITING);
    if (server->config.client_of != NULL &&
        server->now_ms - server->paused_ms >= 2 * (uint64_t)server->config.evict_after_ms) {
        server->paused_ms = server->now_ms;
        evict(server, need, BUSY);
    }
}

bool evict_for_bytes(struct connection *connection, size_t bytes)
{
    struct http_server *server = connection->server;
    struct need need = { OVERLOAD_BUFFERS, { .client = connection->client }, 1, connection };
    while (!connection->trusted && !budget_allows(server->byte_budget, connection->client, bytes)) {
        need.victim.held = budget_held(server->byte_budget, connection->client);
        if (!evict(server, need, IDLE)) {
            record(server, OVERLOAD_BUFFERS);
            return false;
        }
    }
    return true;
}

void evict_overdraft(struct http_server *server)
{
    for (enum step step = IDLE; step <= TRANSFERRING; step++) {
        struct need need = { OVERLOAD_BUFFERS, budget_victim(server->byte_budget), 0, NULL };
        if (need.victim.excess > 0)
            evict(server, need, step);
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
