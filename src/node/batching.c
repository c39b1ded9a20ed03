/* batching.c - see batching.h. */
#include "batching.h"

enum {
    WAIT_US_MAX = 10 * 1000,
    RECENT_COMMITS = 4,  /* an older batch says nothing about the next one */
    BALANCE_COMMITS = 8, /* bounds the balance both ways, so that it follows a changing load */
    RETRY_BATCHES = 128, /* this many batches pay for one wasted wait */
};

void batching_arrived(struct batching *batching, uint64_t unanswered)
{
    batching->arrived++;
    if (unanswered > batching->expected)
        batching->expected = unanswered;
}

/* A wait that succeeded saved the rest of a commit, for about half of the writes. */
static int64_t gain_us(const struct batching *batching, uint64_t now_us)
{
    if (batching->until_us == 0)
        return 0;
    return now_us < batching->until_us ? (int64_t)(batching->until_us - now_us) / 2
                                       : -(int64_t)(now_us - batching->since_us);
}

bool batching_is_due(struct batching *batching, uint64_t unanswered, uint64_t commit_us,
                     uint64_t now_us)
{
    uint64_t wait_us = commit_us < WAIT_US_MAX ? commit_us : WAIT_US_MAX;
    bool complete = batching->arrived >= batching->expected;
    bool recent = now_us - batching->batch_us < RECENT_COMMITS * commit_us;
    if (!complete && recent && batching->until_us == 0 && batching->balance_us >= 0) {
        batching->since_us = now_us;
        batching->until_us = now_us + wait_us;
    }
    if (!complete && now_us < batching->until_us)
        return false;

    int64_t bound = (int64_t)(BALANCE_COMMITS * wait_us);
    int64_t balance =
        batching->balance_us + gain_us(batching, now_us) + (int64_t)(wait_us / RETRY_BATCHES);
    *batching = (struct batching){
        .expected = unanswered,
        .batch_us = now_us,
        .balance_us = balance > bound ? bound : balance < -bound ? -bound : balance,
    };
    return true;
}
