/* test_loop.c - scheduling and shutdown of the server's event loop. */
#include "tests/support/test.h"

#include <server/loop.h>

#include <event2/bufferevent.h>
#include <event2/event.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

enum { SLICES = 200 };

/* A fake node that does long work in slices, and whose deadline has always passed. */
struct node {
    struct node_host host;
    unsigned slices, served;
};

void node_run(struct node *node)
{
    if (++node->slices < SLICES)
        node->host.wake(node->host.arg);
}

uint64_t node_deadline(const struct node *node)
{
    return node->slices < SLICES ? 0 : UINT64_MAX;
}

void node_on_storage(struct node *node)
{
    (void)node;
}

static void on_client(int fd, short what, void *arg)
{
    (void)fd, (void)what;
    struct node *node = arg;
    node->served++;
}

TEST(clients_are_served_between_slices_that_overrun_a_deadline)
{
    struct loop loop;
    int ends[2];
    ck_assert(loop_init(&loop));
    ck_assert_int_eq(pipe(ends), 0);
    struct node node = { .host = loop_host(&loop) };
    struct event *client = loop_event_new(&loop, ends[1], EV_WRITE | EV_PERSIST,
                                          LOOP_PRIORITY_CLIENTS, on_client, &node);
    ck_assert_int_eq(event_add(client, NULL), 0);
    loop_start(&loop, &node);
    while (node.slices < SLICES)
        event_base_loop(loop.base, EVLOOP_ONCE);
    ck_assert_uint_ge(node.served, SLICES / 2);
    loop_stop(&loop);
    event_free(client);
    loop_fini(&loop);
    close(ends[0]);
    close(ends[1]);
}

static void on_read(struct bufferevent *bev, void *arg)
{
    (void)bev, (void)arg;
    ck_abort_msg("a freed connection was served");
}

/* As when a peer's data arrives in the iteration in which the node stops. */
TEST(a_connection_with_a_deferred_callback_is_released)
{
    struct loop loop;
    int ends[2];
    char byte;
    ck_assert(loop_init(&loop));
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
    struct bufferevent *bev =
        bufferevent_socket_new(loop.base, ends[0], BEV_OPT_CLOSE_ON_FREE | BEV_OPT_DEFER_CALLBACKS);
    bufferevent_setcb(bev, on_read, NULL, NULL, NULL);
    bufferevent_trigger(bev, EV_READ, BEV_TRIG_IGNORE_WATERMARKS);
    bufferevent_free(bev);
    loop_fini(&loop);
    ck_assert_int_eq(read(ends[1], &byte, 1), 0);
    close(ends[1]);
}
