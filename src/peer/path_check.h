/* path_check.h - finds out which packets reach a peer whose bulk connection has stalled.
 *
 * A VPN or an overlay with a wrong MTU silently drops large packets.  Heartbeats arrive, and a
 * connection with entries stalls for ever.  Small TCP segments avoid that, so the bulk lane uses
 * them after a stall, and sends padding that the peer confirms.  Requests on connections of their
 * own then show whether small segments are still needed:
 *
 *          stall            the padding arrives         full segments do not
 *     OK --------> BLOCKED ---------------------> SUSPECT ------------------> NARROW
 *      ^                                             |  full segments arrive     |
 *      +---------------------------------------------+---------------------------+
 *
 * Another stall leads to BLOCKED from any state.  A filter may pass the padding and stop the
 * entries behind it, so the lane is on trial until it has carried padding with each ping for one
 * timeout.  If it stalls on trial, it stays BLOCKED until it passes a whole trial. */
#ifndef PEER_PATH_CHECK_H
#define PEER_PATH_CHECK_H

#include <holdfast/http_client.h>
#include <holdfast/raft.h>

enum { PINGS_MAX = 4 }; /* without an answer, spread over the timeout */

enum path_state { PATH_OK, PATH_BLOCKED, PATH_SUSPECT, PATH_NARROW };

struct path {
    raft_id peer; /* for the log */
    enum path_state state;
    uint64_t blocked_since_ms;
    uint32_t paddings_due;     /* until the trial ends; 0: there is none */
    bool failed_trial;         /* BLOCKED: one padding is not enough */
    struct http_client *check; /* NULL: none is under way */
};

/* `despite_cure`: the connection was open, and had small segments. */
void path_on_stall(struct path *path, bool despite_cure);
/* The peer has confirmed a padding. */
void path_on_padding(struct path *path);
/* The peer is silent or has moved, so the size of packets explains nothing.  Frees the check. */
void path_on_peer_lost(struct path *path);
/* Starts the next check, if one is needed.  `request` says how to reach the peer. */
void path_check(struct path *path, struct event_base *base, struct http_client_request request);

/* The kernel has timed out on a segment of this connection, and nothing was acknowledged since.  A
 * thin link or a paused peer does not cause that. */
bool path_loses_segments(struct bufferevent *connection);

#endif
