/* timers.h - the election timer. */
#ifndef RAFT_TIMERS_H
#define RAFT_TIMERS_H

#include "raft_state.h"

#include <holdfast/raft.h>

/* Restarts the election timer with a new random timeout.  `wait` says what the server is waiting
 * for.  The timeout for votes can be longer than the one for heartbeats, because each voter must
 * first write its vote to disk. */
void election_timer_reset(struct raft *r, enum election_wait wait);

/* Returns when the election timer expires.  The result can change with each RAFT_LATENCY event, so
 * do not store it. */
raft_msec election_deadline(const struct raft *r);

#endif
