/* batching.c - decides whether the leader delays a group commit to collect more writes.
 *
 * The leader expects one write from each client that was recently waiting for an answer.  It waits
 * for those writes only as long as such waiting has, on balance, saved more time than it has
 * wasted.  batching.h has an example. */
#include "batching.h"

#include <holdfast/arithmetic.h>

enum {
    WAIT_US_MAX = 10 * 1000,
    /* The leader predicts the size of the next batch from the last batch.  If the last batch is
     * older than this many times the duration of a commit, the leader does not wait for more
     * writes. */
    RECENT_COMMITS = 4,
    /* `balance_us` is the time that waiting for more writes has saved, minus the time that it has
     * wasted.  It is limited to plus or minus the duration of this many commits, so that old
     * results cannot outweigh a change in the load. */
    BALANCE_COMMITS = 8,
    /* The leader waits for more writes only while `balance_us` (time saved minus time wasted by
     * waiting) is not negative.  Each batch adds a small credit to it, so that the leader
     * eventually tries waiting again.  The credits of this many batches make up for one wasted
     * wait. */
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

/* Returns the time that the current wait for more writes has saved, or a negative number if the
 * wait has wasted time.  Without the wait, about half of the batch would have queued for the rest
 * of a commit.  So if the expected writes arrived in time, the gain is half of the time left until
 * `until_us`.  Otherwise the whole wait was wasted. */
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
