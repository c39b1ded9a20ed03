/* start_hold.h - a process that has just started holds back its messages until its peers have had a
 * chance to object.
 *
 * The process may be a copy of a member that is still running.  Members that are connected to the
 * original will make the copy stop (incumbent.h), but that takes a few round trips.  Meanwhile the
 * copy could form a majority with a member that has lost its connection to the original.
 *
 * So messages stay queued until each peer has answered the first connection request, and no peer
 * reports another process with this node's id.  Both waits are limited, because a peer may be down,
 * or may lie. */
#ifndef PEER_START_HOLD_H
#define PEER_START_HOLD_H

#include "frame_body.h"
#include "peer_table.h"

/* Sets `endpoint->own.may_send` if the process need not hold back its messages any longer.
 * Otherwise starts a timer that repeats this check. */
void start_hold_check(struct endpoint *endpoint, const struct peer_table *peers);

#endif
