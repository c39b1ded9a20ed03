/* batching.c - decides whether the leader delays a group commit to collect more writes.
 *
 * Many clients send their next write as soon as the last one is answered, so the leader may wait
 * briefly for those writes.  It tracks how much time this waiting has saved and how much it has
 * wasted, and stops waiting while the waste is greater.  batching.h has an example. */
#include "batching.h"

#include <holdfast/arithmetic.h>

enum {
    WAIT_US_MAX = 10 * 1000,
    /* The leader waits for more writes only if its last batch is recent, because that batch
     * predicts how many writes will come.  A batch counts as recent for as long as this many
     * commits take. */
    RECENT_COMMITS = 4,
    /* The leader keeps a balance (`balance_us`): the time that it has saved by waiting for more
     * writes, minus the time that it has wasted.  The balance is kept within plus or minus the
     * duration of this many commits, so that the leader adapts quickly when the load changes. */
    BALANCE_COMMITS = 8,
    /* The leader delays a batch to wait for more writes only while `balance_us` (the time that
     * waiting has saved, minus the time that it has wasted) is not negative.  Each batch adds a
     * little to `balance_us`, so that the leader eventually tries waiting again.  It takes this
     * many batches to make up for one wasted wait. */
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

/* The leader may delay a group commit until `until_us`, to collect more writes.  Returns the time
 * that the current delay has saved, or a negative number if it has wasted time.
 *
 * If the expected writes arrived before `until_us`, the gain is half of the time that was left.
 * That is because about half of the batch would otherwise have had to wait that long for the
 * previous commit to end.  If the writes did not arrive in time, the whole delay was wasted. */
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
