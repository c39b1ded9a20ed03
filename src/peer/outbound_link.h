/* outbound_link.h - sends frames to one peer, on one lane.
 *
 * Each lane is a connection of this node's own, made when there is something to send and kept from
 * then on.  Replies are sent the same way: no frames come back on it.  If this node cannot dial the
 * peer, the peer opens that connection (inbound.h), and the link is OPEN from then on.
 *
 *     CLOSED -> CONNECTING -> OPEN -> RENEWING -> CLOSED       (new certificates or keys)
 *                   |          |
 *                   +----------+----> BACKOFF -> CLOSED        (after a failure) */
#ifndef PEER_OUTBOUND_LINK_H
#define PEER_OUTBOUND_LINK_H

#include "frame_body.h"
#include "frame_queue.h"
#include "incumbent.h"
#include "path_check.h"

#include <holdfast/blob.h>
#include <holdfast/http.h>
#include <holdfast/http_client.h>
#include <holdfast/limits.h>
#include <holdfast/peer.h>
#include <holdfast/raft.h>

struct bufferevent;

enum link_state {
    LINK_CLOSED,     /* no connection */
    LINK_CONNECTING, /* until the response to the greeting, or the peer's call */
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
    struct http_tunnel *tunnel;   /* owns `bev` if the peer has called back */
    uint64_t process;             /* of the peer, at the other end of `bev` */
    struct http_client *probe;    /* tests meanwhile whether the peer can be dialled */
    uint64_t ticket;              /* that a call back must present; 0: none is wanted */
    bool one_way;                 /* the peer has called back, and no dial has worked since */
    bool outdated;                /* the peer has asked to renew the connection */
    struct event *timer;          /* the state's deadline; OPEN: the next ping */
    uint32_t pings;               /* sent since the peer last answered */
    uint32_t backoff_ms;          /* of the next failure */
    unsigned tls_generation; /* of the certificates or keys that the connection was made with */
    unsigned key;            /* the index of the cluster key */
    uint32_t ticks;          /* of the timer since it was opened; each probe tries the next key */
    bool full_segments;      /* of the connection (path_check.h) */
    bool padded;             /* the peer has not confirmed the last padding yet */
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
    struct incumbent incumbent;
    bool was_greeted; /* a greeting has ended, with or without a response */
    /* By its last response, the peer talks to another process with this node's id. */
    bool contests_this_process;
    /* For inbound.c, which clears them: */
    bool needs_call;              /* this node should ask the peer to call back */
    uint64_t call_tickets[LANES]; /* the peer has asked this node to; 0: it has not */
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
/* Closes the connection, for example because the address has changed. */
void link_reset(struct link *link);

/* Greets the link's peer with the cluster key of this index.  With a ticket, it calls back. */
struct http_client *link_greet(struct link *link, unsigned key, uint64_t ticket,
                               http_client_fn *done, void *arg);
/* True: the greeting has failed, and should be repeated with the next key, now in `key`. */
bool link_next_key(const struct link *link, const struct http_client_response *response,
                   unsigned *key);
/* The ticket with which the peer may call back; 0 while the link has a connection. */
uint64_t link_ticket(struct link *link);
/* Answers a call back that has presented the link's ticket, and sends on its connection. */
void link_adopt(struct link *link, struct http_request *request, uint64_t process);

#endif
