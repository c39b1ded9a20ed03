/* batching.h - whether the leader waits for more writes before it starts a commit of its log.
 *
 * Many clients send their next write as soon as the last one is answered.  If a commit starts
 * whenever the log is idle, they settle into two groups that take turns, and every write waits for
 * two commits.  A short wait for the clients that were just answered merges the groups.
 *
 * Other clients do not come back in time.  So the time that waiting has saved or wasted is kept in
 * a balance, and the leader does not wait while that is negative.  This affects latency only.
 *
 * Example: a commit takes 4 ms, and two clients were just answered.  The first one's next write
 * starts a wait of up to 4 ms.  If the second write arrives after 1 ms, both share a commit and the
 * balance gains 1.5 ms.  If it does not arrive, the balance loses 4 ms. */
#ifndef NODE_REQUESTS_BATCHING_H
#define NODE_REQUESTS_BATCHING_H

#include <stdbool.h>
#include <stdint.h>

/* Starts zeroed. */
struct batching {
    uint64_t arrived;            /* writes since the last batch */
    uint64_t expected;           /* peak number of unanswered writes since then */
    uint64_t batch_us;           /* when that batch was proposed */
    uint64_t since_us, until_us; /* the current wait; until_us 0: none */
    int64_t balance_us;
};

/* `in_flight`: entries that are proposed and not applied yet.  `commit_us`: the usual time of a
 * commit. */
void batching_arrived(struct batching *batching, uint64_t in_flight);
/* Call when the log is idle and writes are ready.  True: a wait begins or continues; call again
 * after an arrival, or at `until_us`.  A timer that fires late counts as wasted time. */
bool batching_wait(struct batching *batching, uint64_t commit_us, uint64_t now_us);
void batching_proposed(struct batching *batching, uint64_t in_flight, uint64_t commit_us,
                       uint64_t now_us);

#endif
