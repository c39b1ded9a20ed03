/* peer.h - how nodes reach each other: frames to a peer, frames from a peer.
 *
 * A table of functions with two implementations: connections, and a memory twin for tests and the
 * simulator.  Frames may be lost or repeated silently; Raft is built for it.  Loop thread only.
 * Frames queued during one loop iteration leave together, in order. */
#ifndef HOLDFAST_PEER_H
#define HOLDFAST_PEER_H

#include <holdfast/blob.h>
#include <holdfast/envelope.h>
#include <holdfast/err.h>
#include <holdfast/node_identity.h>
#include <holdfast/raft.h>

/* Each lane is a connection of its own, so that small frames never queue behind large ones. */
enum lane {
    LANE_CONTROL, /* votes, heartbeats, reads, replies */
    LANE_BULK,    /* entries, forwarded writes */
    LANES
};

struct network;

/* Why this node cannot connect to a peer. */
struct link_failure {
    /* "resolve", "connect", "tls", "response", "protocol", "refused" (by the peer) or "rejected"
     * (by this node); NULL: no failure */
    const char *step;
    char why[256];
    bool calls_back; /* the link works nevertheless, on a connection that the peer has opened */
};

struct link_status {
    uint64_t backlog_bytes; /* on the bulk lane: queued for the peer, and not yet in the kernel */
    bool receiving;         /* a part of a body has arrived from the peer within the last second */
    uint64_t blocked_ms;    /* how long large messages have failed to arrive; 0: they arrive */
    bool narrow;            /* all messages reach the peer, but only in small packets */
    const struct link_failure *failure; /* or NULL; valid until the loop continues */
};

struct network_ops {
    /* Queues one encoded frame (takes the reference).  A full queue drops its oldest frame.
     * An `urgent` frame does not linger. */
    void (*send)(struct network *, raft_id to, enum lane, bool urgent, struct blob *frame);
    /* Sends what is queued now instead of at the end of the loop iteration. */
    void (*flush)(struct network *);
    /* From now on a few frames on this peer's bulk lane may be delayed this long for batching. 0:
     * send immediately, including frames already waiting. */
    void (*linger)(struct network *, raft_id to, uint32_t ms);
    /* Adds a peer, or changes its address (host:port, copied). */
    void (*set_peer)(struct network *, raft_id id, const char *address);
    /* Drops its queued frames.  An unknown id is fine. */
    void (*forget_peer)(struct network *, raft_id id);
    /* Fills in what it knows; `out` is zeroed.  NULL if frames arrive whole and never queue. */
    void (*status)(struct network *, raft_id id, struct link_status *out);
};

struct network {
    const struct network_ops *ops;
};

/* A node's verdict on a body. */
enum verdict {
    VERDICT_ACCEPTED,
    VERDICT_LATER,   /* ignored for now; the sender will try again */
    VERDICT_REFUSED, /* the sender gets `why`, in its on_refused */
};

/* What a node presents to a second process that runs on a copy of its data directory. */
struct standing {
    unsigned char key[DIRECTORY_KEY_SIZE]; /* the data directory's secret */
    raft_term term;
    raft_index commit;
    bool has_had_leader; /* at some time since this process started */
};

/* The network's calls to its node, all on the loop thread. */
struct network_events {
    /* A body of `frames` from `envelope->from`; the envelope is well-formed, nothing else has
     * been checked.  `body` keeps the frames alive: take a reference to keep slices of it.
     * When refusing, write a message to `why` (REFUSAL_MAX bytes). */
    enum verdict (*on_body)(void *arg, const struct envelope *envelope, struct blob *body,
                            struct slice frames, char *why);
    /* The connection to this peer failed, or frames were dropped; frames sent may or may not have
     * arrived. */
    void (*on_unreachable)(void *arg, raft_id peer, enum lane lane);
    /* This frame, queued for this peer, certainly never left. May be NULL. */
    void (*on_unsent)(void *arg, raft_id peer, struct slice frame);
    /* The peer refused this node and says why.  Frames queued for it count as unsent. */
    void (*on_refused)(void *arg, raft_id peer, const char *why);
    /* Fills in the node's standing, or returns false if its key is not durable yet. */
    bool (*get_standing)(void *arg, struct standing *out);
    /* `peer` has delivered proof that another process runs on a copy of this node's data directory,
     * and outranks this one (src/peer/claim.h).  The node must not take part any more. */
    void (*on_outranked)(void *arg, raft_id peer);
    void *arg;
};

enum { REFUSAL_MAX = 1024 };
/* The first words of refusals: the sender has another data directory than the log records; or
 * another process runs with the same one. */
#define REFUSAL_REPLACED "replaced"
#define REFUSAL_DUPLICATE "duplicate"

struct network_stats {
    uint64_t bodies_out, bodies_in, frames_out, frames_in, bytes_out, bytes_in;
    uint64_t frames_dropped, connection_failures, refused_in, refused_out;
};

/* ---- connections */

#define RAFT_ADDR_HEADER "Holdfast-Raft-Addr" /* the sender's own */
#define TICKET_HEADER "Holdfast-Ticket" /* proves that the receiver has asked for this request */

struct event_base;
struct tls;
struct http_request;

struct transport_config {
    const char *listen; /* host:port to listen on; NULL: raft_addr */
    uint64_t cluster;
    raft_id self;
    unsigned char incarnation[INCARNATION_SIZE];
    uint32_t connect_timeout_ms;  /* for TCP, to each address of a peer */
    uint32_t response_timeout_ms; /* closes a connection that makes no progress for this long */
    uint32_t connections_max;     /* from other nodes to this one; 0: 256 */
    struct tls *tls;              /* of all connections; NULL: they are plain.  Borrowed */
};

struct transport;

/* `raft_addr` (host:port) is where peers reach this node.  ERR_IO with details in `message`
 * (HTTP_MESSAGE_MAX of http.h) when the address does not parse or is taken. */
MUST_CHECK enum err transport_new(struct event_base *base, const struct transport_config *config,
                                  const char *raft_addr, struct transport **out, char *message);
struct network *transport_network(struct transport *transport);
/* Starts accepting and delivering bodies, and sending queued frames. */
void transport_start(struct transport *transport, const struct network_events *events);
/* Requests that are not for the peer links go to this handler (http.h), which answers them; NULL:
 * they are refused with 404.  Set to NULL only when none is unanswered. */
void transport_set_handler(struct transport *transport,
                           void (*handler)(void *arg, struct http_request *request), void *arg);
/* The port listened on: the kernel's choice if port 0 was asked for. */
uint16_t transport_port(const struct transport *transport);
void transport_stats(const struct transport *transport, struct network_stats *out);
void transport_free(struct transport *transport);

#endif
