/* path_check.h - detects and works around a network that drops large packets on the way to a peer.
 *
 * A VPN with a wrong MTU silently drops large packets.  Heartbeats still arrive, but the connection
 * that carries log entries stalls.  Small TCP segments avoid the problem.  The path to each peer is
 * in one of these states:
 *
 *   OK       No problem is known.
 *   BLOCKED  The connection has stalled.  This node reconnects with small segments, and sends
 *            filler bytes (padding) until the peer confirms their arrival.
 *   SUSPECT  Small segments have helped, so the MTU is the suspected cause.  To check, this node
 *            sends a dummy HTTP request in full-size segments, on a new connection.
 *   NARROW   The dummy request was lost, so this node keeps using small segments.
 *
 * From SUSPECT or NARROW, the path returns to OK once a dummy request gets through.
 *
 * docs/internals/PROTOCOL.md, "Large packets", has the details. */
#ifndef PEER_PATH_CHECK_H
#define PEER_PATH_CHECK_H

#include <dial/http_client.h>
#include <raft/raft.h>

/* This many pings are sent on a connection within one response timeout.  If none of them is
 * answered, the connection is closed. */
enum { PINGS_MAX = 4 };

enum path_state { PATH_OK, PATH_BLOCKED, PATH_SUSPECT, PATH_NARROW };

struct path {
    raft_id peer; /* The peer's id, which is only used in log lines. */
    enum path_state state;
    uint64_t blocked_since_ms;
    /* After a stall, this node tests the connection by sending large blocks of filler bytes, which
     * the peer confirms.  This is the number of confirmations still needed to pass the test, or 0
     * if no test is running. */
    uint32_t paddings_due;
    /* True if the connection has stalled again during the test, even with small TCP segments. */
    bool padding_test_failed;
    /* The HTTP request that is testing whether full-size TCP segments reach the peer, or NULL. */
    struct http_client *check;
};

/* Records that the connection that carries log entries has stalled, and sets the state to
 * PATH_BLOCKED.  The network may be dropping large packets, so the usual remedy is to reconnect
 * with small TCP segments, and to test the new connection with filler bytes (padding).
 *
 * Pass true for `had_small_segments` if the connection was fully established and already used small
 * segments.  If such a connection stalls during the padding test, `padding_test_failed` is set. */
void path_on_stall(struct path *path, bool had_small_segments);
/* Records that the peer has confirmed receiving a large block of filler bytes (padding).  The
 * confirmation shows that large messages reach the peer. */
void path_on_padding_confirmed(struct path *path);
/* Call when the connection that carries heartbeats to the peer closes.  The peer may be down or may
 * have moved, so an earlier finding that large packets get lost must be checked again.  Resets
 * PATH_BLOCKED and PATH_NARROW to PATH_SUSPECT, which means "yet to be tested".  Also cancels any
 * request that path_check has started. */
void path_on_peer_lost(struct path *path);
/* Starts a request that tests whether full-size TCP segments reach the peer.  The test starts only
 * in the states PATH_SUSPECT and PATH_NARROW, and only if no other test is running.  `request`
 * supplies the peer's address, the TLS settings and the timeouts. */
void path_check(struct path *path, struct event_base *base, struct http_client_request request);

/* Returns true if the kernel is retransmitting a TCP segment of this connection after a timeout.
 * That indicates packet loss: a slow link or a paused peer causes no retransmissions. */
bool path_loses_segments(struct bufferevent *connection);

#endif
