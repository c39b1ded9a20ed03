/* link.c - see link.h.
 *
 * The first request greets the peer with an envelope.  If the peer accepts, HTTP ends there (101)
 * and the connection carries bodies, each prefixed with its size.  No frame leaves before that, so
 * frames queued when a connection fails or is refused have certainly not left.  A size of 0 is a
 * ping; a peer that leaves several unanswered is given up.
 *
 * When certificates or keys have changed, the connection is replaced: it ends once all that was
 * written has reached the peer, and frames wait meanwhile.  So none is lost. */
#include "link.h"

#include <holdfast/http.h>
#include <holdfast/log.h>
#include <holdfast/panic.h>
#include <holdfast/tls.h>

#include <endian.h>
#include <event2/bufferevent.h>
#include <event2/dns.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

enum {
    CONTROL_FRAMES_MAX = 256,
    CONTROL_BYTES_MAX = 1024 * 1024,
    BULK_FRAMES_MAX = 16 * 1024, /* as many as a node has writes waiting */
    BULK_BYTES_MAX = 16 * 1024 * 1024,
    UNWRITTEN_MAX = 1024 * 1024, /* above this in the connection's buffer, frames stay queued */
    LINGER_BYTES = 64 * 1024,    /* a queue above this does not linger */
    REST_MIN_MS = 50,            /* doubled with each failure */
    REST_MAX_MS = 1000,
    KEY_TICKS = 8, /* pings until the first cluster key is tried again */
    PINGS_MAX = 4, /* without an answer, spread over the timeout */
    IO_SIZE = 1024 * 1024,
    RESPONSE_HEADERS_MAX = 8 * 1024,
};

static void on_timer(evutil_socket_t fd, short what, void *arg);
static void on_lingered(evutil_socket_t fd, short what, void *arg);

static struct event *new_timer(struct link *link, event_callback_fn callback)
{
    struct event *event = event_new(link->side->base, -1, 0, callback, link);
    require_memory(event != NULL);
    event_priority_set(event, 0);
    return event;
}

void link_init(struct link *link, struct side *side, struct address *to, enum lane lane)
{
    bool control = lane == LANE_CONTROL;
    link->side = side;
    link->to = to;
    link->lane = lane;
    link->rest_ms = REST_MIN_MS;
    link->timer = new_timer(link, on_timer);
    link->linger = new_timer(link, on_lingered);
    frame_queue_init(&link->queue, control ? CONTROL_FRAMES_MAX : BULK_FRAMES_MAX,
                     control ? CONTROL_BYTES_MAX : BULK_BYTES_MAX);
}

static void disconnect(struct link *link)
{
    if (link->bev != NULL) {
        tls_say_end(link->bev);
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

static void set_reachable(struct address *peer, bool reachable)
{
    if (peer->reachable == reachable)
        return;
    peer->reachable = reachable;
    log_info(reachable ? "peer reachable" : "peer unreachable", "peer=%016" PRIx64 " address=%s",
             peer->id, peer->text);
}

/* ---- how a connection ends */

/* The node may queue more meanwhile. */
static void give_back(struct link *link)
{
    const struct network_events *events = &link->side->events;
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
    enter(link, LINK_RESTING, link->rest_ms);
    link->rest_ms = link->rest_ms * 2 < REST_MAX_MS ? link->rest_ms * 2 : REST_MAX_MS;
    link->side->stats.exchanges_failed++;
    link->lost = true;
    side_wake(link->side);
    if (!greeted)
        give_back(link);
}

/* A peer that does not answer is nothing to explain; one with other certificates or keys is. */
static void log_tls(struct link *link)
{
    char why[128];
    if (link->bev == NULL || tls_is_open(link->bev))
        return;
    tls_why_failed(link->bev, why, sizeof why);
    if (why[0] != '\0' && log_due(&link->to->refused_logged_ms))
        log_warn("no TLS connection to a peer",
                 "peer=%016" PRIx64 " address=%s why=\"%s\" check=\"do both nodes have the same "
                 "cluster key, or valid certificates of one CA that name their hosts\"",
                 link->to->id, link->to->text, why);
}

static void lose(struct link *link)
{
    log_tls(link);
    set_reachable(link->to, false);
    fail(link);
}

/* ---- writing */

static void add(struct evbuffer *out, const void *data, size_t size)
{
    require_memory(evbuffer_add(out, data, size) == 0);
}

static void write_greeting(struct link *link)
{
    struct side *side = link->side;
    struct evbuffer *out = bufferevent_get_output(link->bev);
    require_memory(evbuffer_add_printf(out,
                                       "POST /raft/%s HTTP/1.1\r\nHost: %s\r\n"
                                       "Content-Type: application/octet-stream\r\n"
                                       "Connection: Upgrade\r\nUpgrade: " STREAM_PROTOCOL
                                       "\r\n" RAFT_ADDR_HEADER ": %s\r\n"
                                       "Content-Length: %d\r\n\r\n",
                                       link->lane == LANE_CONTROL ? "control" : "bulk",
                                       link->to->text, side->raft_addr, ENVELOPE_SIZE) >= 0);
    body_write(side, link->to->id, NULL, 0, out);
    enter(link, LINK_ASKING, side->config.answer_timeout_ms);
}

static void write_bodies(struct link *link)
{
    struct evbuffer *out = bufferevent_get_output(link->bev);
    while (link->queue.n > 0 && evbuffer_get_length(out) < UNWRITTEN_MAX) {
        uint32_t n, size = htole32((uint32_t)body_size(&link->queue, &n));
        add(out, &size, sizeof size);
        body_write(link->side, link->to->id, &link->queue, n, out);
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
    add(bufferevent_get_output(link->bev), nothing, sizeof nothing);
    link->pings++;
    enter(link, LINK_OPEN, link->side->config.answer_timeout_ms / PINGS_MAX);
    http_write_now(link->bev);
}

/* The peer reads everything up to here, and closes. */
static void end_stream(struct link *link)
{
    tls_say_end(link->bev);
    (void)shutdown(bufferevent_getfd(link->bev), SHUT_WR);
}

static void renew(struct link *link)
{
    link->key = 0;
    enter(link, LINK_RENEWING, link->side->config.answer_timeout_ms);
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
    link_kick(link);
}

/* ---- reading */

struct response {
    int status;
    struct blob *body;
};

/* The value of the header whose line begins with `name`, "" if it is absent or too long. */
static const char *header_of(const char *head, const char *name, char out[32])
{
    const char *at = strcasestr(head, name);
    size_t size = at != NULL ? strcspn(at + strlen(name), "\r") : 0;
    if (size >= 32)
        size = 0;
    memcpy(out, size > 0 ? at + strlen(name) : "", size);
    out[size] = '\0';
    return out;
}

/* False: the response is incomplete.  Status 0: it is invalid. */
static bool read_response(struct evbuffer *in, struct response *response)
{
    char head[RESPONSE_HEADERS_MAX + 1], value[32];
    ev_ssize_t n = evbuffer_copyout(in, head, RESPONSE_HEADERS_MAX);
    head[n > 0 ? n : 0] = '\0';
    char *end = strstr(head, "\r\n\r\n");
    *response = (struct response){ 0 };
    if (end == NULL)
        return n == RESPONSE_HEADERS_MAX;
    end[2] = '\0';
    if (sscanf(head, "HTTP/1.1 %3d ", &response->status) != 1)
        return true;
    size_t head_size = (size_t)(end - head) + 4, size = ENVELOPE_SIZE;
    if (response->status != 101)
        size = strtoul(header_of(head, "\r\nContent-Length: ", value), NULL, 10);
    if (size > PEER_BODY_MAX) {
        response->status = 0;
        return true;
    }
    if (evbuffer_get_length(in) < head_size + size)
        return false;
    response->body = blob_new(size);
    evbuffer_drain(in, head_size);
    evbuffer_remove(in, response->body->data, size);
    return true;
}

static void on_refused(struct link *link, const struct blob *body)
{
    const struct network_events *events = &link->side->events;
    char why[REFUSAL_MAX];
    snprintf(why, sizeof why, "%.*s", (int)body->size, (const char *)body->data);
    for (char *c = why; *c != '\0'; c++) /* it goes to a log */
        if ((unsigned char)*c < ' ')
            *c = ' ';
    link->side->stats.refused_out++;
    if (log_due(&link->to->refused_logged_ms))
        log_warn("a peer refused this node", "peer=%016" PRIx64 " address=%s why=\"%s\"",
                 link->to->id, link->to->text, why);
    events->on_refused(events->arg, link->to->id, why);
}

static bool is_accepted(struct link *link, const struct response *response)
{
    struct sender sender = { .expected = link->to->id };
    raft_id from;
    char why[REFUSAL_MAX];
    return response->status == 101 &&
           body_take(link->side, blob_ref(response->body), &sender, &from, why) != VERDICT_REFUSED;
}

static void on_response(struct link *link, const struct response *response)
{
    set_reachable(link->to, response->status != 0);
    if (response->status == 409)
        on_refused(link, response->body);
    if (response->status == 400 && link->side->config.tls == NULL &&
        log_due(&link->to->refused_logged_ms))
        log_warn("a peer accepts only TLS", "peer=%016" PRIx64 " address=%s check=\"does this node "
                 "lack --cluster-key-file, or --peer-cert, which the others have\"",
                 link->to->id, link->to->text);
    bool accepted = is_accepted(link, response);
    if (link->state != LINK_ASKING)
        return; /* the node has changed the address meanwhile */
    if (accepted) {
        link->rest_ms = REST_MIN_MS;
        enter(link, LINK_OPEN, link->side->config.answer_timeout_ms / PINGS_MAX);
        side_wake(link->side);
    } else {
        fail(link);
    }
}

static void on_read(struct bufferevent *bev, void *arg)
{
    struct link *link = arg;
    struct evbuffer *in = bufferevent_get_input(bev);
    struct response response;
    if (link->state != LINK_ASKING) { /* the answer to a ping */
        evbuffer_drain(in, evbuffer_get_length(in));
        link->pings = 0;
    } else if (read_response(in, &response)) {
        on_response(link, &response);
        blob_unref(response.body);
    }
}

/* ---- connecting */

static void on_connected(struct link *link)
{
    int on = 1;
    /* Without it a second small write waits 40 ms for a delayed acknowledgement. */
    (void)setsockopt(bufferevent_getfd(link->bev), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    bufferevent_priority_set(link->bev, 0); /* a new descriptor has reset it */
    bufferevent_disable(link->bev, EV_WRITE);
    bufferevent_enable(link->bev, EV_READ);
    write_greeting(link);
    http_write_now(link->bev);
}

/* While a new cluster key is handed out, a peer may not have it yet. */
static bool try_next_key(struct link *link)
{
    struct tls *tls = link->side->config.tls;
    if (tls == NULL || tls_is_open(link->bev) || link->key + 1 >= tls_keys(tls))
        return false;
    link->key++;
    disconnect(link);
    side_wake(link->side);
    return true;
}

/* Certificates or keys have changed; or the peer may have got the first key by now. */
static bool must_renew(struct link *link)
{
    const struct tls *tls = link->side->config.tls;
    if (tls == NULL || link->state != LINK_OPEN)
        return false;
    return link->tls_version != tls_version(tls) || (link->key > 0 && ++link->ticks > KEY_TICKS);
}

static void on_event(struct bufferevent *bev, short what, void *arg)
{
    struct link *link = arg;
    (void)bev;
    if (what & BEV_EVENT_CONNECTED) {
        on_connected(link);
    } else if (link->state == LINK_RENEWING) {
        disconnect(link);
        side_wake(link->side);
    } else if (!try_next_key(link)) {
        link->key = 0;
        lose(link);
    }
}

static struct bufferevent *new_connection(struct link *link)
{
    struct tls *tls = link->side->config.tls;
    int options = BEV_OPT_CLOSE_ON_FREE | BEV_OPT_DEFER_CALLBACKS;
    if (tls == NULL)
        return bufferevent_socket_new(link->side->base, -1, options);
    link->tls_version = tls_version(tls);
    link->ticks = 0;
    return tls_connect(tls, link->side->base, link->to->host, link->key, options);
}

static void connect_link(struct link *link)
{
    struct side *side = link->side;
    link->bev = new_connection(link);
    require_memory(link->bev != NULL);
    bufferevent_set_max_single_read(link->bev, IO_SIZE);
    bufferevent_set_max_single_write(link->bev, IO_SIZE);
    bufferevent_setcb(link->bev, on_read, on_written, on_event, link);
    enter(link, LINK_CONNECTING, side->config.connect_timeout_ms);
    if (bufferevent_socket_connect_hostname(link->bev, side->dns, AF_UNSPEC, link->to->host,
                                            link->to->port) != 0)
        enter(link, LINK_CONNECTING, 0); /* fails from the timer: the node is at work now */
}

/* ---- when */

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
    struct link *link = arg;
    (void)fd, (void)what;
    if (link->state == LINK_RESTING) {
        link->state = LINK_CLOSED;
        link_kick(link);
    } else if (must_renew(link)) {
        renew(link);
    } else if (link->state != LINK_OPEN || link->pings == PINGS_MAX) {
        lose(link);
    } else {
        ping(link);
    }
}

void link_push(struct link *link, struct blob *frame, bool urgent)
{
    uint32_t dropped = frame_queue_push(&link->queue, frame);
    link->urgent = link->urgent || urgent;
    if (dropped > 0) {
        link->side->stats.frames_dropped += dropped;
        link->lost = link->lost || !link->overflowed;
        link->overflowed = true;
    }
    side_wake(link->side);
}

static bool may_linger(struct link *link)
{
    return link->linger_ms > 0 && !link->urgent && link->queue.bytes < LINGER_BYTES;
}

void link_kick(struct link *link)
{
    if (!link->side->started || link->queue.n == 0)
        return;
    if (link->state == LINK_CLOSED) {
        connect_link(link);
    } else if (link->state == LINK_OPEN) {
        struct timeval delay = { link->linger_ms / 1000, link->linger_ms % 1000 * 1000 };
        if (!may_linger(link))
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
    link_kick(link);
}

void link_linger(struct link *link, uint32_t ms)
{
    link->linger_ms = ms;
    if (ms == 0)
        link_kick(link);
}

void link_rested(struct link *link)
{
    if (link->state != LINK_RESTING)
        return;
    event_del(link->timer);
    link->state = LINK_CLOSED;
    side_wake(link->side);
}

void link_reset(struct link *link)
{
    link->lost = link->lost || link->state == LINK_OPEN || link->state == LINK_RENEWING;
    disconnect(link);
    link->rest_ms = REST_MIN_MS;
    side_wake(link->side);
}
