/* demo_network.c - a TCP relay between the demo's nodes, which can cut the link between any two.
 *
 * A thread listens on the Raft address of each node, and relays connections to the port on which
 * the node really listens.  A connection between nodes begins with HTTP-style headers, and the
 * Raft-Addr header among them identifies the calling node.  The nodes are ordinary servers, and
 * know nothing of the relay. */
#include <cli/demo/demo_network.h>

#include <base/blob.h>
#include <base/os/thread.h>
#include <cli/demo/demo_cluster.h>
#include <cli/demo/playground.h>

#include <bsd/sys/queue.h>
#include <errno.h>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <event2/listener.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { RELAYS_MAX = 256, HEAD_MAX = 8192, BUFFER_MAX = 1024 * 1024, STOP_POLL_US = 100 * 1000 };

/* One relayed connection from one node to another. */
struct relay {
    LIST_ENTRY(relay) link;
    struct demo_network *network;
    /* ends[0] is the connection from the calling node, and ends[1] the one to the called node. */
    struct bufferevent *ends[2];
    /* `from` opened the connection to `to`.  `from` is NULL until the connection's headers have
     * identified that node. */
    const struct demo_node *from, *to;
    /* True if one end has closed.  The relay is freed once the other end has been sent the
     * remaining bytes. */
    bool closing;
};

struct port {
    struct demo_network *network;
    const struct demo_node *node;
    /* listeners[0] listens on IPv4, and listeners[1] on IPv6. */
    struct evconnlistener *listeners[2];
};

struct demo_network {
    const struct demo *demo;
    struct event_base *base;
    struct port ports[DEMO_NODES_MAX];
    LIST_HEAD(, relay) relays;
    unsigned n_relays;
    pthread_t thread;
    atomic_bool running;
};

static void relay_free(struct relay *relay)
{
    for (int i = 0; i < 2; i++)
        if (relay->ends[i] != NULL)
            bufferevent_free(relay->ends[i]);
    LIST_REMOVE(relay, link);
    relay->network->n_relays--;
    free(relay);
}

static struct bufferevent *other_end(const struct relay *relay, const struct bufferevent *end)
{
    return end == relay->ends[0] ? relay->ends[1] : relay->ends[0];
}

static bool contains(struct evbuffer *input, const char *text)
{
    return evbuffer_search(input, text, strlen(text), NULL).pos >= 0;
}

/* Returns the demo node that opened this connection, according to the Raft-Addr header in `input`.
 * Returns NULL if more bytes are needed. */
static const struct demo_node *find_source_node(const struct relay *relay, struct evbuffer *input)
{
    const struct demo *demo = relay->network->demo;
    char header[64];
    for (unsigned i = 0; i < demo->n_nodes; i++) {
        snprintf(header, sizeof header, "Raft-Addr: localhost:%u\r", demo->nodes[i].raft_port);
        if (contains(input, header))
            return &demo->nodes[i];
    }
    bool headers_ended = contains(input, "\r\n\r\n") || evbuffer_get_length(input) > HEAD_MAX;
    if (!headers_ended)
        return NULL;
    /* The connection comes from outside the demo cluster.  Treat it as a connection from the
     * destination node to itself, so that no simulated partition cuts it. */
    return relay->to;
}

static void on_read(struct bufferevent *end, void *arg)
{
    struct relay *relay = arg;
    struct evbuffer *input = bufferevent_get_input(end);
    struct evbuffer *output = bufferevent_get_output(other_end(relay, end));
    if (relay->from == NULL)
        relay->from = find_source_node(relay, input);
    if (relay->from == NULL)
        return;
    bool is_cut = relay->from->cut[relay->to - relay->network->demo->nodes];
    if (is_cut || evbuffer_add_buffer(output, input) != 0)
        relay_free(relay);
    else if (evbuffer_get_length(output) > BUFFER_MAX)
        bufferevent_disable(end, EV_READ);
}

static void on_drained(struct bufferevent *end, void *arg)
{
    struct relay *relay = arg;
    if (relay->closing)
        relay_free(relay);
    else
        bufferevent_enable(other_end(relay, end), EV_READ);
}

static void on_event(struct bufferevent *end, short what, void *arg)
{
    struct relay *relay = arg;
    if (what & BEV_EVENT_CONNECTED)
        return;
    if (relay->closing || evbuffer_get_length(bufferevent_get_output(other_end(relay, end))) == 0)
        relay_free(relay);
    else
        relay->closing = true;
}

/* Wraps the socket `fd` as one end of the relay, and takes ownership of it.  Returns NULL on
 * failure. */
static struct bufferevent *open_end(struct relay *relay, int fd)
{
    int on = 1, options = BEV_OPT_CLOSE_ON_FREE | BEV_OPT_DEFER_CALLBACKS;
    if (fd < 0)
        return NULL;
    struct bufferevent *end = bufferevent_socket_new(relay->network->base, fd, options);
    if (end == NULL) {
        evutil_closesocket(fd);
        return NULL;
    }
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    bufferevent_setcb(end, on_read, on_drained, on_event, relay);
    bufferevent_enable(end, EV_READ);
    return end;
}

static struct sockaddr_in loopback(uint16_t port)
{
    return (struct sockaddr_in){ .sin_family = AF_INET,
                                 .sin_port = htons(port),
                                 .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
}

static void on_accept(struct evconnlistener *listener, int fd, struct sockaddr *caller, int size,
                      void *arg)
{
    const struct port *port = arg;
    struct sockaddr_in to = loopback(port->node->listen_port);
    struct relay *relay = memory_new(sizeof *relay);
    (void)listener, (void)caller, (void)size;
    relay->network = port->network;
    relay->to = port->node;
    LIST_INSERT_HEAD(&relay->network->relays, relay, link);
    relay->ends[0] = open_end(relay, fd);
    relay->ends[1] =
        open_end(relay, socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
    relay->network->n_relays++;
    if (relay->network->n_relays > RELAYS_MAX || relay->ends[0] == NULL || relay->ends[1] == NULL ||
        bufferevent_socket_connect(relay->ends[1], (void *)&to, sizeof to) != 0)
        relay_free(relay);
}

static bool open_port(struct demo_network *network, unsigned i)
{
    struct port *port = &network->ports[i];
    unsigned options = LEV_OPT_CLOSE_ON_FREE | LEV_OPT_CLOSE_ON_EXEC | LEV_OPT_REUSEABLE;
    *port = (struct port){ .network = network, .node = &network->demo->nodes[i] };
    struct sockaddr_in v4 = loopback(port->node->raft_port);
    struct sockaddr_in6 v6 = { .sin6_family = AF_INET6,
                               .sin6_port = v4.sin_port,
                               .sin6_addr = in6addr_loopback };
    port->listeners[1] = evconnlistener_new_bind(network->base, on_accept, port, options, -1,
                                                 (void *)&v6, sizeof v6);
    port->listeners[0] = evconnlistener_new_bind(network->base, on_accept, port, options, -1,
                                                 (void *)&v4, sizeof v4);
    /* Only IPv4 is required, because the machine may have no IPv6. */
    return port->listeners[0] != NULL;
}

static void *run(void *arg)
{
    struct demo_network *network = arg;
    while (network->running) {
        event_base_loopexit(network->base, &(struct timeval){ .tv_usec = STOP_POLL_US });
        event_base_dispatch(network->base);
    }
    return NULL;
}

struct demo_network *demo_network_new(const struct demo *demo)
{
    struct demo_network *network = memory_new(sizeof *network);
    network->demo = demo;
    network->base = event_base_new();
    bool ok = network->base != NULL;
    for (unsigned i = 0; ok && i < demo->n_nodes; i++)
        ok = open_port(network, i);
    network->running = true;
    if (ok && thread_start(&network->thread, "network", run, network))
        return network;
    fprintf(stderr, "holdfast: demo: cannot listen on the raft ports in %s/ports: %s\n", demo->dir,
            strerror(errno));
    network->running = false;
    demo_network_free(network);
    return NULL;
}

void demo_network_free(struct demo_network *network)
{
    if (network == NULL)
        return;
    if (atomic_exchange(&network->running, false))
        pthread_join(network->thread, NULL);
    for (struct relay *relay = LIST_FIRST(&network->relays), *next; relay != NULL; relay = next) {
        next = LIST_NEXT(relay, link);
        relay_free(relay);
    }
    for (unsigned i = 0; i < DEMO_NODES_MAX; i++)
        for (int j = 0; j < 2; j++)
            if (network->ports[i].listeners[j] != NULL)
                evconnlistener_free(network->ports[i].listeners[j]);
    if (network->base != NULL) {
        /* Run libevent's deferred callbacks one last time.  They hold references to bufferevents
         * that we have freed, whose memory would otherwise leak. */
        event_base_loop(network->base, EVLOOP_NONBLOCK);
        event_base_free(network->base);
    }
    free(network);
}
