/* transport.c - implements struct network (peer.h) with TCP connections.
 *
 * An HTTP server receives the peers' messages (inbound.c), and two outgoing links per peer send
 * this node's messages (outbound_link.c).  Sending only queues a message.  on_iteration_end flushes
 * all queues at the end of the event loop's iteration, so that the messages of one iteration share
 * one write. */
#include <auth/stance.h>
#include <base/blob.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <base/log.h>
#include <base/os/clock.h>
#include <base/os/memory_limit.h>
#include <base/os/random.h>
#include <base/panic.h>
#include <http/http.h>
#include <peer/frame_body.h>
#include <peer/greeting.h>
#include <peer/inbound.h>
#include <peer/outbound_link.h>
#include <peer/peer.h>
#include <peer/peer_table.h>
#include <peer/transport.h>
#include <raft/raft.h>
#include <wire/frame/envelope.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    SERVER_CONNECTIONS_MAX = 256,
    /* When the server is full, it may close a connection that has been silent for this long.  A
     * real peer sends its request right after connecting. */
    SERVER_EVICT_AFTER_MS = 600,
    SERVER_HEADERS_MAX = 8 * 1024,
    SERVER_HEADERS_TIMEOUT_MS = 5000,
    SERVER_IDLE_TIMEOUT_MS = 600 * 1000,
    RECEIVING_MS = 1000,
};

static void on_unheard_member(void *arg, const char *address)
{
    struct transport *transport = arg;
    inbound_report_turned_away(&transport->endpoint, address);
}

static void on_request(void *arg, struct http_request *request)
{
    struct transport *transport = arg;
    if (inbound_is_for_peers(request))
        inbound_request(&transport->endpoint, &transport->peers, request);
    else if (!inbound_check_auth(&transport->endpoint, request))
        return;
    else if (transport->handler != NULL)
        transport->handler(transport->handler_arg, request);
    else
        inbound_refuse(request);
}

static void on_iteration_end(evutil_socket_t fd, short what, void *arg)
{
    struct transport *transport = arg;
    const struct network_events *events = &transport->endpoint.events;
    (void)fd, (void)what;
    peer_table_free_gone(&transport->peers);
    for (uint32_t i = 0; i < transport->peers.n; i++) {
        for (int lane = 0; lane < LANES; lane++) {
            struct link *link = &transport->peers.at[i]->links[lane];
            if (link->lost && transport->endpoint.started) {
                link->lost = false;
                events->on_unreachable(events->arg, link->to->id, link->lane);
            }
            link_flush(link);
        }
    }
    call_back_run(&transport->endpoint, &transport->peers);
}

/* ---- The functions of struct network_ops */

static struct transport *transport_of(struct network *network)
{
    return (struct transport *)(void *)network;
}

static void send_frame(struct network *network, raft_id to, enum lane lane, struct blob *frame)
{
    struct transport *transport = transport_of(network);
    struct peer_links *peer = peer_table_find(&transport->peers, to);
    if (peer != NULL && frame->size <= PEER_BODY_MAX - ENVELOPE_SIZE) {
        link_push(&peer->links[lane], frame);
        return;
    }
    log_debug("a frame was not sent", "to=%016" PRIx64 " bytes=%zu", to, frame->size);
    transport->endpoint.stats.frames_dropped++;
    blob_unref(frame);
}

static void flush_now(struct network *network)
{
    struct peer_table *peers = &transport_of(network)->peers;
    for (uint32_t i = 0; i < peers->n; i++)
        for (int lane = 0; lane < LANES; lane++)
            link_flush(&peers->at[i]->links[lane]);
}

static void set_peer(struct network *network, raft_id id, const char *address)
{
    struct transport *transport = transport_of(network);
    peer_table_set(&transport->peers, &transport->endpoint, id, address);
}

static void forget_peer(struct network *network, raft_id id)
{
    struct transport *transport = transport_of(network);
    peer_table_forget(&transport->peers, id);
    endpoint_wake(&transport->endpoint);
}

static void get_status(struct network *network, raft_id id, struct link_status *out)
{
    const struct transport_config *config = &transport_of(network)->endpoint.config;
    struct peer_links *peer = peer_table_find(&transport_of(network)->peers, id);
    out->auth_stance = id == config->self ? config->protections & STANCE_OF_FLAGS : STANCE_UNKNOWN;
    if (peer == NULL)
        return;
    if (peer->has_greeted)
        out->auth_stance = peer->auth_stance;
    out->backlog_bytes = link_backlog(&peer->links[LANE_BULK]);
    out->receiving =
        peer->partial_read_ms != 0 && clock_monotonic_ms() < peer->partial_read_ms + RECEIVING_MS;
    /* Report the last failure to connect only if this node still cannot connect to the peer.  That
     * is so if the control link is down, or if the peer had to open it for us (`cannot_dial`).
     *
     * The control link is the one to check, because it always has messages to send and so keeps
     * trying to connect.  The bulk link may be idle, and may not have tried for a long time. */
    const struct link *control = &peer->links[LANE_CONTROL];
    peer->address.failure.calls_back = control->tunnel != NULL;
    if ((control->state != LINK_OPEN || control->cannot_dial) && peer->address.failure.step != NULL)
        out->failure = &peer->address.failure;
}

static const struct network_ops ops = { .send = send_frame,
                                        .flush = flush_now,
                                        .set_peer = set_peer,
                                        .forget_peer = forget_peer,
                                        .status = get_status };

/* ---- Setup and teardown */

enum err transport_new(struct event_base *base, const struct transport_config *config,
                       const char *raft_addr, struct transport **out, struct error_text *why)
{
    struct transport *transport = memory_new(sizeof *transport);
    struct http_config http = {
        .address = config->listen != NULL ? config->listen : raft_addr,
        .headers_max = SERVER_HEADERS_MAX,
        .body_max = PEER_BODY_MAX,
        .connections_max =
            config->connections_max > 0 ? config->connections_max : SERVER_CONNECTIONS_MAX,
        .evict_after_ms = SERVER_EVICT_AFTER_MS,
        .buffered_max = memory_budget(PEER_BUFFERED_MAX),
        .headers_timeout_ms = SERVER_HEADERS_TIMEOUT_MS,
        .body_timeout_ms = config->response_timeout_ms,
        .idle_timeout_ms = SERVER_IDLE_TIMEOUT_MS,
        .write_timeout_ms = config->response_timeout_ms,
        .priority = 0,
        .members_only = true,
        .opens_like_member = greeting_may_begin_with,
        .on_unheard_member = on_unheard_member,
        .large_io = true,
        .tls = config->tls,
    };
    struct endpoint *endpoint = &transport->endpoint;
    uint64_t process;
    random_bytes(&process, sizeof process);
    snprintf(endpoint->process, sizeof endpoint->process, "%016" PRIx64, process | 1);
    transport->network.ops = &ops;
    endpoint->config = *config;
    endpoint->base = base;
    TAILQ_INIT(&endpoint->streams);
    snprintf(endpoint->raft_addr, sizeof endpoint->raft_addr, "%s", raft_addr);
    if (http_server_new(base, &http, on_request, inbound_error_body, transport, &transport->server,
                        why) != OK) {
        free(transport);
        return ERR_IO;
    }
    http_server_pause(transport->server);
    endpoint->iteration_end = http_event_new(base, 0, -1, 0, on_iteration_end, transport);
    *out = transport;
    return OK;
}

struct network *transport_network(struct transport *transport)
{
    return &transport->network;
}

void transport_start(struct transport *transport, const struct network_events *events)
{
    ASSERT(!transport->endpoint.started);
    transport->endpoint.events = *events;
    transport->endpoint.started = true;
    http_server_resume(transport->server);
    endpoint_wake(&transport->endpoint);
}

void transport_set_handler(struct transport *transport, http_handler_fn *handler, void *arg)
{
    transport->handler = handler;
    transport->handler_arg = arg;
}

void transport_stats(const struct transport *transport, struct network_stats *out)
{
    *out = transport->endpoint.stats;
}

void transport_free(struct transport *transport)
{
    if (transport == NULL)
        return;
    peer_table_fini(&transport->peers);
    inbound_close_all(&transport->endpoint);
    transport->endpoint.started = false; /* Closing the connections must not call the node. */
    http_server_free(transport->server);
    event_free(transport->endpoint.iteration_end);
    free(transport);
}
