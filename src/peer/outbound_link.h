/* outbound_link.h - sends frames to one peer, on one lane.
 *
 * Each lane is a connection of this node's own, made when there is something to send and kept from
 * then on.  Answers are sent the same way: nothing but pings comes back on it.
 *
 *     CLOSED -> CONNECTING -> OPEN -> RENEWING -> CLOSED       (new certificates or keys)
 *                   |          |
 *                   +----------+----> BACKOFF -> CLOSED        (after a failure) */
#ifndef PEER_OUTBOUND_LINK_H
#define PEER_OUTBOUND_LINK_H

#include "frame_body.h"
#include "path_check.h"

#include <holdfast/http_client.h>

struct bufferevent;

enum link_state {
    LINK_CLOSED,     /* no connection */
    LINK_CONNECTING, /* until the response to the greeting */
    LINK_OPEN,       /* bodies may leave */
    LINK_RENEWING,   /* all of them have left; the peer closes, and a new connection is made */
    LINK_BACKOFF     /* after a failure */
};

struct link {
    struct endpoint *endpoint;
    struct address *to;
    enum lane lane;
    enum link_state state;
    struct http_client *greeting; /* CONNECTING */
    struct bufferevent *bev;      /* OPEN and RENEWING */
    struct event *timer;          /* the state's deadline; OPEN: the next ping */
    uint32_t pings;               /* sent since the peer last answered */
    uint32_t backoff_ms;          /* of the next failure */
    unsigned tls_version; /* of the certificates or keys that the connection was made with */
    unsigned key;         /* the index of the cluster key */
    uint32_t ticks;       /* of the timer since it was opened */
    bool full_segments;   /* of the connection (path_check.h) */
    struct frame_queue queue;
    struct event *linger; /* pending: the queue waits for more */
    uint32_t linger_ms;   /* 0: it never does */
    bool urgent;          /* do not linger this time */
    bool overflowed;      /* frames were dropped since the last body */
    bool lost;            /* on_unreachable is pending; the owner calls it and clears this */
};

/* A peer's address, shared by its links. */
struct address {
    raft_id id;
    char text[ADDRESS_MAX + 1];
    char host[256];
    struct http_client_hint hint;
    const struct link *control;
    struct path path;
    struct link_failure failure; /* the last one, until a greeting is accepted */
    bool reachable;              /* as last logged */
    char logged_why[sizeof((struct link_failure *)0)->why];
    uint64_t unreachable_logged_ms, refused_logged_ms;
};

void link_init(struct link *link, struct endpoint *endpoint, struct address *to, enum lane lane);
void link_fini(struct link *link);
/* Queues a frame and takes its reference; an urgent one does not linger. */
void link_push(struct link *link, struct blob *frame, bool urgent);
/* Sends what is queued, or connects, unless the queue lingers or the link is backing off. */
void link_flush(struct link *link);
/* Sets how long small amounts of data may be delayed; 0 flushes the queue now. */
void link_linger(struct link *link, uint32_t ms);
/* The bytes that are queued, or in the connection's buffer. */
uint64_t link_backlog(const struct link *link);
/* Ends a backoff early: the peer was heard from. */
void link_end_backoff(struct link *link);
/* Closes the connection: the address has changed. */
void link_reset(struct link *link);

#endif
