/* evhttp_internals.h - hands a socket that we have accepted to evhttp.
 *
 * The server accepts sockets itself, so that it can limit them and choose between TLS and plain
 * HTTP.  libevent 2.1 has no public function that gives such a socket to evhttp.  So this file
 * takes the callback that evhttp has installed on its listener, and the server calls that callback
 * for each socket.
 *
 * No other file reads a private struct of libevent.  test_evhttp_internals.c fails if libevent
 * changes what this file relies on. */
#ifndef HTTP_EVHTTP_INTERNALS_H
#define HTTP_EVHTTP_INTERNALS_H

#include <base/panic.h>

#include <event2/bufferevent.h>
#include <event2/http.h>
#include <event2/listener.h>
#include <string.h>

struct accept_callback {
    /* evhttp's callback ignores its first argument, the listener, so NULL may be passed. */
    evconnlistener_cb call;
    void *arg;
};

/* Returns the callback through which evhttp receives accepted sockets.  libevent has no getter for
 * that callback, so this function reads it from the private struct evconnlistener.
 *
 * The function also sets the listener's error callback to `on_error`.  It then verifies the assumed
 * layout of the struct by checking that `on_error` appears in the expected field. */
static inline struct accept_callback evhttp_internals_accept(struct evconnlistener *listener,
                                                             evconnlistener_errorcb on_error)
{
    struct {
        void *ops, *lock;
        evconnlistener_cb call;
        evconnlistener_errorcb on_error;
        void *arg;
    } head;
    evconnlistener_set_error_cb(listener, on_error);
    memcpy(&head, listener, sizeof head);
    ASSERT(head.on_error == on_error);
    return (struct accept_callback){ head.call, head.arg };
}

struct evhttp_callbacks {
    bufferevent_data_cb on_read, on_written;
    bufferevent_event_cb on_event;
};

/* Returns the connection that evhttp has just created for `bev`, and stores evhttp's bufferevent
 * callbacks in `out`.  evhttp's API gives access to a connection only once its first request has
 * arrived.  So this function takes the connection from the argument that evhttp has set for those
 * callbacks. */
static inline struct evhttp_connection *evhttp_internals_connection(struct bufferevent *bev,
                                                                    struct evhttp_callbacks *out)
{
    void *evcon;
    bufferevent_getcb(bev, &out->on_read, &out->on_written, &out->on_event, &evcon);
    ASSERT(evhttp_connection_get_bufferevent(evcon) == bev);
    return evcon;
}

#endif
