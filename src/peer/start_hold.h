/* start_hold.h - makes a newly started process hold back its messages until its peers have had time
 * to report another process with the same member id.
 *
 * The new process may have been started on a copy of a member's data directory, while the member's
 * original process is still running.  Peers that are connected to the original process will make
 * the new process stop (incumbent.h), but that takes a few round trips.  Meanwhile the new process
 * could form a majority with a peer that has lost its connection to the original.
 *
 * So the new process keeps its messages queued until two conditions hold: each peer has answered
 * the first connection request, and no peer reports another process with the same id.  The wait for
 * each condition has a time limit, because a peer may be down, or may lie. */
#ifndef PEER_START_HOLD_H
#define PEER_START_HOLD_H

#include "frame_body.h"
#include "peer_table.h"

/* A newly started process holds back its messages, so that its peers have time to report another
 * process with the same member id.  This function sets `endpoint->own.may_send` if that wait is
 * over.  Otherwise it starts a timer that repeats the check. */
void start_hold_check(struct endpoint *endpoint, const struct peer_table *peers);

#endif
