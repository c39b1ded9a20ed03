/* peer.h - the network between the nodes of a cluster.
 *
 * A node sends frames, which are encoded messages (frame.h), through struct network.  It receives
 * frames through the callbacks in struct network_events.  Frames that are queued for a peer during
 * one iteration of the event loop leave together and in order, as one body: an envelope that names
 * sender and receiver (envelope.h), followed by the frames.
 *
 * Frames may be lost or repeated without notice, which Raft tolerates.  struct network has two
 * implementations: the TCP transport declared below, and an in-memory network for tests and the
 * simulator.  Call all functions on the event loop's thread. */
#ifndef PEER_PEER_H
#define PEER_PEER_H

#include <auth/stance.h>
#include <base/blob.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/slice.h>
#include <peer/refusal.h>
#include <raft/raft.h>
#include <wire/frame/envelope.h>
#include <wire/node_identity.h>

/* A node has two connections to each peer, called lanes, so that small messages never wait behind
 * large ones. */
enum lane {
    LANE_CONTROL, /* Carries votes, heartbeats, reads and their replies. */
    LANE_BULK,    /* Carries log entries and forwarded writes. */
    LANES
};

struct network;

/* Describes why this node's last attempt to connect to a peer failed. */
struct link_failure {
    /* The stage that failed: "resolve", "connect", "tls", "response", "protocol", "refused" (the
     * peer refused this node) or "rejected" (this node refused the peer).  It is NULL if nothing
     * has failed. */
    const char *step;
    char why[256];
    enum refusal_kind refusal; /* If the step is "refused" or "rejected". */
    /* True if this node's messages reach the peer in spite of the failure, because they travel on a
     * connection that the peer has opened to this node. */
    bool calls_back;
};

struct link_status {
    /* The number of bytes that are queued for the peer but not yet passed to the kernel.  Only the
     * connection for log entries and forwarded writes (LANE_BULK) counts. */
    uint64_t backlog_bytes;
    /* True if a large message from the peer is still arriving, and some of its bytes were read
     * within the last second. */
    bool receiving;
    /* Why this node cannot connect to the peer, or NULL if it can.  The pointer is valid until
     * control returns to the event loop. */
    const struct link_failure *failure;
    /* Only STANCE_OF_FLAGS, or else STANCE_UNKNOWN.  Also set if this node asks about itself. */
    enum auth_stance auth_stance;
};

struct network_ops {
    /* Queues one encoded frame for the peer `to`, and takes over the caller's reference to `frame`.
     * If the queue is full, its oldest frame is dropped. */
    void (*send)(struct network *, raft_id to, enum lane, struct blob *frame);
    /* Sends the queued frames now, instead of at the end of the event loop's iteration. */
    void (*flush)(struct network *);
    /* Adds a peer, or changes its address.  `address` has the form host:port, and is copied. */
    void (*set_peer)(struct network *, raft_id id, const char *address);
    /* Removes a peer, and drops the frames queued for it.  Does nothing if the id is unknown. */
    void (*forget_peer)(struct network *, raft_id id);
    /* Describes the connections to a peer in `out`, which the caller must have zeroed.  This
     * function pointer is NULL in a network implementation that has no connections or queues to
     * report on. */
    void (*status)(struct network *, raft_id id, struct link_status *out);
};

struct network {
    const struct network_ops *ops;
};

/* What the node returns from the callback on_body, through which the network delivers a peer's
 * messages. */
enum verdict {
    VERDICT_ACCEPTED,
    VERDICT_RETRY_LATER, /* The node has ignored the peer's messages for now.  The peer will try
                            again. */
    /* The node does not accept this sender.  The reason is passed to the sender's on_refused
     * callback. */
    VERDICT_REFUSED,
};

/* The callbacks from the network to its node.  All of them run on the event loop's thread. */
struct network_events {
    /* Delivers the encoded `frames` that the peer `envelope->from` has sent.  The network has
     * checked only that the envelope is well-formed, and has not checked the frames.
     *
     * `frames` points into `body`.  The callback must take a reference to `body` if it keeps the
     * frames for later.
     *
     * If the callback returns VERDICT_REFUSED, it must fill `refusal`. */
    enum verdict (*on_body)(void *arg, const struct envelope *envelope, struct blob *body,
                            struct slice frames, struct refusal *refusal);
    /* Reports that the connection to `peer` failed, or that its queue overflowed.  Frames sent
     * earlier may or may not have arrived. */
    void (*on_unreachable)(void *arg, raft_id peer, enum lane lane);
    /* Hands back a frame that was queued for `peer` but certainly never sent, so the node may
     * safely send it elsewhere.  This callback may be NULL. */
    void (*on_unsent)(void *arg, raft_id peer, struct slice frame);
    /* Reports that `peer` refused this node's connection.  The frames queued
     * for the peer then go to on_unsent. */
    void (*on_refused)(void *arg, raft_id peer, const struct refusal *refusal);
    /* Reports that a node at the IP address `from` has called, and was turned away before on_body,
     * for example because its --auth or its cluster key differs.  This callback may be NULL. */
    void (*on_turned_away)(void *arg, const char *from);
    void *arg;
};

struct network_stats {
    uint64_t bodies_out, bodies_in, frames_out, frames_in, bytes_out, bytes_in;
    uint64_t frames_dropped, connection_failures, refused_in, refused_out;
};

/* ---- The transport, which implements struct network with TCP connections */

/* This HTTP header holds the address at which the sender of the request can be reached. */
#define RAFT_ADDR_HEADER "Holdfast-Raft-Addr"
/* If node A cannot connect to B, but B can connect to A, then A asks B to open an extra connection,
 * on which A sends its messages.  A's request includes a random number, the nonce.  B repeats the
 * nonce in this HTTP header of the new connection, so that A recognizes the connection. */
#define NONCE_HEADER "Holdfast-Nonce"

struct http_request;

/* HTTP header lines, each with its CRLF. */
struct stance_headers {
    char text[96];
};

struct stance_headers auth_stance_headers(enum auth_stance stance);
enum auth_stance auth_stance_of(struct http_request *request);

struct event_base;
struct tls;

struct transport_config {
    /* The host:port to listen on.  If it is NULL, the transport listens on its advertised address,
     * `raft_addr`. */
    const char *listen;
    uint64_t cluster;
    raft_id self;
    unsigned char incarnation[INCARNATION_SIZE];
    /* The limit for a TCP connect.  It applies to each IP address of a peer separately. */
    uint32_t connect_timeout_ms;
    uint32_t response_timeout_ms; /* A connection that makes no progress for this long is closed. */
    /* The limit on incoming connections.  0 selects the default of 256. */
    uint32_t connections_max;
    /* The TLS settings for all connections, or NULL for plain TCP.  The caller keeps ownership. */
    struct tls *tls;
    uint64_t protections; /* The facts about this node's flags (protection_rules.h). */
    /* Returns STANCE_WAIVED and STANCE_UPGRADING, as far as they hold now.  May be NULL. */
    enum auth_stance (*stance_of_data)(void *arg);
    void *arg;
};

struct transport;

/* Creates a transport and binds its listening socket.  `raft_addr` is the host:port at which peers
 * reach this node.  Returns ERR_IO if the address is malformed or in use, and writes the reason to
 * `why`. */
MUST_CHECK enum err transport_new(struct event_base *base, const struct transport_config *config,
                                  const char *raft_addr, struct transport **out,
                                  struct error_text *why);
struct network *transport_network(struct transport *transport);
/* Starts accepting connections and sending queued frames.  Incoming messages go to the callbacks in
 * `events`, which is copied. */
void transport_start(struct transport *transport, const struct network_events *events);
/* Sets the handler for HTTP requests on the raft port whose path is not /raft/control or
 * /raft/bulk.  The handler must answer each request (http.h).  Without a handler, such requests get
 * status 404.  Set the handler back to NULL only after it has answered all its requests. */
void transport_set_handler(struct transport *transport,
                           void (*handler)(void *arg, struct http_request *request), void *arg);
void transport_stats(const struct transport *transport, struct network_stats *out);
void transport_free(struct transport *transport);

#endif
