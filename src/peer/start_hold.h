/* start_hold.h - a process that has just started sends no frames until the members have admitted
 * it.
 *
 * The process may be a copy of a member that is still running.  Members that are connected to the
 * original will make the copy stop (incumbent.h), but that takes a few round trips.  Meanwhile the
 * copy could form a majority with a member that has lost its connection to the original.
 *
 * So frames stay queued until each peer has answered its first greeting, and no peer contests the
 * process.  Both waits are bounded, because a peer may be down, or may lie. */
#ifndef PEER_START_HOLD_H
#define PEER_START_HOLD_H

#include "frame_body.h"
#include "peer_table.h"

/* Sets `endpoint->own.may_send` once the hold is over, and until then keeps a timer for this check.
 */
void start_hold_check(struct endpoint *endpoint, const struct peer_table *peers);

#endif
