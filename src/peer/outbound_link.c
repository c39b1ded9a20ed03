/* outbound_link.c - one outgoing connection to a peer: connecting, sending, detecting a dead peer,
 * and reconnecting with backoff.
 *
 * The connection begins with a greeting: an HTTP upgrade request that identifies this node.  If the
 * peer accepts with status 101, HTTP ends.  The connection then carries batches of frames.  Each
 * batch is called a body, and is prefixed with its size.  No frame is sent before the peer has
 * accepted.  So if a greeting fails, the queued frames have certainly not been sent.
 *
 * A size of 0 is a ping, which the peer answers.  If several pings in a row get no answer, the
 * connection is closed.  On a slow network, pings can be stuck behind a large body, which would
 * make a live peer look dead.  So the peer also answers at regular intervals without having seen a
 * ping, as long as data keeps arriving.
 *
 * When certificates or keys have changed, the connection is replaced without losing frames.  This
 * node stops sending, waits until the peer has read everything and closed its end, and connects
 * again.
 *
 * If the peer had to open the connection (inbound.h), this node switches to a connection of its own
 * as soon as it can connect again, also without losing frames. */
#include <peer/outbound_link.h>

#include <base/log.h>
#include <base/os/clock.h>
#include <base/os/random.h>
#include <base/panic.h>
#include <base/slice.h>
#include <peer/auth_stance.h>
#include <peer/greeting.h>
#include <peer/refusal.h>
#include <tls/tls.h>
#include <wire/frame/envelope.h>

#include <endian.h>
#include <event2/bufferevent.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

enum {
    CONTROL_FRAMES_MAX = 256,
    CONTROL_BYTES_MAX = 1024 * 1024,
    /* The most messages in the queue of the bulk connection.  The queue is long enough for all the
     * client writes that a node may have pending, at one message each. */
    BULK_FRAMES_MAX = 16 * 1024,
    /* The most bytes in the queue of the bulk connection, which carries the large messages.  There
     * is space for three messages of the maximum size, one of each large kind: a log entry, a write
     * that is forwarded to the leader, and the result of a forwarded write. */
    BULK_BYTES_MAX = 3 * PEER_BODY_MAX,
    /* While the connection's output buffer holds this many bytes, further messages stay in the
     * queue. */
    UNWRITTEN_MAX = 1024 * 1024,
    BACKOFF_MIN_MS = 50, /* The first delay before a reconnect.  Each further failure doubles it. */
    BACKOFF_MAX_MS = 1000, /* founder_listens_ms in first_start.c relies on this limit. */
    /* During a rotation of the TLS keys, a peer may lack this node's preferred key, and the link
     * then uses a fallback key.  Such a link reconnects after this many ping intervals, to try the
     * preferred key again. */
    KEY_RETRY_INTERVALS = 8,
    IO_SIZE = 1024 * 1024,
};

static void on_timer(evutil_socket_t fd, short what, void *arg);

void link_init(struct link *link, struct endpoint *endpoint, struct address *to, enum lane lane)
{
    bool control = lane == LANE_CONTROL;
    link->endpoint = endpoint;
    link->to = to;
    link->lane = lane;
    link->full_segments = !control;
    if (control)
        to->control = link;
    link->backoff_ms = BACKOFF_MIN_MS;
    link->timer = http_event_new(endpoint->base, 0, -1, 0, on_timer, link);
    frame_queue_init(&link->queue, control ? CONTROL_FRAMES_MAX : BULK_FRAMES_MAX,
                     control ? CONTROL_BYTES_MAX : BULK_BYTES_MAX);
}

static void disconnect(struct link *link)
{
    struct http_tunnel *tunnel = link->tunnel;
    http_client_cancel(link->greeting);
    http_client_cancel(link->probe);
    link->greeting = NULL;
    link->probe = NULL;
    /* Clear `link->tunnel` before closing the tunnel, so that on_tunnel_closed does not treat the
     * close as a failure. */
    link->tunnel = NULL;
    if (tunnel != NULL) {
        http_tunnel_close(tunnel);
    } else if (link->bev != NULL) {
        tls_close_notify(link->bev);
        bufferevent_free(link->bev);
    }
    link->bev = NULL;
    link->renew_requested = false;
    link->state = LINK_CLOSED;
    link->pings = 0;
    event_del(link->timer);
}

void link_fini(struct link *link)
{
    disconnect(link);
    event_free(link->timer);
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
    peer->failure.refusal = REFUSED_OTHER;
    snprintf(peer->failure.why, sizeof peer->failure.why, "%.*s", (int)sizeof peer->failure.why - 1,
             why);
}

static void note_refusal(struct address *peer, const char *step, const struct refusal *refusal)
{
    note_failure(peer, step, refusal->why.text);
    peer->failure.refusal = refusal->kind;
}

/* Records a failure to reach the peer.  Logs it if the peer was reachable until now.  Later
 * failures are logged only if the reason has changed, and at a limited rate. */
static void note_unreachable(struct address *peer, const char *step, const char *why)
{
    note_failure(peer, step, why);
    bool is_new_reason = strcmp(peer->logged_why, why) != 0;
    if (peer->reachable || (is_new_reason && log_due(&peer->unreachable_logged_ms))) {
        log_info("peer unreachable", "peer=%016" PRIx64 " address=%s step=%s why=\"%s\"", peer->id,
                 peer->text, step, why);
        memcpy(peer->logged_why, peer->failure.why, sizeof peer->logged_why);
    }
    if (peer->reachable)
        peer->unreachable_logged_ms = 0;
    peer->reachable = false;
}

/* ---- Handling a failed connection */

/* Empties the queue, and reports to the node that each frame was never sent.  The node's callback
 * may queue new frames, so the loop handles only as many as were queued at the start. */
static void report_unsent(struct link *link)
{
    const struct network_events *events = &link->endpoint->events;
    for (uint32_t n = link->queue.n; n > 0 && link->queue.n > 0; n--) {
        struct blob *frame = frame_queue_pop(&link->queue);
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

/* Call when `link` has got no response.  A network with a wrong MTU drops large packets, so that
 * only the bulk connection hangs.  If the peer is otherwise well, the next connection therefore
 * tries the other size of TCP segments.  If it is not, the next one uses the full size. */
static void switch_segment_size(struct link *link)
{
    const struct link *control = link->to->control;
    bool is_peer_well = control->state == LINK_OPEN && control->pings <= 1 && !control->cannot_dial;
    if (link->lane != LANE_BULK)
        return;
    link->full_segments = !link->full_segments || !is_peer_well;
    if (!link->full_segments)
        log_recurring(LOG_LEVEL_WARN,
                      "heartbeats reach a peer, but entries do not, so this node "
                      "tries small packets: check the MTU",
                      "peer=%016" PRIx64 " address=%s", link->to->id, link->to->text);
}

static void fail_unreachable(struct link *link, const char *step, const char *why)
{
    note_unreachable(link->to, step, why);
    fail(link);
}

/* ---- Sending */

static void write_bodies(struct link *link)
{
    struct evbuffer *out = bufferevent_get_output(link->bev);
    while (link->queue.n > 0 && evbuffer_get_length(out) < UNWRITTEN_MAX) {
        uint32_t n;
        uint32_t size = htole32((uint32_t)body_size(&link->queue, &n));
        require_memory(evbuffer_add(out, &size, sizeof size) == 0);
        body_write(link->endpoint, link->to->id, &link->queue, n, out);
    }
}

static void send_queued(struct link *link)
{
    link->overflowed = false;
    write_bodies(link);
    http_write_now(link->bev);
}

static void ping(struct link *link)
{
    static const unsigned char nothing[LENGTH_PREFIX_SIZE];
    require_memory(bufferevent_write(link->bev, nothing, sizeof nothing) == 0);
    link->pings++;
    enter(link, LINK_OPEN, link->endpoint->config.response_timeout_ms / PINGS_MAX);
    http_write_now(link->bev);
}

/* Closes the sending direction of the connection.  The peer reads the remaining data, and then
 * closes its side. */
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
    /* libevent calls this some time after the output buffer became empty, so more data may have
     * been added meanwhile. */
    if (evbuffer_get_length(bufferevent_get_output(bev)) == 0) {
        bufferevent_disable(bev, EV_WRITE);
        if (link->state == LINK_RENEWING)
            end_stream(link);
    }
    link_flush(link);
}

/* ---- Reading the peer's answers */

/* Handles the peer's answers (enum answer).  Any byte shows that the peer is alive.  Always returns
 * true, which keeps the connection open. */
static bool read_answers(void *arg, struct evbuffer *in)
{
    struct link *link = arg;
    size_t at = 0, size = evbuffer_get_length(in);
    const unsigned char *bytes = evbuffer_pullup(in, -1);
    require_memory(bytes != NULL || size == 0);
    while (at < size) {
        unsigned char type = bytes[at];
        bool is_call = type >= ANSWER_CALL && type < ANSWER_CALL + (int)LANES;
        size_t answer_size = is_call ? NONCE_ANSWER_SIZE : 1;
        if (answer_size > size - at)
            break;
        if (type == ANSWER_RENEW) {
            link->renew_requested = true;
        } else if (is_call) {
            link->to->call_nonces[type - ANSWER_CALL] =
                little_endian_get(bytes + at + 1, sizeof(uint64_t));
            endpoint_wake(link->endpoint);
        }
        at += answer_size;
    }
    evbuffer_drain(in, at);
    link->pings = 0;
    if (link->state == LINK_RENEWING)
        enter(link, LINK_RENEWING, link->endpoint->config.response_timeout_ms);
    return true;
}

static void on_read(struct bufferevent *bev, void *arg)
{
    read_answers(arg, bufferevent_get_input(bev));
}

static void request_call_back(struct link *link)
{
    link->to->needs_call_back = true;
    endpoint_wake(link->endpoint);
}

static void on_event(struct bufferevent *bev, short what, void *arg)
{
    struct link *link = arg;
    (void)bev, (void)what;
    if (link->state == LINK_RENEWING && link->cannot_dial) {
        /* The old connection has closed as planned, and the link needs a new one.  This node has
         * failed to connect to the peer before (`cannot_dial`), and another failure would drop the
         * queued messages.  So ask the peer to connect to this node instead. */
        disconnect(link);
        enter(link, LINK_CONNECTING, link->endpoint->config.response_timeout_ms);
        request_call_back(link);
    } else if (link->state == LINK_RENEWING) {
        disconnect(link);
        endpoint_wake(link->endpoint);
    } else {
        /* Two or more unanswered pings mean that the connection was hanging (one is normal).  The
         * peer has merely closed it before this node's own timeout expired. */
        if (link->pings > 1)
            switch_segment_size(link);
        link->key = 0;
        fail_unreachable(link, "response", "connection closed");
    }
}

static void on_tunnel_closed(void *arg)
{
    struct link *link = arg;
    if (link->tunnel == NULL)
        return;
    link->tunnel = NULL;
    link->bev = NULL;
    on_event(NULL, BEV_EVENT_EOF, link);
}

/* ---- Connecting */

static void note_reachable(struct link *link)
{
    if (!link->to->reachable)
        log_info("peer reachable", "peer=%016" PRIx64 " address=%s calls_back=%s", link->to->id,
                 link->to->text, link->tunnel != NULL ? "true" : "false");
    link->to->reachable = true;
}

static void become_open(struct link *link)
{
    link->backoff_ms = BACKOFF_MIN_MS;
    link->fallback_key_intervals = 0;
    link->next_probe_key = 0;
    link->nonce = 0;
    enter(link, LINK_OPEN, link->endpoint->config.response_timeout_ms / PINGS_MAX);
    endpoint_wake(link->endpoint);
}

static void on_refused(struct link *link, const struct blob *body)
{
    const struct network_events *events = &link->endpoint->events;
    struct refusal refusal;
    refusal_decode(blob_slice(body), &refusal);
    link->endpoint->stats.refused_out++;
    note_refusal(link->to, "refused", &refusal);
    if (log_due(&link->to->refused_logged_ms))
        log_recurring(LOG_LEVEL_WARN, "a peer refused this node",
                      "peer=%016" PRIx64 " address=%s why=\"%s\"", link->to->id, link->to->text,
                      refusal.why.text);
    events->on_refused(events->arg, link->to->id, &refusal);
}

bool link_has_other_process(const struct link *link, uint64_t process)
{
    const struct address *peer = link->to;
    return process != 0 && process != peer->process && peer->heard_ms != 0 &&
           clock_monotonic_ms() < peer->heard_ms + link->endpoint->config.response_timeout_ms;
}

/* Returns true if the peer's address leads to a second process of the peer.  The first one can
 * then be reached only by asking it to call back. */
static bool has_reached_duplicate(struct link *link, const struct http_client_response *response)
{
    if (!link_has_other_process(link, greeting_process(link->endpoint, link->to->id, response)))
        return false;
    note_failure(link->to, "response", "another process of this member is still connected");
    request_call_back(link);
    return true;
}

/* Takes over the connection from the HTTP client, after the peer has replied with status 101.  Then
 * checks the peer's identity, which the reply's body states.  Returns false if the peer is not
 * accepted. */
static bool upgrade(struct link *link, const struct http_client_response *response)
{
    struct sender sender = { .expected = link->to->id };
    raft_id from;
    struct refusal refusal;
    link->bev = response->connection;
    bufferevent_set_max_single_read(link->bev, IO_SIZE);
    bufferevent_set_max_single_write(link->bev, IO_SIZE);
    bufferevent_setcb(link->bev, on_read, on_written, on_event, link);
    bufferevent_disable(link->bev, EV_WRITE);
    if (has_reached_duplicate(link, response))
        return false;
    enum verdict verdict =
        body_deliver(link->endpoint, blob_ref(response->body), &sender, &from, &refusal);
    if (verdict == VERDICT_REFUSED) {
        note_refusal(link->to, "rejected", &refusal);
        return false;
    }
    return true;
}

static void update_hint(struct link *link, const struct http_client_response *response, bool worked)
{
    if (response->remote.size > 0)
        link->to->hint = (struct http_client_hint){ response->remote, worked };
}

static const char *const steps[] = { [HTTP_CLIENT_RESOLVE] = "resolve",
                                     [HTTP_CLIENT_CONNECT] = "connect",
                                     [HTTP_CLIENT_HANDSHAKE] = "tls",
                                     [HTTP_CLIENT_UNTRUSTED] = "tls",
                                     [HTTP_CLIENT_RESPONSE] = "response" };

bool link_next_key(const struct link *link, const struct http_client_response *response,
                   unsigned *key)
{
    if (response->failure != HTTP_CLIENT_UNTRUSTED && response->failure != HTTP_CLIENT_HANDSHAKE)
        return false;
    *key += 1;
    return *key < tls_key_count(link->endpoint->config.tls);
}

static void on_no_response(struct link *link, const struct http_client_response *response)
{
    if (link_next_key(link, response, &link->key)) {
        disconnect(link);
        endpoint_wake(link->endpoint);
        return;
    }
    if (response->failure == HTTP_CLIENT_UNTRUSTED && log_due(&link->to->refused_logged_ms))
        log_recurring(
            LOG_LEVEL_WARN, "no TLS connection to a peer",
            "peer=%016" PRIx64 " address=%s why=\"%s\" check=\"do both nodes have the same "
            "cluster key, or valid certificates of one CA that name their hosts; a running "
            "cluster gets them with --optional=peer-tls\"",
            link->to->id, link->to->text, response->why);
    link->key = 0;
    update_hint(link, response, false);
    if (response->failure == HTTP_CLIENT_HANDSHAKE || response->failure == HTTP_CLIENT_RESPONSE) {
        /* The TCP connection succeeded, but the exchange did not finish.  The network may be
         * dropping large packets, such as those that carry TLS certificates. */
        switch_segment_size(link);
    }
    request_call_back(link);
    fail_unreachable(link, steps[response->failure], response->why);
}

/* Handles an answer from a program other than a Holdfast node, such as a router or a proxy, at the
 * peer's address.  The answer is recorded as a failure to connect, through the callback `note`. */
static void note_other_server(struct link *link, const struct http_client_response *response,
                              void (*note)(struct address *, const char *, const char *))
{
    char why[64];
    snprintf(why, sizeof why, "another program answers there, with status %d", response->status);
    note(link->to, "protocol", why);
    update_hint(link, response, false);
    if (response->status == 101)
        bufferevent_free(response->connection);
}

/* Records and logs why the peer answered this node's upgrade request with a status other than
 * 101. */
static void on_rejected(struct link *link, const struct http_client_response *response)
{
    struct address *peer = link->to;
    char why[64];
    if (response->status == 409) {
        on_refused(link, response->body);
    } else if (response->status == 403 && link->endpoint->config.tls != NULL) {
        note_failure(peer, "tls", "this node's certificate does not name its raft address");
        if (log_due(&peer->refused_logged_ms))
            log_recurring(LOG_LEVEL_WARN, "a peer refused this node's certificate",
                          "peer=%016" PRIx64
                          " address=%s check=\"does it name the host of --raft-addr, "
                          "and after a move also the previous host\"",
                          peer->id, peer->text);
    } else if (response->status == 400 && link->endpoint->config.tls == NULL) {
        note_failure(peer, "tls", "the peer accepts only TLS");
        if (log_due(&peer->refused_logged_ms))
            log_recurring(LOG_LEVEL_WARN, "a peer accepts only TLS",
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
    if (!greeting_is_answered_by_node(response)) {
        note_other_server(link, response, note_unreachable);
        request_call_back(link);
        fail(link);
        return;
    }
    note_reachable(link);
    link->cannot_dial = false;
    link->nonce = 0;
    if (response->status != 101)
        on_rejected(link, response);
    bool accepted = response->status == 101 && upgrade(link, response);
    if (link->state != LINK_CONNECTING || link->greeting != NULL) {
        /* The link was reset while the response was handled above, because a callback into the node
         * changed the peer's address.  So the response no longer applies. */
        return;
    }
    update_hint(link, response, accepted);
    if (accepted) {
        link->to->failure.step = NULL;
        become_open(link);
        /* Handle any data that arrived together with the HTTP response. */
        on_read(link->bev, link);
    } else {
        fail(link);
    }
}

/* Starts an HTTP POST to the peer.  The body has no messages, only the header (envelope) that names
 * the sender and the receiver.  `key` is the index of the TLS key to use.  To open a lasting
 * connection, pass the HTTP header lines for the upgrade in `upgrade`.  To only test the peer's
 * address, pass "". */
static struct http_client *post_envelope(struct link *link, unsigned key, const char *upgrade,
                                         http_client_fn *done, void *arg)
{
    struct endpoint *endpoint = link->endpoint;
    /* 384 bytes are enough for all header names, and for the values other than the address. */
    char headers[ADDRESS_MAX + 384];
    unsigned char envelope[ENVELOPE_SIZE];
    body_envelope(endpoint, link->to->id, 0, envelope);
    snprintf(headers, sizeof headers,
             "Content-Type: application/octet-stream\r\n%s%s" RAFT_ADDR_HEADER
             ": %s\r\n" PROCESS_HEADER ": %s\r\n",
             upgrade, auth_stance_headers(auth_stance_own(endpoint)).text, endpoint->raft_addr,
             endpoint->process);
    struct http_client_request request = {
        .address = link->to->text,
        .hint = link->to->hint,
        .tls = endpoint->config.tls,
        .key = key,
        .method = "POST",
        .path = link->lane == LANE_CONTROL ? "/raft/control" : "/raft/bulk",
        .headers = headers,
        .body = slice_of(envelope, sizeof envelope),
        .upgrade_size = upgrade[0] != '\0' ? ENVELOPE_SIZE : 0,
        .response_max = PEER_BODY_MAX,
        .connect_timeout_ms = endpoint->config.connect_timeout_ms,
        .response_timeout_ms = endpoint->config.response_timeout_ms,
        /* Probes and call backs always use small segments. */
        .full_segments = done == on_response && link->full_segments,
    };
    return http_client_start(endpoint->base, &request, done, arg);
}

struct http_client *link_greet(struct link *link, unsigned key, uint64_t nonce,
                               http_client_fn *done, void *arg)
{
    char upgrade[96] = "Connection: Upgrade\r\nUpgrade: " STREAM_PROTOCOL "\r\n";
    size_t used = strlen(upgrade);
    if (nonce != 0)
        snprintf(upgrade + used, sizeof upgrade - used, NONCE_HEADER ": %016" PRIx64 "\r\n", nonce);
    return post_envelope(link, key, upgrade, done, arg);
}

/* Starts to connect to the peer.
 *
 * If `link->cannot_dial` is set, this node failed to connect last time, and the peer had to open
 * the connection.  This attempt will probably fail too, which can take seconds.  So in parallel,
 * ask the peer to open a connection.  That request goes over a connection on which the peer sends
 * to this node. */
static void connect_link(struct link *link)
{
    link->tls_generation = endpoint_tls_generation(link->endpoint);
    link->state = LINK_CONNECTING;
    link->greeting = link_greet(link, link->key, 0, on_response, link);
    if (link->cannot_dial)
        request_call_back(link);
}

/* ---- Sending on a connection that the peer has opened (inbound.h) */

uint64_t link_nonce(struct link *link)
{
    while (link->nonce == 0 && link->bev == NULL)
        random_bytes(&link->nonce, sizeof link->nonce);
    return link->nonce;
}

void link_adopt(struct link *link, struct http_request *request)
{
    struct http_tunnel_events events = { read_answers, on_tunnel_closed, link, on_written };
    disconnect(link);
    link->tunnel = endpoint_upgrade(link->endpoint, link->to->id, request, &events);
    if (link->tunnel == NULL)
        return;
    link->bev = http_tunnel_connection(link->tunnel);
    link->tls_generation = endpoint_tls_generation(link->endpoint);
    link->cannot_dial = true;
    note_reachable(link);
    become_open(link);
}

/* Handles the result of a probe, a request that tests whether this node can connect to the peer
 * again.  Clears `cannot_dial` if the probe has succeeded. */
static void on_probed(void *arg, const struct http_client_response *response)
{
    struct link *link = arg;
    link->probe = NULL;
    update_hint(link, response, response->status == 200);
    if (response->failure != HTTP_CLIENT_OK) {
        note_failure(link->to, steps[response->failure], response->why);
    } else if (!greeting_is_answered_by_node(response)) {
        note_other_server(link, response, note_failure);
    } else if (!has_reached_duplicate(link, response)) {
        link->cannot_dial = false;
    }
}

/* ---- Timers and flushing */

/* Returns true if the open connection should be replaced by a new one.  Call once per ping
 * interval. */
static bool must_renew(struct link *link)
{
    if (link->state != LINK_OPEN)
        return false;
    if (link->tls_generation != endpoint_tls_generation(link->endpoint))
        return true;
    bool was_opened_by_peer = link->tunnel != NULL;
    bool can_connect_to_peer = !link->cannot_dial;
    if (was_opened_by_peer)
        return link->renew_requested || can_connect_to_peer;
    if (link->key == 0)
        return false;
    /* This connection uses a fallback TLS key.  Retry the preferred key after a while, because the
     * peer may have received it in the meantime. */
    link->fallback_key_intervals++;
    return link->fallback_key_intervals > KEY_RETRY_INTERVALS;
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
    } else if (link->state != LINK_OPEN || link->pings == PINGS_MAX) {
        switch_segment_size(link);
        fail_unreachable(link, "response", "no response: timed out");
    } else {
        ping(link);
        /* If the peer opened the connection, send a probe. */
        if (link->tunnel != NULL && link->probe == NULL) {
            /* While TLS keys are being rotated, the peer may know only one of this node's keys.  So
             * each probe tries the next key.  The TLS code takes `next_probe_key` modulo the number
             * of keys. */
            link->probe = post_envelope(link, link->next_probe_key++, "", on_probed, link);
        }
    }
}

void link_push(struct link *link, struct blob *frame)
{
    uint32_t dropped = frame_queue_push(&link->queue, frame);
    if (dropped > 0) {
        link->endpoint->stats.frames_dropped += dropped;
        link->lost = link->lost || !link->overflowed;
        link->overflowed = true;
    }
    endpoint_wake(link->endpoint);
}

void link_flush(struct link *link)
{
    if (!link->endpoint->started)
        return;
    if (link->state == LINK_CLOSED && link->queue.n > 0)
        connect_link(link);
    else if (link->state == LINK_OPEN && link->queue.n > 0)
        send_queued(link);
}

uint64_t link_backlog(const struct link *link)
{
    return link->queue.bytes +
           (link->bev != NULL ? evbuffer_get_length(bufferevent_get_output(link->bev)) : 0);
}

void link_end_backoff(struct link *link)
{
    if (link->cannot_dial && link->state == LINK_CONNECTING)
        request_call_back(link);
    if (link->state != LINK_BACKOFF)
        return;
    event_del(link->timer);
    link->state = LINK_CLOSED;
    endpoint_wake(link->endpoint);
}

void link_test(struct link *link)
{
    if (link->state != LINK_OPEN || link->pings == PINGS_MAX)
        return;
    link->pings = PINGS_MAX - 1;
    ping(link);
}

void link_reset(struct link *link)
{
    link->lost = link->lost || link->state == LINK_OPEN || link->state == LINK_RENEWING;
    disconnect(link);
    link->cannot_dial = false;
    link->nonce = 0;
    link->backoff_ms = BACKOFF_MIN_MS;
    endpoint_wake(link->endpoint);
}
