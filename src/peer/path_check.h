/* path_check.h - detects and works around a network that drops large packets on the way to a peer.
 *
 * A VPN or an overlay network with a wrong MTU silently drops large packets.  Heartbeats still
 * arrive, but the bulk connection, which carries log entries, stalls for ever.  So after a stall
 * the bulk connection reconnects with small TCP segments.  It then sends padding, a block of filler
 * that the peer confirms, to show that large messages arrive again.  Test requests on separate
 * connections then show whether full-size segments get through:
 *
 *          stall            the padding arrives         full segments do not
 *     OK --------> BLOCKED ---------------------> SUSPECT ------------------> NARROW
 *      ^                                             |  full segments arrive     |
 *      +---------------------------------------------+---------------------------+
 *
 * Another stall leads to BLOCKED from any state.  A firewall may pass one padding and still block
 * the entries behind it.  So each stall starts a trial, during which the connection sends padding
 * with each ping for one timeout.  If the connection stalls again during the trial, the state stays
 * BLOCKED until a whole trial succeeds. */
#ifndef PEER_PATH_CHECK_H
#define PEER_PATH_CHECK_H

#include <holdfast/http_client.h>
#include <holdfast/raft.h>

/* A connection sends this many pings per response timeout, and is closed if none of them is
 * answered. */
enum { PINGS_MAX = 4 };

enum path_state { PATH_OK, PATH_BLOCKED, PATH_SUSPECT, PATH_NARROW };

struct path {
    raft_id peer; /* The peer's id, which is only used in log lines. */
    enum path_state state;
    uint64_t blocked_since_ms;
    /* How many more blocks of padding the peer must confirm before the connection is trusted again
     * after a stall.  It is 0 if no such trial is running. */
    uint32_t paddings_due;
    /* True if the connection stalled again although it used small segments.  Leaving PATH_BLOCKED
     * then takes all the paddings of a trial, not just the first. */
    bool failed_trial;
    struct http_client *check; /* The request that is testing full-size segments, or NULL. */
};

/* Records that the bulk connection has stalled, and enters PATH_BLOCKED.  `had_small_segments` is
 * true if the connection was established and already used small TCP segments. */
void path_on_stall(struct path *path, bool had_small_segments);
/* Records that the peer has confirmed a block of padding, which shows that large messages
 * arrive. */
void path_on_padding(struct path *path);
/* Call when the control connection to the peer closes.  If the peer is down or has moved, a stall
 * says nothing about packet sizes.  So this function leaves PATH_BLOCKED, and cancels a running
 * test request. */
void path_on_peer_lost(struct path *path);
/* In PATH_SUSPECT and PATH_NARROW, starts a request that tests whether full-size segments reach the
 * peer, unless one is running.  `request` supplies the peer's address, the TLS settings and the
 * timeouts. */
void path_check(struct path *path, struct event_base *base, struct http_client_request request);

/* Returns true if the kernel is retransmitting a TCP segment of this connection after a timeout.
 * That indicates packet loss: a slow link or a paused peer causes no retransmissions. */
bool path_loses_segments(struct bufferevent *connection);

#endif
