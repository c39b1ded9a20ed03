/* outbound_link.c - the connection that carries one lane's frames to one peer: connecting, the
 * greeting, pings, and reconnecting with backoff.
 *
 * The first request greets the peer with an envelope.  If the peer accepts, HTTP ends there (101)
 * and the connection carries bodies, each prefixed with its size.  No frame leaves before that, so
 * frames queued when a connection fails or is refused have certainly not left.  A size of 0 is a
 * ping.  The peer answers pings, and also answers while it receives a body, behind which pings wait
 * on a slow link.  A peer that stays silent for several pings is given up.
 *
 * When certificates or keys have changed, the connection is replaced: it ends once all that was
 * written has reached the peer, and frames wait meanwhile.  So none is lost. */
#include "outbound_link.h"

#include <holdfast/http.h>
#include <holdfast/log.h>
#include <holdfast/panic.h>
#include <holdfast/tls.h>

#include <endian.h>
#include <event2/bufferevent.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/socket.h>

enum {
    CONTROL_FRAMES_MAX = 256,
    CONTROL_BYTES_MAX = 1024 * 1024,
    BULK_FRAMES_MAX = 16 * 1024,        /* as many as a node has writes waiting */
    BULK_BYTES_MAX = 3 * PEER_BODY_MAX, /* the largest entry, result and forwarded write */
    UNWRITTEN_MAX = 1024 * 1024, /* above this in the connection's buffer, frames stay queued */
    LINGER_BYTES = 64 * 1024,    /* a queue above this does not linger */
    BACKOFF_MIN_MS = 50,         /* doubled with each failure */
    BACKOFF_MAX_MS = 1000,
    KEY_TICKS = 8, /* pings until the first cluster key is tried again */
    PINGS_MAX = 4, /* without an answer, spread over the timeout */
    IO_SIZE = 1024 * 1024,
};

static void on_timer(evutil_socket_t fd, short what, void *arg);
static void on_lingered(evutil_socket_t fd, short what, void *arg);

void link_init(struct link *link, struct endpoint *endpoint, struct address *to, enum lane lane)
{
    bool control = lane == LANE_CONTROL;
    link->endpoint = endpoint;
    link->to = to;
    link->lane = lane;
    to->path.peer = to->id;
    if (control)
        to->control = link;
    link->backoff_ms = BACKOFF_MIN_MS;
    link->timer = http_event_new(endpoint->base, 0, -1, 0, on_timer, link);
    link->linger = http_event_new(endpoint->base, 0, -1, 0, on_lingered, link);
    frame_queue_init(&link->queue, control ? CONTROL_FRAMES_MAX : BULK_FRAMES_MAX,
                     control ? CONTROL_BYTES_MAX : BULK_BYTES_MAX);
}

static void disconnect(struct link *link)
{
    http_client_cancel(link->greeting);
    link->greeting = NULL;
    if (link->lane == LANE_CONTROL)
        path_on_peer_lost(&link->to->path);
    if (link->bev != NULL) {
        tls_close_notify(link->bev);
        bufferevent_free(link->bev);
    }
    link->bev = NULL;
    link->state = LINK_CLOSED;
    link->pings = 0;
    event_del(link->timer);
}

void link_fini(struct link *link)
{
    disconnect(link);
    event_free(link->timer);
    event_free(link->linger);
    frame_queue_fini(&link->queue);
}

static void enter(struct link *link, enum link_state state, uint32_t ms)
{
    struct timeval delay = { ms / 1000, ms % 1000 * 1000 };
    link->state = state;
    event_add(link->timer, &delay);
}

static void note_failure(struct address *peer, const char *step, const char *why)
{
    peer->failure.step = step;
    snprintf(peer->failure.why, sizeof peer->failure.why, "%.*s", (int)sizeof peer->failure.why - 1,
             why);
}

/* Logs the loss of a peer, and later each new reason. */
static void note_unreachable(struct address *peer, const char *step, const char *why)
{
    note_failure(peer, step, why);
    if (peer->reachable ||
        (strcmp(peer->logged_why, why) != 0 && log_due(&peer->unreachable_logged_ms))) {
        log_info("peer unreachable", "peer=%016" PRIx64 " address=%s step=%s why=\"%s\"", peer->id,
                 peer->text, step, why);
        memcpy(peer->logged_why, peer->failure.why, sizeof peer->logged_why);
    }
    if (peer->reachable)
        peer->unreachable_logged_ms = 0;
    peer->reachable = false;
}

/* ---- how a connection ends */

/* The node may queue more meanwhile. */
static void report_unsent(struct link *link)
{
    const struct network_events *events = &link->endpoint->events;
    struct blob *frame;
    for (uint32_t n = link->queue.n; n > 0 && (frame = frame_queue_pop(&link->queue)) != NULL;
         n--) {
        if (events->on_unsent != NULL)
            events->on_unsent(events->arg, link->to->id, blob_slice(frame));
        blob_unref(frame);
    }
}

static void fail(struct link *link)
{
    bool greeted = link->state == LINK_OPEN || link->state == LINK_RENEWING;
    disconnect(link);
    enter(link, LINK_BACKOFF, link->backoff_ms);
    link->backoff_ms =
        link->backoff_ms * 2 < BACKOFF_MAX_MS ? link->backoff_ms * 2 : BACKOFF_MAX_MS;
    link->endpoint->stats.connection_failures++;
    link->lost = true;
    endpoint_wake(link->endpoint);
    if (!greeted)
        report_unsent(link);
}

/* ---- stalls of the bulk lane */

/* The control lane has small segments, and shows that the peer itself is not the reason. */
static bool peer_answers(const struct address *peer)
{
    const struct link *control = peer->control;
    return control->state == LINK_OPEN && control->pings <= 1 && !path_loses_segments(control->bev);
}

/* The last ping is overdue, and smaller segments may help: that is worth trying early. */
static bool loses_full_segments(const struct link *link)
{
    return link->full_segments && link->pings > 0 && path_loses_segments(link->bev) &&
           peer_answers(link->to);
}

static struct http_client_request request_on(const struct link *link)
{
    const struct transport_config *config = &link->endpoint->config;
    return (struct http_client_request){ .address = link->to->text,
                                         .hint = link->to->hint,
                                         .tls = config->tls,
                                         .key = link->key,
                                         .method = "POST",
                                         .response_max = PEER_BODY_MAX,
                                         .connect_timeout_ms = config->connect_timeout_ms,
                                         .response_timeout_ms = config->response_timeout_ms };
}

static void check_path(struct address *peer)
{
    path_check(&peer->path, peer->control->endpoint->base, request_on(peer->control));
}

static void note_stall(struct link *link)
{
    if (link->lane != LANE_BULK || !peer_answers(link->to))
        return;
    path_on_stall(&link->to->path);
    check_path(link->to);
}

static bool wants_full_segments(const struct link *link)
{
    return link->lane == LANE_BULK && link->to->path.state == PATH_OK;
}

static void fail_unreachable(struct link *link, const char *step, const char *why)
{
    note_unreachable(link->to, step, why);
    fail(link);
}

/* ---- writing */

static void write_bodies(struct link *link)
{
    struct evbuffer *out = bufferevent_get_output(link->bev);
    while (link->queue.n > 0 && evbuffer_get_length(out) < UNWRITTEN_MAX) {
        uint32_t n, size = htole32((uint32_t)body_size(&link->queue, &n));
        require_memory(evbuffer_add(out, &size, sizeof size) == 0);
        body_write(link->endpoint, link->to->id, &link->queue, n, out);
    }
}

static void send_queued(struct link *link)
{
    event_del(link->linger);
    link->urgent = link->overflowed = false;
    write_bodies(link);
    http_write_now(link->bev);
}

static void ping(struct link *link)
{
    static const unsigned char nothing[4];
    require_memory(bufferevent_write(link->bev, nothing, sizeof nothing) == 0);
    link->pings++;
    if (link->lane == LANE_CONTROL)
        check_path(link->to);
    enter(link, LINK_OPEN, link->endpoint->config.response_timeout_ms / PINGS_MAX);
    http_write_now(link->bev);
}

/* The peer reads everything up to here, and closes. */
static void end_stream(struct link *link)
{
    tls_close_notify(link->bev);
    (void)shutdown(bufferevent_getfd(link->bev), SHUT_WR);
}

static void renew(struct link *link)
{
    link->key = 0;
    enter(link, LINK_RENEWING, link->endpoint->config.response_timeout_ms);
    if (evbuffer_get_length(bufferevent_get_output(link->bev)) == 0)
        end_stream(link);
}

static void on_written(struct bufferevent *bev, void *arg)
{
    struct link *link = arg;
    /* Deferred, so more may have been added since the buffer was empty. */
    if (evbuffer_get_length(bufferevent_get_output(bev)) == 0) {
        bufferevent_disable(bev, EV_WRITE);
        if (link->state == LINK_RENEWING)
            end_stream(link);
    }
    link_flush(link);
}

/* ---- reading */

/* Any byte is a sign of progress. */
static void on_read(struct bufferevent *bev, void *arg)
{
    struct link *link = arg;
    struct evbuffer *in = bufferevent_get_input(bev);
    evbuffer_drain(in, evbuffer_get_length(in));
    link->pings = 0;
    if (link->state == LINK_RENEWING)
        enter(link, LINK_RENEWING, link->endpoint->config.response_timeout_ms);
}

static void on_event(struct bufferevent *bev, short what, void *arg)
{
    struct link *link = arg;
    (void)bev, (void)what;
    if (link->state == LINK_RENEWING) {
        disconnect(link);
        endpoint_wake(link->endpoint);
    } else {
        link->key = 0;
        fail_unreachable(link, "response", "connection closed");
    }
}

/* ---- connecting */

static void on_refused(struct link *link, const struct blob *body)
{
    const struct network_events *events = &link->endpoint->events;
    char why[REFUSAL_MAX];
    snprintf(why, sizeof why, "%.*s", (int)body->size, (const char *)body->data);
    for (char *c = why; *c != '\0'; c++) /* it goes to the log and into JSON */
        if (*c < ' ' || *c > '~')
            *c = ' ';
    link->endpoint->stats.refused_out++;
    note_failure(link->to, "refused", why);
    if (log_due(&link->to->refused_logged_ms))
        log_warn("a peer refused this node", "peer=%016" PRIx64 " address=%s why=\"%s\"",
                 link->to->id, link->to->text, why);
    events->on_refused(events->arg, link->to->id, why);
}

/* Takes over the connection, and hands the peer's envelope to the node. */
static bool upgrade(struct link *link, const struct http_client_response *response)
{
    struct sender sender = { .expected = link->to->id };
    raft_id from;
    char why[REFUSAL_MAX];
    link->bev = response->connection;
    bufferevent_set_max_single_read(link->bev, IO_SIZE);
    bufferevent_set_max_single_write(link->bev, IO_SIZE);
    bufferevent_setcb(link->bev, on_read, on_written, on_event, link);
    bufferevent_disable(link->bev, EV_WRITE);
    return body_deliver(link->endpoint, blob_ref(response->body), &sender, &from, why) !=
           VERDICT_REFUSED;
}

static void update_hint(struct link *link, const struct http_client_response *response, bool worked)
{
    if (response->remote.size > 0)
        link->to->hint = (struct http_client_hint){ response->remote, worked };
}

static void on_no_response(struct link *link, const struct http_client_response *response)
{
    static const char *const steps[] = { [HTTP_CLIENT_RESOLVE] = "resolve",
                                         [HTTP_CLIENT_CONNECT] = "connect",
                                         [HTTP_CLIENT_HANDSHAKE] = "tls",
                                         [HTTP_CLIENT_UNTRUSTED] = "tls",
                                         [HTTP_CLIENT_RESPONSE] = "response" };
    bool untrusted = response->failure == HTTP_CLIENT_UNTRUSTED;
    /* While a new cluster key is handed out, a peer may not have it yet. */
    if ((untrusted || response->failure == HTTP_CLIENT_HANDSHAKE) &&
        ++link->key < tls_keys(link->endpoint->config.tls)) {
        disconnect(link);
        endpoint_wake(link->endpoint);
        return;
    }
    if (untrusted && log_due(&link->to->refused_logged_ms))
        log_warn("no TLS connection to a peer",
                 "peer=%016" PRIx64 " address=%s why=\"%s\" check=\"do both nodes have the same "
                 "cluster key, or valid certificates of one CA that name their hosts\"",
                 link->to->id, link->to->text, response->why);
    link->key = 0;
    update_hint(link, response, false);
    if (response->failure == HTTP_CLIENT_HANDSHAKE || response->failure == HTTP_CLIENT_RESPONSE)
        note_stall(link); /* certificates can fill a packet */
    fail_unreachable(link, steps[response->failure], response->why);
}

/* The peer has answered the greeting, but not with 101. */
static void on_rejected(struct link *link, const struct http_client_response *response)
{
    struct address *peer = link->to;
    char why[64];
    if (response->status == 409) {
        on_refused(link, response->body);
    } else if (response->status == 403) {
        note_failure(peer, "tls", "this node's certificate does not name its raft address");
        if (log_due(&peer->refused_logged_ms))
            log_warn("a peer refused this node's certificate",
                     "peer=%016" PRIx64 " address=%s check=\"does it name the host of --raft-addr, "
                     "and after a move also the previous host\"",
                     peer->id, peer->text);
    } else if (response->status == 400 && link->endpoint->config.tls == NULL) {
        note_failure(peer, "tls", "the peer accepts only TLS");
        if (log_due(&peer->refused_logged_ms))
            log_warn("a peer accepts only TLS",
                     "peer=%016" PRIx64 " address=%s check=\"does this node lack "
                     "--cluster-key-file, or --peer-cert, which the others have\"",
                     peer->id, peer->text);
    } else {
        snprintf(why, sizeof why, "the greeting was answered with status %d", response->status);
        note_failure(peer, "response", why);
    }
}

static void on_response(void *arg, const struct http_client_response *response)
{
    struct link *link = arg;
    link->greeting = NULL;
    if (response->failure != HTTP_CLIENT_OK) {
        on_no_response(link, response);
        return;
    }
    if (!link->to->reachable)
        log_info("peer reachable", "peer=%016" PRIx64 " address=%s", link->to->id, link->to->text);
    link->to->reachable = true;
    if (response->status != 101)
        on_rejected(link, response);
    bool accepted = response->status == 101 && upgrade(link, response);
    if (link->state != LINK_CONNECTING || link->greeting != NULL)
        return; /* the node has changed the address meanwhile */
    update_hint(link, response, accepted);
    if (accepted) {
        link->to->failure.step = NULL;
        link->backoff_ms = BACKOFF_MIN_MS;
        enter(link, LINK_OPEN, link->endpoint->config.response_timeout_ms / PINGS_MAX);
        endpoint_wake(link->endpoint);
    } else {
        fail(link);
    }
}

static void connect_link(struct link *link)
{
    struct endpoint *endpoint = link->endpoint;
    char headers[ADDRESS_MAX + 128];
    struct evbuffer *envelope = evbuffer_new();
    require_memory(envelope != NULL);
    body_write(endpoint, link->to->id, NULL, 0, envelope);
    snprintf(headers, sizeof headers,
             "Content-Type: application/octet-stream\r\nConnection: Upgrade\r\n"
             "Upgrade: " STREAM_PROTOCOL "\r\n" RAFT_ADDR_HEADER ": %s\r\n",
             endpoint->raft_addr);
    struct http_client_request request = request_on(link);
    request.path = link->lane == LANE_CONTROL ? "/raft/control" : "/raft/bulk";
    request.headers = headers;
    request.body = slice_of(evbuffer_pullup(envelope, -1), ENVELOPE_SIZE);
    request.upgrade_size = ENVELOPE_SIZE;
    request.full_segments = link->full_segments = wants_full_segments(link);
    if (link->full_segments && peer_answers(link->to)) /* both directions may stall, in turn */
        request.response_timeout_ms /= 2;
    link->tls_version = request.tls != NULL ? tls_version(request.tls) : 0;
    link->ticks = 0;
    link->state = LINK_CONNECTING;
    link->greeting = http_client_start(endpoint->base, &request, on_response, link);
    evbuffer_free(envelope);
}

/* ---- scheduling */

/* Certificates or keys have changed; or the peer may have got the first key by now; or full
 * segments arrive again. */
static bool must_renew(struct link *link)
{
    const struct tls *tls = link->endpoint->config.tls;
    if (link->state == LINK_OPEN && link->pings == 0 &&
        link->full_segments != wants_full_segments(link))
        return true;
    if (tls == NULL || link->state != LINK_OPEN)
        return false;
    return link->tls_version != tls_version(tls) || (link->key > 0 && ++link->ticks > KEY_TICKS);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
    struct link *link = arg;
    (void)fd, (void)what;
    if (link->state == LINK_BACKOFF) {
        link->state = LINK_CLOSED;
        link_flush(link);
    } else if (must_renew(link)) {
        renew(link);
    } else if (link->state != LINK_OPEN || link->pings == PINGS_MAX || loses_full_segments(link)) {
        note_stall(link);
        fail_unreachable(link, "response", "no response: timed out");
    } else {
        ping(link);
    }
}

void link_push(struct link *link, struct blob *frame, bool urgent)
{
    uint32_t dropped = frame_queue_push(&link->queue, frame);
    link->urgent = link->urgent || urgent;
    if (dropped > 0) {
        link->endpoint->stats.frames_dropped += dropped;
        link->lost = link->lost || !link->overflowed;
        link->overflowed = true;
    }
    endpoint_wake(link->endpoint);
}

void link_flush(struct link *link)
{
    if (!link->endpoint->started || link->queue.n == 0)
        return;
    if (link->state == LINK_CLOSED) {
        connect_link(link);
    } else if (link->state == LINK_OPEN) {
        struct timeval delay = { link->linger_ms / 1000, link->linger_ms % 1000 * 1000 };
        if (link->linger_ms == 0 || link->urgent || link->queue.bytes >= LINGER_BYTES)
            send_queued(link);
        else if (!event_pending(link->linger, EV_TIMEOUT, NULL))
            event_add(link->linger, &delay);
    }
}

static void on_lingered(evutil_socket_t fd, short what, void *arg)
{
    struct link *link = arg;
    (void)fd, (void)what;
    link->urgent = true;
    link_flush(link);
}

void link_linger(struct link *link, uint32_t ms)
{
    link->linger_ms = ms;
    if (ms == 0)
        link_flush(link);
}

uint64_t link_backlog(const struct link *link)
{
    return link->queue.bytes +
           (link->bev != NULL ? evbuffer_get_length(bufferevent_get_output(link->bev)) : 0);
}

void link_end_backoff(struct link *link)
{
    if (link->state != LINK_BACKOFF)
        return;
    event_del(link->timer);
    link->state = LINK_CLOSED;
    endpoint_wake(link->endpoint);
}

void link_reset(struct link *link)
{
    link->lost = link->lost || link->state == LINK_OPEN || link->state == LINK_RENEWING;
    disconnect(link);
    link->backoff_ms = BACKOFF_MIN_MS;
    endpoint_wake(link->endpoint);
}
