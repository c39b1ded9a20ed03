/* inbound.c - accepts peers' connections on the raft port, and receives their messages.
 *
 * A peer opens a connection with a greeting, which is an HTTP upgrade request.  After the upgrade,
 * the peer sends a series of *bodies*.  A body is a batch of messages, and has a length prefix.
 * Tools and tests may instead send one body in a plain POST.
 *
 * Each connection carries messages in one direction only.  This node sends its replies on a
 * separate connection (outbound_link.c).  So if an attacker connects and replays a peer's recorded
 * messages, the replies go to the real peer, and not to the attacker.
 *
 * inbound.h, "Calling back", describes what happens if only one of two nodes can connect. */
#include <peer/inbound.h>

#include <auth/stance.h>
#include <base/blob.h>
#include <base/encoding/json.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <base/log.h>
#include <base/os/address.h>
#include <base/os/clock.h>
#include <base/panic.h>
#include <base/slice.h>
#include <dial/http_client.h>
#include <peer/auth_stance.h>
#include <peer/greeting.h>
#include <peer/outbound_link.h>
#include <peer/peer.h>
#include <peer/refusal.h>
#include <raft/raft.h>
#include <tls/tls.h>
#include <wire/frame/envelope.h>
#include <wire/node_identity.h>

#include <endian.h>
#include <event2/bufferevent.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* A sender closes its connection if it gets no answer for `response_timeout_ms`.  So while data
 * keeps arriving, the receiver sends ANSWER_PROGRESS this many times within that period. */
enum { ANSWERS_PER_TIMEOUT = 8 };

static const char json[] = "application/json";
static const char octets[] = "application/octet-stream";

/* One connection on which this node receives a peer's messages. */
struct stream {
    TAILQ_ENTRY(stream) link;
    struct endpoint *endpoint;
    const struct peer_table *peers;
    struct bufferevent *bev;
    /* The HTTP server's handle for the upgraded connection.  The handle owns `bev`.
     *
     * NULL if the peer could not connect, and asked this node to open the connection instead.  The
     * stream itself then owns `bev`. */
    struct http_tunnel *tunnel;
    /* The last value of endpoint_tls_generation that this stream has seen.  check_tls compares it
     * with the current value, to notice new certificates or keys.  Used only if this node opened
     * the connection. */
    unsigned tls_generation;
    struct sender sender;
    enum lane lane;
    bool pinged; /* True if a ping has arrived and has not been answered yet. */
    /* The bytes buffered for a batch of messages that is still incomplete. */
    size_t buffered_bytes;
    uint64_t answered_ms;
};

/* Formats the JSON body of an HTTP error on the raft port.  `code` and `message` always come from
 * this program and contain no special characters, so they need no JSON escaping. */
size_t inbound_error_body(void *transport, int status, const char *code, const char *message,
                          char *out, size_t size)
{
    (void)transport;
    (void)status;
    int n = snprintf(out, size,
                     "{\"error\":{\"code\":\"%s\",\"message\":\"%s\",\"hint\":\"this port is for "
                     "the nodes of the cluster; clients use the HTTP address\"}}\n",
                     code, message);
    if (n < 0)
        return 0;
    return (size_t)n < size ? (size_t)n : size - 1;
}

static void reply_error(struct http_request *request, int status, const char *code,
                        const char *message)
{
    static const struct http_header allow = { "Allow", "POST" };
    char body[512];
    size_t size = inbound_error_body(NULL, status, code, message, body, sizeof body);
    http_reply(request, status, json, &allow, status == 405 ? 1 : 0, slice_of(body, size));
}

static void reply_refusal(struct http_request *request, const struct refusal *refusal)
{
    struct json body;
    refusal_encode(refusal, &body);
    http_reply(request, 409, json, NULL, 0, json_slice(&body));
    json_fini(&body);
}

bool inbound_is_for_peers(const struct http_request *request)
{
    struct slice path = http_request_path(request);
    return slice_equal(path, slice_text("/raft/control")) ||
           slice_equal(path, slice_text("/raft/bulk"));
}

void inbound_refuse(struct http_request *request)
{
    reply_error(request, 404, "no_route", "there is nothing at this path");
}

static bool check_method_and_type(struct http_request *request)
{
    const char *type = http_request_header(request, "Content-Type");
    if (http_request_method(request) != HTTP_POST)
        reply_error(request, 405, "method_not_allowed", "this path takes POST");
    else if (type == NULL || strcasecmp(type, octets) != 0)
        reply_error(request, 415, "unsupported_media_type",
                    "the content type must be application/octet-stream");
    else
        return true;
    return false;
}

/* ---- Reading from established connections */

static void answer(struct stream *stream, const unsigned char *bytes, size_t size)
{
    require_memory(bufferevent_write(stream->bev, bytes, size) == 0);
    http_write_now(stream->bev);
}

/* Discards whole runs of 64 pings from the start of `input`, so that a flood of pings costs little
 * CPU time.  The caller reads any remaining pings.  A ping is just a length prefix of zero. */
static void skip_pings(struct evbuffer *input)
{
    static const unsigned char pings[64 * LENGTH_PREFIX_SIZE];
    unsigned char next[sizeof pings];
    while (evbuffer_copyout(input, next, sizeof next) == sizeof next &&
           memcmp(next, pings, sizeof next) == 0)
        evbuffer_drain(input, sizeof next);
}

/* Removes the next body from `input` and returns it.  If pings precede the body, skips them and
 * sets `stream->pinged`.
 *
 * Returns NULL if no complete body has arrived yet.  If a length prefix is too large, sets
 * `*invalid` and returns NULL. */
static struct blob *next_body(struct stream *stream, struct evbuffer *input, bool *invalid)
{
    uint32_t size;
    while (evbuffer_copyout(input, &size, LENGTH_PREFIX_SIZE) == LENGTH_PREFIX_SIZE) {
        size = le32toh(size);
        *invalid = size > PEER_BODY_MAX;
        if (*invalid || evbuffer_get_length(input) < LENGTH_PREFIX_SIZE + size)
            return NULL;
        evbuffer_drain(input, LENGTH_PREFIX_SIZE);
        if (size > 0) {
            struct blob *body = blob_new(size);
            evbuffer_remove(input, body->data, size);
            return body;
        }
        stream->pinged = true;
        skip_pings(input);
    }
    return NULL;
}

/* Sends one byte back to the peer, to show that this node is still reading the connection.  The
 * byte answers all pings that were just read.
 *
 * On a slow link, the peer's pings can be stuck behind large messages.  So as long as any input
 * arrives, the byte is also sent at regular intervals, even if no ping was read. */
static void report_progress(struct stream *stream)
{
    uint64_t now_ms = clock_monotonic_ms();
    uint32_t every_ms = stream->endpoint->config.response_timeout_ms / ANSWERS_PER_TIMEOUT;
    if (stream->pinged || now_ms >= stream->answered_ms + every_ms) {
        answer(stream, &(unsigned char){ ANSWER_PROGRESS }, 1);
        stream->answered_ms = now_ms;
    }
    stream->pinged = false;
}

/* Returns true if the process that sends on `stream` has been replaced by another process with the
 * same member id.  Tools and tests name no process, and are never replaced. */
static bool is_replaced(const struct stream *stream, const struct peer_links *peer)
{
    return peer != NULL && stream->sender.process != 0 &&
           stream->sender.process != peer->address.process;
}

/* Handles the data that has arrived on a connection.  Returns false if the connection must be
 * closed, because the sender or its data is rejected. */
static bool on_input(void *arg, struct evbuffer *input)
{
    struct stream *stream = arg;
    bool invalid = false;
    raft_id from;
    struct refusal refusal;
    if (is_replaced(stream, peer_table_find(stream->peers, stream->sender.expected)))
        return false;
    for (struct blob *body; (body = next_body(stream, input, &invalid)) != NULL;)
        if (body_deliver(stream->endpoint, body, &stream->sender, &from, &refusal) !=
            VERDICT_ACCEPTED)
            return false;
    if (invalid)
        return false;
    report_progress(stream);
    stream->buffered_bytes = evbuffer_get_length(input);
    struct peer_links *peer = peer_table_find(stream->peers, stream->sender.expected);
    if (peer != NULL && stream->sender.process != 0)
        peer->address.heard_ms = clock_monotonic_ms();
    if (peer != NULL && stream->buffered_bytes > 0)
        peer->partial_read_ms = clock_monotonic_ms();
    return true;
}

static bool has_stream(const struct endpoint *endpoint, const struct sender *sender)
{
    const struct stream *stream;
    TAILQ_FOREACH (stream, &endpoint->streams, link)
        if (stream->sender.expected == sender->expected &&
            stream->sender.process == sender->process)
            return true;
    return false;
}

static void on_close(void *arg)
{
    struct stream *stream = arg;
    struct peer_links *peer = peer_table_find(stream->peers, stream->sender.expected);
    TAILQ_REMOVE(&stream->endpoint->streams, stream, link);
    if (peer != NULL && peer->address.process == stream->sender.process &&
        !has_stream(stream->endpoint, &stream->sender))
        peer->address.heard_ms = 0;
    free(stream);
}

static void close_stream(struct stream *stream)
{
    if (stream->tunnel != NULL) {
        http_tunnel_close(stream->tunnel);
        return;
    }
    tls_close_notify(stream->bev);
    bufferevent_free(stream->bev);
    on_close(stream);
}

void inbound_close_all(struct endpoint *endpoint)
{
    struct stream *stream, *next;
    TAILQ_FOREACH_SAFE (stream, &endpoint->streams, link, next)
        close_stream(stream);
}

/* Closes one incoming connection (stream) from the peer `from`, if that peer already has
 * PEER_STREAMS_MAX of them.  The aim is to bound memory, so the stream that buffers the most bytes
 * is closed.  On a tie, the oldest is closed. */
static void limit_streams(struct endpoint *endpoint, raft_id from)
{
    struct stream *stream, *largest = NULL;
    uint32_t n = 0;
    TAILQ_FOREACH (stream, &endpoint->streams, link) {
        if (stream->sender.expected != from)
            continue;
        n++;
        if (largest == NULL || stream->buffered_bytes > largest->buffered_bytes)
            largest = stream;
    }
    if (n >= PEER_STREAMS_MAX)
        close_stream(largest);
}

/* If a peer replaces a connection that still looks open here, then something between the nodes has
 * cut it, such as a firewall that has lost its table.  The connections to that peer are probably
 * cut too, and their pings would take seconds to show that. */
static void test_links_if_replaced(struct endpoint *endpoint, struct peer_links *peer,
                                   enum lane lane)
{
    const struct stream *old;
    TAILQ_FOREACH (old, &endpoint->streams, link) {
        if (old->sender.expected != peer->address.id || old->lane != lane)
            continue;
        for (int i = 0; i < LANES; i++)
            link_test(&peer->links[i]);
        return;
    }
}

static struct stream *add_stream(struct endpoint *endpoint, const struct peer_table *peers,
                                 const struct sender *sender, enum lane lane)
{
    limit_streams(endpoint, sender->expected);
    struct stream *stream = memory_new(sizeof *stream);
    stream->endpoint = endpoint;
    stream->peers = peers;
    stream->sender = *sender;
    stream->lane = lane;
    stream->answered_ms = clock_monotonic_ms();
    TAILQ_INSERT_TAIL(&endpoint->streams, stream, link);
    struct peer_links *peer = peer_table_find(peers, sender->expected);
    if (peer != NULL && sender->process != 0) {
        peer->address.process = sender->process;
        peer->address.heard_ms = stream->answered_ms;
    }
    return stream;
}

/* ---- Calling back: connections that the receiver of the messages opens (inbound.h) */

/* Asks `peer` to open a control or bulk connection (`lane`).  The peer must present the random
 * number `nonce` on the new connection.
 *
 * The request travels backward, as an answer, on a connection that brings the peer's messages to
 * this node.  That connection must be still active, and come from the peer's current address. */
static void request_call_back(struct endpoint *endpoint, const struct peer_links *peer,
                              enum lane lane, uint64_t nonce)
{
    struct stream *stream;
    TAILQ_FOREACH (stream, &endpoint->streams, link) {
        if (stream->sender.expected != peer->address.id || is_replaced(stream, peer))
            continue;
        bool has_current_address = strcmp(stream->sender.raft_addr, peer->address.text) == 0;
        bool is_active =
            clock_monotonic_ms() < stream->answered_ms + endpoint->config.response_timeout_ms;
        if (has_current_address && is_active) {
            unsigned char bytes[NONCE_ANSWER_SIZE] = { (unsigned char)(ANSWER_CALL + (int)lane) };
            little_endian_put(bytes + 1, nonce, sizeof nonce);
            answer(stream, bytes, sizeof bytes);
            return;
        }
    }
}

/* If this node's TLS certificates or keys have changed since the last check, asks the peer to
 * replace the connection.  Closing it here could lose messages that the peer has already sent.
 *
 * Returns false if the new TLS settings no longer accept the peer. */
static bool check_tls(struct stream *stream)
{
    unsigned generation = endpoint_tls_generation(stream->endpoint);
    if (stream->tls_generation == generation)
        return true;
    stream->tls_generation = generation;
    answer(stream, &(unsigned char){ ANSWER_RENEW }, 1);
    return tls_is_accepted(stream->endpoint->config.tls, stream->bev);
}

/* Reads from a connection that this node opened because the peer asked for one.  Closes the
 * connection if the peer's credentials or messages are rejected. */
static void on_reverse_connection_read(struct bufferevent *bev, void *arg)
{
    struct stream *stream = arg;
    if (check_tls(stream) && on_input(stream, bufferevent_get_input(bev)))
        return;
    /* Close this node's other connections to the rejected peer too.  Otherwise the peer would use
     * them to ask for a new connection, be rejected again, and so on in an endless loop. */
    struct peer_links *peer = peer_table_find(stream->peers, stream->sender.expected);
    for (int lane = 0; peer != NULL && lane < LANES; lane++)
        link_reset(&peer->links[lane]);
    close_stream(stream);
}

static void on_reverse_connection_event(struct bufferevent *bev, short what, void *arg)
{
    (void)bev, (void)what;
    close_stream(arg);
}

/* Starts receiving the peer's messages on a connection that this node opened at the peer's request.
 * Takes over the connection of `response`. */
static void adopt_connection(const struct peer_call *call,
                             const struct http_client_response *response)
{
    struct endpoint *endpoint = call->link->endpoint;
    struct bufferevent *bev = response->connection;
    struct sender sender = { .expected = call->link->to->id };
    sender.process = greeting_process(endpoint, sender.expected, response);
    if (link_has_other_process(call->link, sender.process)) {
        bufferevent_free(bev);
        return;
    }
    struct stream *stream = add_stream(endpoint, call->peers, &sender, call->link->lane);
    /* Use `response_timeout_ms` as the read timeout.  A live peer sends several pings in that time,
     * so the timeout fires only if the peer is gone. */
    uint32_t ms = endpoint->config.response_timeout_ms;
    stream->bev = bev;
    stream->tls_generation = call->tls_generation;
    bufferevent_setcb(bev, on_reverse_connection_read, NULL, on_reverse_connection_event, stream);
    bufferevent_set_timeouts(bev, &(struct timeval){ ms / 1000, ms % 1000 * 1000 }, NULL);
    /* Handle any data that arrived together with the HTTP response. */
    on_reverse_connection_read(bev, stream);
}

/* ---- Handling the HTTP request that opens a connection */

/* Returns true if the sender's TLS certificate is valid both for the host that the sender
 * advertises, and for the host that this node has on record for the sender's member id.  This keeps
 * a member from using its own valid certificate to impersonate another member. */
static bool certificate_matches(const struct peer_links *peer, struct http_request *request,
                                const struct sender *sender)
{
    char host[256];
    struct error_text ignored;
    uint16_t port;
    if (peer != NULL && !http_request_matches_host(request, peer->address.host))
        return false;
    return sender->raft_addr[0] == '\0' ||
           (address_parse(sender->raft_addr, true, host, &port, &ignored) &&
            http_request_matches_host(request, host));
}

/* Returns true if the sender's certificate is acceptable.  Otherwise replies with status 403 and
 * returns false. */
static bool check_certificate(struct endpoint *endpoint, const struct peer_links *peer,
                              struct http_request *request, const struct sender *sender)
{
    if (certificate_matches(peer, request, sender))
        return true;
    if (log_due(&endpoint->refusal_logged_ms))
        log_recurring(LOG_LEVEL_WARN, "refused a peer whose certificate does not name its host",
                      "raft_addr=%s", sender->raft_addr);
    reply_error(request, 403, "forbidden",
                "the certificate of this node does not name the host of its raft address");
    return false;
}

/* Returns true unless another process of the sender is connected and alive.  Otherwise replies with
 * a refusal. */
static bool check_process(struct endpoint *endpoint, const struct peer_links *peer,
                          struct http_request *request, const struct sender *sender)
{
    struct refusal refusal;
    if (!link_has_other_process(&peer->links[LANE_CONTROL], sender->process))
        return true;
    refusal_set(
        &refusal, REFUSED_DUPLICATE,
        "another process with this node's id is connected from %s; if one of the two runs on a "
        "copy of the other's data directory, stop it",
        peer->address.text);
    if (log_due(&endpoint->refusal_logged_ms))
        log_recurring(LOG_LEVEL_WARN, "two processes run as one member, and only one is accepted",
                      "peer=%016" PRIx64 " accepted=%s refused=%s", peer->address.id,
                      peer->address.text, sender->raft_addr);
    reply_refusal(request, &refusal);
    return false;
}

bool inbound_check_auth(struct endpoint *endpoint, struct http_request *request)
{
    struct refusal refusal;
    char from[HTTP_PEER_MAX] = "";
    if (auth_stance_admits(endpoint, request, &refusal))
        return true;
    http_request_peer(request, from);
    if (log_due(&endpoint->refusal_logged_ms))
        log_recurring(LOG_LEVEL_WARN, "refused a peer, so that no client can bypass its login",
                      "from=%s why=\"%s\"", from, refusal.why.text);
    reply_refusal(request, &refusal);
    return false;
}

/* Checks the sender's certificate, stance and process.  If a check fails, replies with an error and
 * returns false.
 *
 * Call this before body_deliver, which gives the sender's advertised Raft address to the node.  The
 * node may then store that address without further checks. */
static bool check_sender(struct endpoint *endpoint, const struct peer_table *peers,
                         struct http_request *request, const struct sender *sender)
{
    struct envelope envelope;
    const char *error;
    if (auth_stance_admits_nobody(endpoint))
        return inbound_check_auth(endpoint, request);
    if (envelope_decode(http_request_body(request), &envelope, &error) != OK) {
        /* Let a malformed envelope pass.  body_deliver refuses it later, and gives the reason. */
        return true;
    }
    const struct peer_links *peer = peer_table_find(peers, envelope.from);
    if (!check_certificate(endpoint, peer, request, sender))
        return false;
    /* A node of another cluster must get the node's own refusal, which may fence it. */
    if (envelope.cluster != endpoint->config.cluster)
        return true;
    return inbound_check_auth(endpoint, request) &&
           (peer == NULL || check_process(endpoint, peer, request, sender));
}

void inbound_report_turned_away(const struct endpoint *endpoint, const char *from)
{
    if (endpoint->started && endpoint->events.on_turned_away != NULL)
        endpoint->events.on_turned_away(endpoint->events.arg, from);
}

static enum lane lane_of(const struct http_request *request)
{
    bool is_bulk = slice_equal(http_request_path(request), slice_text("/raft/bulk"));
    return is_bulk ? LANE_BULK : LANE_CONTROL;
}

static void open_stream(struct endpoint *endpoint, const struct peer_table *peers,
                        struct http_request *request, const struct sender *sender)
{
    struct stream *stream = add_stream(endpoint, peers, sender, lane_of(request));
    struct http_tunnel_events events = { on_input, on_close, stream, NULL };
    stream->tunnel = endpoint_upgrade(endpoint, sender->expected, request, &events);
    if (stream->tunnel == NULL) {
        on_close(stream);
        return;
    }
    stream->bev = http_tunnel_connection(stream->tunnel);
}

static void accept_call(struct peer_links *peer, struct http_request *request, const char *text)
{
    struct link *link = &peer->links[lane_of(request)];
    uint64_t nonce;
    if (link->nonce != 0 && text_read_id(slice_text(text), &nonce) && nonce == link->nonce)
        link_adopt(link, request);
    else
        reply_error(request, 403, "forbidden", "this node does not expect a call with this nonce");
}

static void accept_body(struct endpoint *endpoint, const struct peer_table *peers,
                        struct http_request *request, const struct sender *sender)
{
    struct peer_links *peer = peer_table_find(peers, sender->expected);
    const char *upgrade = http_request_header(request, "Upgrade");
    const char *nonce = http_request_header(request, NONCE_HEADER);
    unsigned char envelope[ENVELOPE_SIZE];
    for (int i = 0; i < LANES && nonce == NULL; i++)
        link_end_backoff(&peer->links[i]);
    peer->has_greeted = true;
    peer->auth_stance = auth_stance_of(request) & STANCE_OF_FLAGS;
    http_request_trust(request);
    if (upgrade == NULL || strcasecmp(upgrade, STREAM_PROTOCOL) != 0) {
        const struct http_header process = { PROCESS_HEADER, endpoint->process };
        body_envelope(endpoint, peer->address.id, 0, envelope);
        http_reply(request, 200, octets, &process, 1, slice_of(envelope, sizeof envelope));
    } else if (nonce != NULL) {
        accept_call(peer, request, nonce);
    } else {
        test_links_if_replaced(endpoint, peer, lane_of(request));
        open_stream(endpoint, peers, request, sender);
    }
}

void inbound_request(struct endpoint *endpoint, const struct peer_table *peers,
                     struct http_request *request)
{
    /* A node that accepts no peer says so in answer to every request. */
    if (http_request_method(request) != HTTP_POST && !inbound_check_auth(endpoint, request))
        return;
    if (!auth_stance_admits_nobody(endpoint) && !check_method_and_type(request))
        return;
    struct refusal refusal;
    raft_id from;
    const char *raft_addr = http_request_header(request, RAFT_ADDR_HEADER);
    const char *process = http_request_header(request, PROCESS_HEADER);
    struct sender sender = { .process = process != NULL ? strtoull(process, NULL, 16) : 0 };
    if (raft_addr != NULL && address_valid(slice_text(raft_addr)))
        snprintf(sender.raft_addr, sizeof sender.raft_addr, "%s", raft_addr);
    char caller[HTTP_PEER_MAX] = "";
    http_request_peer(request, caller);
    if (!check_sender(endpoint, peers, request, &sender)) {
        inbound_report_turned_away(endpoint, caller);
        return;
    }
    struct blob *body = blob_copy(http_request_body(request));
    enum verdict verdict = body_deliver(endpoint, body, &sender, &from, &refusal);
    /* All later messages on this connection must come from the same node. */
    sender.expected = from;
    if (verdict == VERDICT_REFUSED)
        reply_refusal(request, &refusal);
    else if (verdict == VERDICT_RETRY_LATER)
        reply_error(request, 503, "later", "this node is not ready yet");
    /* Even an accepted sender must try again later if this node has no address for it yet, because
     * this node could not reply to its messages. */
    else if (peer_table_find(peers, from) == NULL)
        reply_error(request, 503, "later", "this node does not know the sender yet");
    else
        accept_body(endpoint, peers, request, &sender);
}

/* ---- Asking a peer to connect to this node, and connecting when a peer asks.  A peer repeats its
 * request after each of its own failed attempts, so this code need not retry. */

static void ask_peer(struct endpoint *endpoint, struct peer_links *peer)
{
    for (int lane = 0; lane < LANES; lane++) {
        uint64_t nonce = link_nonce(&peer->links[lane]);
        if (nonce != 0)
            request_call_back(endpoint, peer, (enum lane)lane, nonce);
    }
}

/* Receives the response to an HTTP upgrade request for a connection that this node opens at the
 * peer's request.  There is no need to check which node has responded, because every later batch of
 * messages names its sender, and is checked on arrival. */
static void on_response(void *arg, const struct http_client_response *response)
{
    struct peer_call *call = arg;
    call->greeting = NULL;
    if (response->status == 101)
        adopt_connection(call, response);
    else if (link_next_key(call->link, response, &call->key))
        call->greeting = link_greet(call->link, call->key, call->nonce, on_response, call);
}

static void call_peer(struct peer_table *peers, struct peer_links *peer, enum lane lane)
{
    struct peer_call *call = &peer->calls[lane];
    uint64_t nonce = peer->address.call_nonces[lane];
    if (nonce == 0 || call->greeting != NULL)
        return;
    peer->address.call_nonces[lane] = 0;
    *call = (struct peer_call){ .link = &peer->links[lane], .peers = peers, .nonce = nonce };
    call->tls_generation = endpoint_tls_generation(call->link->endpoint);
    call->greeting = link_greet(call->link, 0, nonce, on_response, call);
}

void call_back_run(struct endpoint *endpoint, struct peer_table *peers)
{
    for (uint32_t i = 0; i < peers->n; i++) {
        struct peer_links *peer = peers->at[i];
        if (peer->address.needs_call_back)
            ask_peer(endpoint, peer);
        peer->address.needs_call_back = false;
        for (int lane = 0; lane < LANES; lane++)
            call_peer(peers, peer, (enum lane)lane);
    }
}
