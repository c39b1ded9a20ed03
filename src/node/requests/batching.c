/* batching.c - decides whether the leader delays a group commit to collect more writes.
 *
 * The number of writes to expect is the number of clients that were recently waiting for an answer.
 * The leader waits for that many only while waiting has saved more time than it has wasted.
 * batching.h has an example. */
#include "batching.h"

#include <holdfast/arithmetic.h>

enum {
    WAIT_US_MAX = 10 * 1000,
    /* If the last batch is older than this many commit times, it does not predict the next batch,
     * and the leader does not wait. */
    RECENT_COMMITS = 4,
    /* The balance of saved and wasted time stays within this many commit times of zero. So old
     * results cannot outweigh a change in the load. */
    BALANCE_COMMITS = 8,
    /* Each batch adds a small credit to the balance, so that the leader eventually tries waiting
     * again. This many batches make up for one wasted wait. */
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

/* Returns the time that the current wait for more writes has saved, or a negative number for wasted
 * time. If the expected writes arrived in time, about half of the batch was spared the rest of a
 * commit. If they did not, the whole wait was wasted. */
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
