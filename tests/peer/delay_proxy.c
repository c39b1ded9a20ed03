/* delay_proxy.c - a TCP proxy that adds a fixed latency in both directions, by queueing what it
 * reads. */
#include "delay_proxy.h"

#include <base/os/clock.h>

#include <bsd/sys/queue.h>
#include <check.h>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <event2/listener.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

enum { TICK_US = 1000 };

struct piece {
    TAILQ_ENTRY(piece) entry;
    uint64_t due_us;
    struct evbuffer *bytes;
};

/* One direction: `from` this end's socket to the other end's. */
struct end {
    struct pair *pair;
    struct bufferevent *bev;
    TAILQ_HEAD(, piece) pieces; /* from here, on their way */
};

struct pair {
    TAILQ_ENTRY(pair) entry;
    struct delay *delay;
    struct end ends[2];
};

struct delay {
    struct event_base *base;
    struct evconnlistener *listener;
    struct event *tick;
    struct sockaddr_in to;
    uint16_t port;
    uint64_t us;
    TAILQ_HEAD(, pair) pairs;
};

static void pair_free(struct pair *pair)
{
    for (int i = 0; i < 2; i++) {
        struct piece *piece;
        while ((piece = TAILQ_FIRST(&pair->ends[i].pieces)) != NULL) {
            TAILQ_REMOVE(&pair->ends[i].pieces, piece, entry);
            evbuffer_free(piece->bytes);
            free(piece);
        }
        bufferevent_free(pair->ends[i].bev);
    }
    TAILQ_REMOVE(&pair->delay->pairs, pair, entry);
    free(pair);
}

static void on_read(struct bufferevent *bev, void *arg)
{
    struct end *end = arg;
    struct piece *piece = calloc(1, sizeof *piece);
    ck_assert_ptr_nonnull(piece);
    piece->due_us = clock_monotonic_us() + end->pair->delay->us;
    piece->bytes = evbuffer_new();
    ck_assert_int_eq(bufferevent_read_buffer(bev, piece->bytes), 0);
    TAILQ_INSERT_TAIL(&end->pieces, piece, entry);
}

static void on_event(struct bufferevent *bev, short what, void *arg)
{
    struct end *end = arg;
    (void)bev;
    if (what & (BEV_EVENT_EOF | BEV_EVENT_ERROR))
        pair_free(end->pair);
}

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
    struct delay *delay = arg;
    struct pair *pair;
    uint64_t now_us = clock_monotonic_us();
    (void)fd;
    (void)what;
    TAILQ_FOREACH (pair, &delay->pairs, entry) {
        for (int i = 0; i < 2; i++) {
            struct piece *piece;
            while ((piece = TAILQ_FIRST(&pair->ends[i].pieces)) != NULL &&
                   piece->due_us <= now_us) {
                TAILQ_REMOVE(&pair->ends[i].pieces, piece, entry);
                bufferevent_write_buffer(pair->ends[!i].bev, piece->bytes);
                evbuffer_free(piece->bytes);
                free(piece);
            }
        }
    }
}

static void on_accept(struct evconnlistener *listener, evutil_socket_t fd, struct sockaddr *address,
                      int size, void *arg)
{
    struct delay *delay = arg;
    struct pair *pair = calloc(1, sizeof *pair);
    (void)listener;
    (void)address;
    (void)size;
    ck_assert_ptr_nonnull(pair);
    pair->delay = delay;
    for (int i = 0; i < 2; i++) {
        struct end *end = &pair->ends[i];
        end->pair = pair;
        TAILQ_INIT(&end->pieces);
        end->bev = bufferevent_socket_new(delay->base, i == 0 ? fd : -1, BEV_OPT_CLOSE_ON_FREE);
        bufferevent_setcb(end->bev, on_read, NULL, on_event, end);
    }
    TAILQ_INSERT_TAIL(&delay->pairs, pair, entry);
    struct sockaddr_in to = delay->to;
    ck_assert_int_eq(
        bufferevent_socket_connect(pair->ends[1].bev, (struct sockaddr *)&to, sizeof to), 0);
    for (int i = 0; i < 2; i++)
        bufferevent_enable(pair->ends[i].bev, EV_READ | EV_WRITE);
}

struct delay *delay_new(struct event_base *base, uint16_t port, uint32_t ms)
{
    struct delay *delay = calloc(1, sizeof *delay);
    ck_assert_ptr_nonnull(delay);
    struct sockaddr_in here = { .sin_family = AF_INET, .sin_addr = { htonl(INADDR_LOOPBACK) } };
    socklen_t size = sizeof here;
    struct timeval interval = { 0, TICK_US };
    delay->base = base;
    delay->us = (uint64_t)ms * 1000;
    delay->to = here;
    delay->to.sin_port = htons(port);
    TAILQ_INIT(&delay->pairs);
    delay->listener = evconnlistener_new_bind(base, on_accept, delay, LEV_OPT_CLOSE_ON_FREE, 16,
                                              (struct sockaddr *)&here, sizeof here);
    ck_assert_ptr_nonnull(delay->listener);
    getsockname(evconnlistener_get_fd(delay->listener), (struct sockaddr *)&here, &size);
    delay->port = ntohs(here.sin_port);
    delay->tick = event_new(base, -1, EV_PERSIST, on_tick, delay);
    event_add(delay->tick, &interval);
    return delay;
}

uint16_t delay_port(const struct delay *delay)
{
    return delay->port;
}

void delay_free(struct delay *delay)
{
    while (!TAILQ_EMPTY(&delay->pairs))
        pair_free(TAILQ_FIRST(&delay->pairs));
    event_free(delay->tick);
    evconnlistener_free(delay->listener);
    free(delay);
}
