/* batching.h - decides whether the leader waits for more writes before it commits a batch to its
 * log.
 *
 * Many clients send their next write as soon as the last one is answered.  If a commit started
 * whenever the log is idle, those clients would settle into two groups that take turns.  Each write
 * would wait first for the other group's commit, and then for its own.  The leader merges the
 * groups by waiting briefly for the clients that it has just answered.
 *
 * Example: a commit takes 4 ms.  A's write arrives at 0 ms, and B's at 1 ms.
 *   - Without waiting, A is answered at 4 ms, and B at 8 ms.
 *   - If the leader waits for B's write, both are answered at 5 ms.
 *
 * If clients pause between writes, the wait is wasted.  If recent waits have wasted more time than
 * they saved, the leader commits at once.  A wrong guess affects only latency. */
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
    /* The latency that recent waits have saved, minus the latency that they have added.  A wait
     * saves time if more writes arrive, because those need not queue for a second commit.  If none
     * arrive, it only delays the writes already in the batch.  The leader does not wait while the
     * balance is negative. */
    int64_t balance_us;
};

/* Counts a write that has joined the next batch. `in_flight` is the number of entries that are
 * proposed but not applied yet. */
void batching_arrived(struct batching *batching, uint64_t in_flight);
/* Returns true if the leader should wait for more writes before it proposes the batch.  Call this
 * when writes are ready and the log is idle.  If it returns true, call it again when another write
 * arrives, or at batching->until_us.  `commit_us` is how long a log commit usually takes. */
bool batching_wait(struct batching *batching, uint64_t commit_us, uint64_t now_us);
/* Call when a batch was proposed.  Starts the next batch, and updates `balance_us`, the record of
 * whether waiting for more writes pays off. */
void batching_proposed(struct batching *batching, uint64_t in_flight, uint64_t commit_us,
                       uint64_t now_us);

#endif
