/* timers.h - the election timer. */
#ifndef RAFT_TIMERS_H
#define RAFT_TIMERS_H

#include <raft/raft.h>
#include <raft/raft_state.h>

/* Restarts the election timer with a new random timeout.  `wait` says what the server is waiting
 * for.  The timeout for votes can be longer than the one for heartbeats, because each voter must
 * first write its vote to disk. */
void election_timer_reset(struct raft *r, enum election_wait wait);

/* Returns the time at which the election timer expires.  Do not store the result: the timeout
 * depends on the measured latencies, so each RAFT_LATENCY event can change it. */
raft_msec election_deadline(const struct raft *r);

#endif
