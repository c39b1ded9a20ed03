/* peer_fixture.c - several transports on one event loop, with test nodes that record and answer
 * text frames. */
#include "peer_fixture.h"

#include <base/error_text.h>
#include <peer/transport.h>

struct event_base *base;
struct node nodes[NODES];

struct blob *frame_of(const char *text, size_t size)
{
    uint32_t length = (uint32_t)size;
    struct blob *blob = blob_new(4 + size);
    memset(blob->data, ' ', blob->size);
    memcpy(blob->data, &length, 4);
    memcpy(blob->data + 4, text, strlen(text));
    return blob;
}

void send_text(struct node *from, struct node *to, enum lane lane, const char *text)
{
    struct network *network = transport_network(from->transport);
    network->ops->send(network, to->id, lane, frame_of(text, strlen(text)));
}

static void reply_to_question(struct node *node)
{
    node->question[0] = '!';
    struct network *network = transport_network(node->transport);
    network->ops->send(network, node->asker, LANE_BULK,
                       frame_of(node->question, strlen(node->question)));
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
    (void)fd;
    (void)what;
    reply_to_question(arg);
}

static void on_text(struct node *node, raft_id from, const char *text, size_t size)
{
    size_t n = size < 63 ? size : 63;
    memcpy(node->last, text, n);
    node->last[n] = '\0';
    size_t said = strlen(node->trail);
    if (said < TRAIL_MAX && size > 0)
        node->trail[said] = text[size - 1];
    if (node->frames++ == 0)
        memcpy(node->first, node->last, sizeof node->first);
    node->bytes += size;
    node->responses += text[0] == '!';
    if (text[0] != '?')
        return;
    memcpy(node->question, node->last, sizeof node->question);
    node->asker = from;
    struct timeval soon = { 0, 3000 };
    if (node->late)
        event_add(node->timer, &soon);
    else
        reply_to_question(node);
}

static enum verdict on_body(void *arg, const struct envelope *envelope, struct blob *body,
                            struct slice frames, struct refusal *refusal)
{
    struct node *node = arg;
    const unsigned char *at = frames.data;
    ck_assert_ptr_eq(frames.data, body->data + ENVELOPE_SIZE);
    if (node->notifies != 0) {
        struct network *network = transport_network(node->transport);
        network->ops->send(network, node->notifies, LANE_BULK, frame_of("note", 4));
        network->ops->flush(network);
    }
    if (node->verdict != VERDICT_ACCEPTED) {
        refusal_set(refusal, REFUSED_OTHER, "this node takes nothing");
        return node->verdict;
    }
    for (uint32_t i = 0; i < envelope->n_frames; i++) {
        uint32_t size;
        memcpy(&size, at, 4);
        on_text(node, envelope->from, (const char *)at + 4, size);
        at += 4 + size;
    }
    ck_assert_ptr_eq(at, (const unsigned char *)frames.data + frames.size);
    return VERDICT_ACCEPTED;
}

static void on_unreachable(void *arg, raft_id peer, enum lane lane)
{
    struct node *node = arg;
    (void)peer;
    node->unreachable[lane]++;
}

static void on_unsent(void *arg, raft_id peer, struct slice frame)
{
    struct node *node = arg;
    (void)peer;
    node->unsent++;
    const char *bytes = frame.data;
    snprintf(node->last, sizeof node->last, "%.*s", (int)frame.size - 4, bytes + 4);
}

static void on_refused(void *arg, raft_id peer, const struct refusal *refusal)
{
    struct node *node = arg;
    (void)peer;
    node->refused++;
    node->refusal = *refusal;
}

void node_open(struct node *node, uint16_t port)
{
    struct transport_config config = {
        .cluster = 7, .self = node->id, .connect_timeout_ms = 300, .response_timeout_ms = 1500
    };
    char address[64];
    struct error_text message;
    snprintf(address, sizeof address, "127.0.0.1:%u", port != 0 ? port : tool_reserve_port());
    config.listen = address;
    ck_assert_msg(transport_new(base, &config,
                                node->advertised != NULL ? node->advertised : address,
                                &node->transport, &message) == OK,
                  "%s", message.text);
    node->port = http_server_port(node->transport->server);
    if (node->timer == NULL)
        node->timer = event_new(base, -1, 0, on_timer, node);
}

void node_start(struct node *node)
{
    struct network_events events = { on_body, on_unreachable, on_unsent, on_refused, NULL, node };
    transport_start(node->transport, &events);
}

void set_peer_address(struct node *node, struct node *peer, const char *host, uint16_t port)
{
    char address[64];
    snprintf(address, sizeof address, "%s:%u", host, port);
    struct network *network = transport_network(node->transport);
    network->ops->set_peer(network, peer->id, address);
}

void peers_setup(void)
{
    log_setup(LOG_LEVEL_ERROR, LOG_FORMAT_TEXT, "test");
    base = tool_base_new();
    memset(nodes, 0, sizeof nodes);
    for (int i = 0; i < NODES; i++) {
        nodes[i].id = (raft_id)(100 + i);
        node_open(&nodes[i], 0);
    }
    for (int i = 0; i < NODES; i++)
        for (int k = 0; k < NODES; k++)
            if (i != k)
                set_peer_address(&nodes[i], &nodes[k], "127.0.0.1", nodes[k].port);
    for (int i = 0; i < NODES; i++)
        node_start(&nodes[i]);
}

void peers_teardown(void)
{
    for (int i = 0; i < NODES; i++) {
        transport_free(nodes[i].transport);
        if (nodes[i].timer != NULL)
            event_free(nodes[i].timer);
    }
    event_base_free(base);
}

struct network_stats stats_of(const struct node *node)
{
    struct network_stats stats;
    transport_stats(node->transport, &stats);
    return stats;
}

/* ---- conditions */

struct count {
    const uint32_t *what;
    uint32_t at_least;
};

static bool counted(void *arg)
{
    const struct count *count = arg;
    return *count->what >= count->at_least;
}

void wait_count(const uint32_t *what, uint32_t at_least, const char *name)
{
    struct count count = { what, at_least };
    ck_assert_msg(tool_wait(base, counted, &count, WAIT_MS), "%s stayed at %u, not %u", name, *what,
                  at_least);
}

int send_raw_body(const char *path, const char *text, struct node *from, struct node *to)
{
    unsigned char body[ENVELOPE_SIZE + 64];
    char head[256];
    struct envelope envelope = { .cluster = 7, .from = from->id, .to = to->id, .n_frames = 1 };
    uint32_t length = (uint32_t)strlen(text);
    envelope_encode(&envelope, body);
    memcpy(body + ENVELOPE_SIZE, &length, 4);
    memcpy(body + ENVELOPE_SIZE + 4, text, length);
    size_t body_size = ENVELOPE_SIZE + 4 + length;
    int n = snprintf(head, sizeof head,
                     "POST %s HTTP/1.1\r\nHost: a\r\nContent-Length: %zu\r\n"
                     "Content-Type: application/octet-stream\r\n\r\n",
                     path, body_size);
    int fd = tool_connect(to->port);
    ck_assert(tool_send(base, fd, head, (size_t)n));
    ck_assert(tool_send(base, fd, body, body_size));
    return fd;
}
