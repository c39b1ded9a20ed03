/* batching.c - decides whether the leader delays a group commit.  It predicts the number of writes
 * from the last batch, and keeps a balance of the time that waiting saved or wasted. */
#include "batching.h"

#include <holdfast/arithmetic.h>

enum {
    WAIT_US_MAX = 10 * 1000,
    RECENT_COMMITS = 4,  /* an older batch says nothing about the next one */
    BALANCE_COMMITS = 8, /* bounds the balance both ways, so that it follows a changing load */
    RETRY_BATCHES = 128, /* this many batches make up for wasting the time of one commit */
};

void batching_arrived(struct batching *batching, uint64_t in_flight)
{
    batching->expected = max_u64(batching->expected, ++batching->arrived + in_flight);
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

/* A wait that succeeded saved the rest of a commit, for about half of the writes. */
static int64_t gain_us(const struct batching *batching, uint64_t now_us)
{
    if (batching->until_us == 0)
        return 0;
    return now_us < batching->until_us ? (int64_t)(batching->until_us - now_us) / 2
                                       : -(int64_t)(now_us - batching->since_us);
}

void batching_proposed(struct batching *batching, uint64_t in_flight, uint64_t commit_us,
                       uint64_t now_us)
{
    uint64_t wait_us = min_u64(commit_us, WAIT_US_MAX);
    int64_t bound = (int64_t)(BALANCE_COMMITS * wait_us);
    int64_t balance =
        batching->balance_us + gain_us(batching, now_us) + (int64_t)(wait_us / RETRY_BATCHES);
    *batching = (struct batching){
        .expected = in_flight,
        .batch_us = now_us,
        .balance_us = balance > bound    ? bound
                      : balance < -bound ? -bound
                                         : balance,
    };
}
