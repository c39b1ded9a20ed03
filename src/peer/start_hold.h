/* start_hold.h - makes a newly started process hold back its messages until its peers have had time
 * to report another process with the same member id.
 *
 * The new process may be running on a copy of the data of a member that is still up.  Members that
 * are connected to the original process will make the copy stop (incumbent.h), but that takes a few
 * round trips.  Meanwhile the copy could form a majority with a member that has lost its connection
 * to the original.
 *
 * So messages stay queued until two conditions hold: each peer has answered the first connection
 * request, and no peer reports another process with this node's id.  The wait for each condition
 * has a time limit, because a peer may be down, or may lie. */
#ifndef PEER_START_HOLD_H
#define PEER_START_HOLD_H

#include "frame_body.h"
#include "peer_table.h"

/* Sets `endpoint->own.may_send` if the process need not hold back its messages any longer.
 * Otherwise starts a timer that repeats this check. */
void start_hold_check(struct endpoint *endpoint, const struct peer_table *peers);

#endif
