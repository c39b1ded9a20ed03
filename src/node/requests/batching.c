/* batching.c - decides whether the leader delays a group commit to collect more writes.
 *
 * Many clients send their next write as soon as the last one is answered, so the leader may wait
 * briefly for those writes.  It tracks how much time this waiting has saved and how much it has
 * wasted, and stops waiting while the waste is greater.  batching.h has an example. */
#include "batching.h"

#include <holdfast/arithmetic.h>

enum {
    WAIT_US_MAX = 10 * 1000,
    /* The leader uses its last batch to predict how many writes will come, and waits for them.  An
     * old batch predicts nothing.  So the leader does not wait if the last batch is older than
     * RECENT_COMMITS times the duration of a commit. */
    RECENT_COMMITS = 4,
    /* The leader keeps a balance (`balance_us`): the time that it has saved by waiting for more
     * writes, minus the time that it has wasted.  The balance is kept within plus or minus the
     * duration of this many commits, so that the leader adapts quickly when the load changes. */
    BALANCE_COMMITS = 8,
    /* The leader stops waiting for more writes once `balance_us` is negative.  Without waiting, it
     * could never save time again, and the balance would stay negative.  So each batch adds a small
     * credit to the balance.  The credits of this many batches cancel out one wasted wait. */
    RETRY_BATCHES = 128,
};

void batching_arrived(struct batching *batching, uint64_t in_flight)
{
    batching->arrived++;
    batching->expected = max_u64(batching->expected, batching->arrived + in_flight);
}

bool batching_wait(struct batching *batching, uint64_t commit_us, uint64_t now_us)
{
    if (batching->arrived >= batching->expected)
        return false;
    bool recent = now_us - batching->batch_us < RECENT_COMMITS * commit_us;
    if (recent && batching->until_us == 0 && batching->balance_us >= 0) {
        batching->since_us = now_us;
        batching->until_us = now_us + min_u64(commit_us, WAIT_US_MAX);
    }
    return now_us < batching->until_us;
}

/* The leader may delay a commit to collect more writes.  The delay begins at `since_us`, and lasts
 * until `until_us` at the latest.  Returns the time that the delay has saved per write, or a
 * negative number if it has wasted time.
 *
 * Example: a commit takes 4 ms, so the leader waits up to 4 ms for a second write.  That write
 * arrives after 1 ms, and shares the first write's commit.  Without the delay, it would have queued
 * behind that commit for 3 ms.  So one of two writes has saved 3 ms, and the result is 1.5 ms.  If
 * no second write arrives, the whole delay was wasted, and the result is -4 ms. */
static int64_t gain_us(const struct batching *batching, uint64_t now_us)
{
    if (batching->until_us == 0)
        return 0;
    if (now_us < batching->until_us)
        return (int64_t)(batching->until_us - now_us) / 2;
    return -(int64_t)(now_us - batching->since_us);
}

void batching_proposed(struct batching *batching, uint64_t in_flight, uint64_t commit_us,
                       uint64_t now_us)
{
    uint64_t wait_us = min_u64(commit_us, WAIT_US_MAX);
    int64_t bound = (int64_t)(BALANCE_COMMITS * wait_us);
    int64_t retry_credit = (int64_t)(wait_us / RETRY_BATCHES);
    int64_t balance = batching->balance_us + gain_us(batching, now_us) + retry_credit;
    if (balance > bound)
        balance = bound;
    else if (balance < -bound)
        balance = -bound;
    *batching = (struct batching){
        .expected = in_flight,
        .batch_us = now_us,
        .balance_us = balance,
    };
}
