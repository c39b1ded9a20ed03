/* start_hold.h - makes a newly started process hold back its messages until its peers have had time
 * to report another process with the same member id.
 *
 * The new process may have been started on a copy of a member's data directory, while the member's
 * original process is still running.  Peers that are connected to the original process will make
 * the new process stop (incumbent.h), but that takes a few round trips.  Meanwhile the new process
 * could form a majority with a peer that has lost its connection to the original.
 *
 * So the new process keeps its messages queued until each peer has answered the first connection
 * request, and also while any peer reports another process with the same id.  Both waits have a
 * time limit: a peer that is down never answers, and a faulty peer may keep making a false
 * report. */
#ifndef PEER_START_HOLD_H
#define PEER_START_HOLD_H

#include <peer/frame_body.h>
#include <peer/peer_table.h>

/* Sets `endpoint->own.may_send` once each peer has answered without reporting another process with
 * this node's id, or the wait has timed out.  Otherwise starts a timer that repeats the check. */
void start_hold_check(struct endpoint *endpoint, const struct peer_table *peers);

#endif
