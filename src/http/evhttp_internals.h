/* evhttp_internals.h - the operations that libevent 2.1 has no public function for.
 * tests/net/test_evhttp_internals.c fails if libevent changes what they rely on. */
#ifndef HTTP_EVHTTP_INTERNALS_H
#define HTTP_EVHTTP_INTERNALS_H

#include <holdfast/panic.h>

#include <event2/bufferevent.h>
#include <event2/http.h>
#include <event2/listener.h>
#include <string.h>

struct accept_callback {
    evconnlistener_cb call; /* ignores its first argument */
    void *arg;
};

/* Sets a listener's error callback, and returns the callback with which evhttp takes an accepted
 * socket.  That is read from the start of the private struct evconnlistener. */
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

/* The connection of an accepted socket, before its first request, and evhttp's callbacks for it. */
static inline struct evhttp_connection *evhttp_internals_connection(struct bufferevent *bev,
                                                                    struct evhttp_callbacks *out)
{
    void *evcon;
    bufferevent_getcb(bev, &out->on_read, &out->on_written, &out->on_event, &evcon);
    ASSERT(evhttp_connection_get_bufferevent(evcon) == bev);
    return evcon;
}

#endif
