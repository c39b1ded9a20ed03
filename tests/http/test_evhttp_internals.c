/* test_evhttp_internals.c - what src/http assumes about evhttp beyond its documentation.  If this
 * fails with a new libevent, adapt src/http/evhttp_internals.h or connection.c. */
#include "tests/support/test.h"

#include <http/evhttp_internals.h>

#include <event2/buffer.h>
#include <event2/event.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <unistd.h>

static struct event_base *base;
static struct evhttp *server;
static struct bufferevent *bev;
static struct evhttp_connection *evcon;
static struct evhttp_callbacks callbacks;
static struct evhttp_request *request;
static struct accept_callback evhttp_accept;
static int client;

static struct bufferevent *on_accepted(struct event_base *unused, void *arg)
{
    (void)unused, (void)arg;
    return bev = bufferevent_socket_new(base, -1, BEV_OPT_CLOSE_ON_FREE);
}

static void on_request(struct evhttp_request *received, void *arg)
{
    (void)arg;
    request = received;
}

static void on_accept_error(struct evconnlistener *listener, void *arg)
{
    (void)listener, (void)arg;
    ck_abort_msg("accept failed");
}

static void pass_to_evhttp(struct evconnlistener *listener, evutil_socket_t fd,
                           struct sockaddr *address, int size, void *arg)
{
    (void)listener, (void)arg;
    evhttp_accept.call(NULL, fd, address, size, evhttp_accept.arg);
}

static void set_up(void)
{
    struct sockaddr_in address;
    socklen_t size = sizeof address;
    base = event_base_new();
    server = evhttp_new(base);
    evhttp_set_bevcb(server, on_accepted, NULL);
    evhttp_set_gencb(server, on_request, NULL);
    struct evhttp_bound_socket *bound = evhttp_bind_socket_with_handle(server, "127.0.0.1", 0);
    struct evconnlistener *listener = evhttp_bound_socket_get_listener(bound);
    evhttp_accept = evhttp_internals_accept(listener, on_accept_error);
    evconnlistener_set_cb(listener, pass_to_evhttp, NULL);
    int fd = evhttp_bound_socket_get_fd(bound);
    ck_assert_int_eq(getsockname(fd, (struct sockaddr *)&address, &size), 0);
    client = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert_int_eq(connect(client, (struct sockaddr *)&address, size), 0);
    for (bev = NULL; bev == NULL;)
        event_base_loop(base, EVLOOP_ONCE);
    evcon = evhttp_internals_connection(bev, &callbacks);
}

static void tear_down(void)
{
    close(client);
    evhttp_free(server);
    event_base_free(base);
}

static void feed_chunked_request(void)
{
    request = NULL;
    bufferevent_disable(bev, EV_READ);
    evbuffer_unfreeze(bufferevent_get_input(bev), 0);
    evbuffer_add_printf(bufferevent_get_input(bev),
                        "PUT / HTTP/1.1\r\nTransfer-Encoding:chunked\r\n\r\n2\r\nab\r\n0\r\n\r\n");
    bufferevent_trigger(bev, EV_READ, 0);
    ck_assert_ptr_nonnull(request);
    ck_assert_ptr_eq(evhttp_request_get_connection(request), evcon);
    ck_assert_int_eq(bufferevent_get_enabled(bev), 0);
}

TEST_SETTINGS(.set_up = set_up, .tear_down = tear_down);

TEST(the_write_callback_ends_a_response_and_restores_the_callbacks)
{
    for (int i = 0; i < 2; i++) {
        feed_chunked_request();
        evhttp_send_reply(request, 200, NULL, NULL);
        bufferevent_setcb(bev, NULL, NULL, NULL, NULL);
        while (evbuffer_get_length(bufferevent_get_output(bev)) > 0)
            event_base_loop(base, EVLOOP_ONCE);
        callbacks.on_written(bev, evcon);
        ck_assert_int_eq(bufferevent_get_enabled(bev), EV_READ);
    }
}

static void own_request(struct evhttp_connection *closed, void *arg)
{
    (void)closed, (void)arg;
    evhttp_request_own(request);
}

TEST(the_close_callback_can_keep_a_pending_request)
{
    feed_chunked_request();
    evhttp_connection_set_closecb(evcon, own_request, NULL);
    evhttp_connection_free(evcon);
    ck_assert(evhttp_request_is_owned(request));
    ck_assert_mem_eq(evbuffer_pullup(evhttp_request_get_input_buffer(request), 2), "ab", 2);
    evhttp_request_free(request);
}

TEST(freeing_a_connection_closes_its_socket)
{
    char byte;
    evhttp_connection_free(evcon);
    event_base_loop(base, EVLOOP_NONBLOCK); /* a bufferevent is freed in a callback */
    ck_assert_int_eq(read(client, &byte, 1), 0);
}
