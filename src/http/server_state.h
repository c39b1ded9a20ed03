/* server_state.h - the HTTP server and its connections, as the files of this folder see them.
 *
 * A request's path: bufferevent input -> input_filter.c (evhttp sees only validated input) ->
 * evhttp's parser -> server.c -> the handler -> reply.c, stream.c or tunnel.c.  Files further down
 * that path use those further up; below all of them is connection.c.
 *
 * The phases of a connection:
 *
 *     IDLE -> HEAD -> BODY -> HANDLING -> WRITING -> IDLE, or CLOSING
 *              |                 |
 *              H2 (the preface)  TUNNEL (status 101) */
#ifndef HTTP_SERVER_STATE_H
#define HTTP_SERVER_STATE_H

#include "evhttp_internals.h"
#include "listen.h"
#include "request/guard.h"
#include "request/header_list.h"
#include "request/query.h"
#include "stranger_queue.h"

#include <holdfast/blob.h>
#include <holdfast/budget.h>
#include <holdfast/http.h>
#include <holdfast/limits.h>

#include <bsd/sys/queue.h>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <event2/http.h>

enum phase {
    PHASE_IDLE, /* nothing of a request has arrived; or the TLS handshake is under way */
    PHASE_HEAD, /* part of a head has arrived */
    PHASE_BODY,
    PHASE_HANDLING, /* the handler has the request, or gets it in this loop iteration */
    PHASE_WRITING,  /* the response is being sent */
    PHASE_TUNNEL,   /* no longer HTTP */
    PHASE_H2,       /* HTTP/2 */
    PHASE_CLOSING,  /* sends its last response, then waits for the client to close */
};

struct connection {
    TAILQ_ENTRY(connection) entry; /* of server->connections */
    struct http_server *server;
    struct bufferevent *bev;
    struct evhttp_connection *evcon;
    struct evhttp_callbacks evhttp;
    struct event *readable; /* see connection.c */
    struct evbuffer_cb_entry *input_watch;
    int fd;
    bool secure;                             /* TLS */
    unsigned long tls_error;                 /* why tls_read failed, or 0 */
    unsigned tls_version;                    /* of the settings that accepted the client */
    char common_name[IDENTITY_NAME_MAX + 1]; /* of its certificate, once it was asked for */

    /* While `is_stranger` is set, the socket is read only in steps of server->strangers. */
    bool is_stranger;
    struct stranger stranger;
    unsigned steps;     /* that it has had as a stranger */
    uint64_t queued_ms; /* when it last began to wait for a step */
    /* When it was accepted, plus the time that it waited for its first STEPS_TO_PROVE steps. */
    uint64_t stranger_since_ms;

    enum phase phase;
    uint64_t since_ms;              /* when the phase began, or its last progress */
    struct http_request *request;   /* the one that the handler has */
    struct evhttp_request *unended; /* WRITING: a stream that ends once all is written */
    void (*on_close)(void *arg);    /* of a stream or tunnel */
    void *on_close_arg;
    struct h2 *h2;      /* H2 */
    bool in_use;        /* H2: its handlers are running, so it must not be closed for others */
    bool shut;          /* CLOSING: the last response is sent */
    bool input_closed;  /* CLOSING: the client sends no more, but may still read */
    uint64_t unwritten; /* WRITING: output left at the last tick; TLS: bytes written until then */

    struct head head;            /* of the current request */
    uint64_t body_left;          /* BODY, with a length */
    struct chunk_scanner chunks; /* BODY, chunked */
    uint64_t body_size;          /* received so far, plus a large head */
    uint64_t body_grew_ms;       /* when that last passed a multiple of SMALL_BODY_MAX */
    size_t buffered;             /* its bytes in server->buffered */
    uint64_t address_client;     /* what config.client_of returned */
    uint64_t client;             /* that holds it and its bytes in the server's budgets */
    bool gives_way;              /* it closes after its next response, for other clients */
    bool trusted;                /* http_request_trust */
    bool may_pause;              /* its stream has no write timeout */
    bool streaming;              /* it carries a live stream, or gRPC calls */
    bool cancelled;              /* HANDLING: the handler was asked to answer soon, and will */
};

struct http_server {
    struct event_base *base;
    struct evhttp *evhttp;
    struct http_config config; /* `address` and `port_owner` are no longer valid */
    int priority, stranger_priority;
    http_handler_fn *handler;
    http_error_body_fn *error_body;
    void *arg;

    struct evhttp_bound_socket *sockets[ADDRESS_SOCKETS_MAX];
    struct listeners listeners;
    struct accept_callback evhttp_accept;
    struct bufferevent *accepted;      /* during that call: for the socket */
    LIST_HEAD(, silent_socket) silent; /* not passed to evhttp yet (first_byte.c) */
    uint32_t n_silent;
    bool stopping;
    bool paused_by_owner; /* do not accept yet */
    bool paused;          /* not accepting: at the limit, or out of descriptors */
    unsigned accepts_in_burst;
    struct event *burst_pause; /* ends the pause after a burst of accepts (connection.c) */
    struct stranger_queue strangers;

    TAILQ_HEAD(, connection) connections;
    struct connection **by_fd;
    size_t by_fd_size;
    size_t io_size; /* of one read or write, and of read_buffer */
    void *read_buffer;
    struct event *at_limit; /* activated when accepting pauses */
    struct event *tick;     /* the one timer */
    uint64_t now_ms;        /* of the last tick: precise enough for deadlines */
    unsigned ticks;
    char date[40];                /* of the last tick, for the Date header */
    uint64_t handshake_logged_ms; /* when a failed one was logged last, and how many failed since */
    uint32_t handshakes_failed;
    size_t buffered; /* by connections: large bodies and unsent responses */
    struct budget connection_budget, own_byte_budget, *byte_budget;
    uint64_t paused_ms;   /* when accepting paused, or connections were last asked to give way */
    size_t buffered_peak; /* since memory was last given back */
    uint64_t period_ms, period_requests; /* when the current period of evict.c began */
    struct http_stats stats;
};

struct http_request {
    bool answered;
    bool secure;                   /* it arrived through TLS */
    struct http_server *server;    /* valid while `connection` is */
    struct connection *connection; /* NULL once it is gone */
    struct evhttp_request *ev;     /* owned by this request once the connection is gone */
    struct h2_stream *stream;      /* instead of `ev`, with `body`; or NULL */
    struct slice body;
    struct header_list headers; /* borrowed from `stream`; with `ev`, only name_sizes is set */
    enum http_method method;
    struct slice target, path;
    char peer[HTTP_PEER_MAX]; /* the client's address, which stays when the connection is gone */
    uint64_t address_client;
    void *user;
    struct query query;
    unsigned char space[]; /* decoded path and query */
};

#endif
