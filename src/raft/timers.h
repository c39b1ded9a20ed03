/* timers.h - the election timer. */
#ifndef RAFT_TIMERS_H
#define RAFT_TIMERS_H

#include "raft_state.h"

#include <holdfast/raft.h>

/* Restarts the election timer with a new random timeout.  `wait` says whether the awaited
 * messages need a disk write, which can lengthen the timeout. */
void election_timer_reset(struct raft *r, enum election_wait wait);

/* Returns the time at which the election timer expires. */
raft_msec election_deadline(const struct raft *r);

#endif
