/* batching.h - decides whether the leader waits for more writes before it commits a batch to its
 * log.
 *
 * Many clients send their next write as soon as the last one is answered.  Suppose that a commit
 * starts whenever the log is idle.  Those clients then settle into two groups that take turns.
 * Each write waits first for the other group's commit, and then for its own.  The leader can merge
 * the groups by waiting briefly for the clients that it has just answered.
 *
 * If clients pause between writes, the wait is wasted.  So the leader keeps a balance: the time per
 * write that waiting has saved, minus the time that it has wasted.  The leader does not wait while
 * the balance is negative.  A wrong guess affects only latency.
 *
 * Example: a commit takes 4 ms, and the clients A and B were just answered.  A's next write
 * arrives, and the leader waits up to 4 ms for B's.
 *   - If B's write arrives after 1 ms, both writes share a commit.  B is spared 3 ms of waiting
 *     for A's commit to end.  Averaged over the two writes, the balance gains 1.5 ms.
 *   - If B's write does not arrive, the balance loses 4 ms. */
#ifndef NODE_REQUESTS_BATCHING_H
#define NODE_REQUESTS_BATCHING_H

#include <stdbool.h>
#include <stdint.h>

/* The leader's state for deciding whether to wait for more writes before it proposes a batch.
 * Initialise it with zeros. */
struct batching {
    uint64_t arrived; /* How many writes have arrived since the last batch was proposed. */
    /* How many writes the leader expects for the next batch.  Many clients send their next write as
     * soon as their last one is answered.  So the leader expects as many writes as were open
     * (received but not answered) at the busiest moment since the last batch. */
    uint64_t expected;
    uint64_t batch_us; /* When the last batch was proposed. */
    /* The start and the end of the current wait for more writes. `until_us` is 0 if no wait has
     * begun since the last batch. */
    uint64_t since_us, until_us;
    int64_t balance_us;
};

/* Counts a write that has joined the next batch. `in_flight` is the number of entries that are
 * proposed but not applied yet. */
void batching_arrived(struct batching *batching, uint64_t in_flight);
/* Returns true if the leader should wait for more writes before it proposes the batch.  Call this
 * when writes are ready and the log is idle.  If it returns true, call it again when another write
 * arrives, or at batching->until_us.  `commit_us` is how long a log commit usually takes. */
bool batching_wait(struct batching *batching, uint64_t commit_us, uint64_t now_us);
/* Records that a batch was proposed.  If the leader had waited for more writes, updates
 * batching->balance_us: adds the time that the wait saved, or subtracts the time that it wasted.
 * If the timer for `until_us` fired late, the extra delay counts as wasted too. */
void batching_proposed(struct batching *batching, uint64_t in_flight, uint64_t commit_us,
                       uint64_t now_us);

#endif
