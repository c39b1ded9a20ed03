/* outbound_link.h - a link queues frames for one peer, and sends them over one connection.  Each
 * peer has two links, one for control messages and one for bulk data (enum lane).
 *
 * A link connects when it first has something to send, and keeps the connection open.  No frames
 * come back on that connection: the peer replies through its own links.  If this node cannot
 * connect to the peer, it asks the peer to open the connection (inbound.h).
 *
 *     CLOSED -> CONNECTING -> OPEN -> RENEWING -> CLOSED       (new certificates or keys)
 *                   |          |
 *                   +----------+----> BACKOFF -> CLOSED        (after a failure) */
#ifndef PEER_OUTBOUND_LINK_H
#define PEER_OUTBOUND_LINK_H

#include <base/blob.h>
#include <base/limits.h>
#include <dial/http_client.h>
#include <http/http.h>
#include <peer/frame_body.h>
#include <peer/frame_queue.h>
#include <peer/peer.h>
#include <raft/raft.h>

struct bufferevent;

/* This many pings are sent on a connection within one response timeout.  If none of them is
 * answered, the connection is closed. */
enum { PINGS_MAX = 4 };

enum link_state {
    LINK_CLOSED, /* The link connects as soon as it has something to send. */
    /* The link waits for the response to its HTTP upgrade request, or for the connection that it
     * has asked the peer to open. */
    LINK_CONNECTING,
    LINK_OPEN, /* The peer has accepted the connection, so messages may be sent. */
    /* The link has stopped sending, in order to replace the connection.  It waits until the peer
     * has read everything and has closed the connection. */
    LINK_RENEWING,
    LINK_BACKOFF /* The link waits after a failure before it connects again. */
};

struct link {
    struct endpoint *endpoint;
    struct address *to;
    enum lane lane;
    enum link_state state;
    /* The HTTP upgrade request that is under way in LINK_CONNECTING, or NULL. */
    struct http_client *greeting;
    /* The connection in the states LINK_OPEN and LINK_RENEWING, and NULL otherwise. */
    struct bufferevent *bev;
    /* If the peer opened the connection, this tunnel owns `bev`.  If this node opened the
     * connection, `tunnel` is NULL. */
    struct http_tunnel *tunnel;
    /* The pending HTTP request that tests whether this node can connect to the peer again.  Such
     * probes are sent only while the link has to use a connection that the peer opened. */
    struct http_client *probe;
    /* The random number that the peer must present when it connects at this node's request.  0 if
     * no such request is pending. */
    uint64_t nonce;
    /* True if this node could not connect to the peer, and so the peer opened the connection
     * instead.  The flag is cleared once this node can connect to the peer's address. */
    bool cannot_dial;
    bool renew_requested; /* True if the peer has asked this node to replace the connection. */
    /* In LINK_OPEN, fires when the next ping is due.  In other states, fires when the state times
     * out. */
    struct event *timer;
    uint32_t pings;      /* The number of pings sent since the peer last answered. */
    uint32_t backoff_ms; /* How long the link will wait after its next failure. */
    /* The value of endpoint_tls_generation when the connection was made.  If the current value
     * differs, the certificates or keys have changed since. */
    unsigned tls_generation;
    /* Which cluster key the TLS handshake uses: 0 or 1.  A cluster key is a TLS secret that all
     * nodes share.  A node has two such keys while the operator is replacing one with the other. */
    unsigned key;
    /* The number of ping intervals during which this connection has used a fallback TLS key.  After
     * KEY_RETRY_INTERVALS, the link reconnects to try the preferred key (index 0) again. */
    uint32_t fallback_key_intervals;
    /* The index of the TLS key for the next test connection to the peer (`probe`). */
    uint32_t next_probe_key;
    /* True if new connections use full-size TCP segments, which only the bulk lane does.  Small
     * segments get through networks that drop large packets. */
    bool full_segments;
    struct frame_queue queue;
    /* True if the queue has overflowed and dropped messages since the link last sent something.
     * Only the first such drop sets `lost` (below). */
    bool overflowed;
    /* True if messages may have been lost, and the node has not been notified yet.  transport.c
     * calls on_unreachable and clears the flag. */
    bool lost;
};

/* The peer's address, and what is known about reaching it.  This node has two outgoing connections
 * to each peer, and both share this struct. */
struct address {
    raft_id id;
    char text[ADDRESS_MAX + 1];
    char host[256];
    struct http_client_hint hint;
    const struct link *control;
    /* The last failure to reach the peer.  It is cleared when the peer accepts a connection from
     * this node. */
    struct link_failure failure;
    bool reachable; /* True if the last log line about this peer said that it is reachable. */
    char logged_why[sizeof((struct link_failure *)0)->why];
    uint64_t unreachable_logged_ms, refused_logged_ms;
    /* The random id of the peer's process whose messages this node accepts, and when data last
     * arrived from it.  The time is 0 while that process has no connection to this node. */
    uint64_t process, heard_ms;
    /* True if this node cannot connect, and should ask the peer to open the connection ("call
     * back").  call_back_run clears the flag, and sends the request over an existing connection on
     * which the peer sends to this node. */
    bool needs_call_back;
    /* For each lane, the nonce to present when this node connects at the peer's request, or 0 if no
     * request is pending. */
    uint64_t call_nonces[LANES];
};

/* Returns true if a process of the peer other than `process` is connected and alive.  This node
 * must then not talk to `process`: if both counted as the member, two majorities could form.  A
 * connected process sends pings, so one that has died counts as alive for one timeout at most. */
bool link_has_other_process(const struct link *link, uint64_t process);

void link_init(struct link *link, struct endpoint *endpoint, struct address *to, enum lane lane);
void link_fini(struct link *link);
/* Queues `frame`, and takes over the caller's reference to it. */
void link_push(struct link *link, struct blob *frame);
/* Sends the queued frames, or starts to connect if the link is closed.  Does nothing while the link
 * waits after a failure. */
void link_flush(struct link *link);
/* Returns the number of unsent bytes in the link's queue and in the connection's output buffer. */
uint64_t link_backlog(const struct link *link);
/* Lets the link reconnect without waiting for its backoff to end.  Call when the peer has shown
 * that it is up. */
void link_end_backoff(struct link *link);
/* Sends a ping, and fails the connection unless an answer arrives within one ping interval.  Call
 * when the connection has probably been cut. */
void link_test(struct link *link);
/* Closes the connection and resets the backoff, for example because the peer's address has changed.
 * Queued frames are kept. */
void link_reset(struct link *link);

/* Starts the HTTP upgrade request that opens a connection to the link's peer, and calls `done` with
 * the response.  If TLS uses cluster keys, `key` is the index of the key to use.
 *
 * `nonce` is normally 0.  If the peer has asked this node to open the connection, `nonce` is the
 * random number from the peer's request. */
struct http_client *link_greet(struct link *link, unsigned key, uint64_t nonce,
                               http_client_fn *done, void *arg);
/* Returns true if a request failed in the TLS handshake, and this node has another cluster key to
 * try.  `*key` is then the index of that key. */
bool link_next_key(const struct link *link, const struct http_client_response *response,
                   unsigned *key);
/* Returns the link's *nonce*, and generates one if necessary.  Returns 0 while the link has a
 * connection.
 *
 * The nonce is a random number that is valid once.  The peer must present it when it connects at
 * this node's request, so a replayed request is refused (inbound.h). */
uint64_t link_nonce(struct link *link);
/* Accepts the peer's call back, `request`, and makes its connection the one on which `link` sends.
 * The caller must have checked that `request` carries the nonce from link_nonce. */
void link_adopt(struct link *link, struct http_request *request);

#endif
