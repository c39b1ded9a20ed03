/* batching.c - decides whether the leader delays a group commit to collect more writes.
 *
 * A write that just misses a commit must wait for that commit, and then for its own.  A short delay
 * lets the write join the first commit instead.  The delay is wasted if no write comes.  If recent
 * delays have wasted more time than they saved, the leader commits at once. */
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
    /* The leader stops delaying batches if the delays waste more time than they save.  It tries a
     * delay again after about this many batches, in case the load has changed. */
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

/* The leader may have delayed this batch so that late writes could join it.  Estimates the average
 * latency that a write in the batch has gained from that delay.  The result is negative if the
 * delay was in vain, and 0 if there was no delay. */
static int64_t gain_us(const struct batching *batching, uint64_t now_us)
{
    if (batching->until_us == 0)
        return 0;
    bool has_waited_in_vain = now_us >= batching->until_us;
    if (has_waited_in_vain)
        return -(int64_t)(now_us - batching->since_us);
    /* Without the delay, a commit would have begun at `since_us` and ended at about `until_us`.  A
     * write that arrived after `since_us` would have had to wait for that end, but can now be
     * committed at `now_us`. */
    int64_t saved_per_late_write_us = (int64_t)(batching->until_us - now_us);
    /* Average over the whole batch, assuming that half of its writes were late. */
    return saved_per_late_write_us / 2;
}

void batching_proposed(struct batching *batching, uint64_t in_flight, uint64_t commit_us,
                       uint64_t now_us)
{
    uint64_t wait_us = min_u64(commit_us, WAIT_US_MAX);
    int64_t bound = (int64_t)(BALANCE_COMMITS * wait_us);
    /* A negative balance stops all waiting, so it could never recover without this credit. */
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
