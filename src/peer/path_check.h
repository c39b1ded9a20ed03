/* path_check.h - detects and works around a network that drops large packets on the way to a peer.
 *
 * A VPN or an overlay network with a wrong MTU silently drops large packets.  Heartbeats still
 * arrive, but the bulk connection, which carries log entries, stalls for ever.  After a stall, the
 * bulk connection therefore reconnects with small TCP segments, and sends a large block of filler
 * ("padding").  If the peer confirms the padding, large messages arrive again.  Test requests on
 * separate connections then show whether full-size segments get through:
 *
 *            stall            the padding arrives         full segments do not
 *       OK --------> BLOCKED ---------------------> SUSPECT ------------------> NARROW
 *        ^                                             |  full segments arrive     |
 *        +---------------------------------------------+---------------------------+
 *
 * A stall leads to BLOCKED from any state.
 *
 * A firewall may let one block of padding through and still drop the entries that follow.  So each
 * stall starts a trial: for one response timeout, the connection sends padding with every ping.  If
 * the connection stalls again during the trial, the state stays BLOCKED until a whole trial
 * succeeds. */
#ifndef PEER_PATH_CHECK_H
#define PEER_PATH_CHECK_H

#include <holdfast/http_client.h>
#include <holdfast/raft.h>

/* This many pings are sent on a connection within one response timeout.  If none of them is
 * answered, the connection is closed. */
enum { PINGS_MAX = 4 };

enum path_state { PATH_OK, PATH_BLOCKED, PATH_SUSPECT, PATH_NARROW };

struct path {
    raft_id peer; /* The peer's id, which is only used in log lines. */
    enum path_state state;
    uint64_t blocked_since_ms;
    /* After a stall, the connection is tested by sending blocks of padding that the peer confirms.
     * This is the number of confirmations still needed to pass that trial, or 0 if no trial is
     * running. */
    uint32_t paddings_due;
    /* True if the connection stalled again during such a trial, although it used small TCP
     * segments.  The state then stays PATH_BLOCKED until the peer has confirmed all `paddings_due`
     * blocks.  Normally one block is enough. */
    bool failed_trial;
    /* The HTTP request that is testing whether full-size TCP segments reach the peer, or NULL. */
    struct http_client *check;
};

/* Records that the bulk connection has stalled, and enters PATH_BLOCKED.  `had_small_segments` is
 * true if the connection was established and already used small TCP segments. */
void path_on_stall(struct path *path, bool had_small_segments);
/* Records that the peer has confirmed a block of filler bytes (padding).  This test shows that
 * large messages reach the peer. */
void path_on_padding_confirmed(struct path *path);
/* Call when the control connection to the peer closes.  The peer may be down or have moved, and
 * then a stalled connection says nothing about packet sizes.  So this function resets any state
 * other than PATH_OK to PATH_SUSPECT, and cancels a running test request. */
void path_on_peer_lost(struct path *path);
/* Starts a request that tests whether full-size TCP segments reach the peer.  Does nothing if a
 * test is already running, or if the state is neither PATH_SUSPECT nor PATH_NARROW.  `request`
 * supplies the peer's address, the TLS settings and the timeouts. */
void path_check(struct path *path, struct event_base *base, struct http_client_request request);

/* Returns true if the kernel is retransmitting a TCP segment of this connection after a timeout.
 * That indicates packet loss: a slow link or a paused peer causes no retransmissions. */
bool path_loses_segments(struct bufferevent *connection);

#endif
