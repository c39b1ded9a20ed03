/* batching.c - decides whether the leader delays a group commit. */
#include <node/requests/writes/batching.h>

#include <base/arithmetic.h>

enum {
    WAIT_US_MAX = 10 * 1000,
    /* The leader uses its last batch to predict how many writes will come, and waits for them.  An
     * old batch predicts nothing.  So the leader does not wait if the last batch is older than
     * RECENT_COMMITS times the duration of a commit. */
    RECENT_COMMITS = 4,
    /* `balance_us` is clamped to the range from -BALANCE_COMMITS to +BALANCE_COMMITS commit
     * durations, so that it changes sign soon after the load changes. */
    BALANCE_COMMITS = 8,
    /* Once the leader has stopped delaying batches, it tries a delay again after about this many
     * batches, in case the load has changed. */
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

/* The leader may have delayed this batch so that late writes could join it, instead of queueing
 * behind its commit.  Estimates how much latency that has saved the average write.  Returns 0 if
 * there was no delay.  If the expected writes did not come by `until_us`, returns minus the length
 * of the delay. */
static int64_t saved_latency_us(const struct batching *batching, uint64_t now_us)
{
    if (batching->until_us == 0)
        return 0;
    bool has_waited_in_vain = now_us >= batching->until_us;
    if (has_waited_in_vain)
        return -(int64_t)(now_us - batching->since_us);
    /* Had the leader not waited for more writes, it would have started a commit at `since_us`.  The
     * wait is timed to last as long as one commit, so that commit would end at about `until_us`.
     * (It would end later if WAIT_US_MAX has shortened the wait.) */
    uint64_t log_busy_until_us = batching->until_us;
    /* A write that arrived during the wait starts its commit now.  Without the wait, it would have
     * found the log busy, and been queued until `log_busy_until_us`. */
    int64_t saved_per_late_write_us = (int64_t)(log_busy_until_us - now_us);
    /* Assume that half of the batch's writes arrived during the wait.  The other half saved
     * nothing. */
    return saved_per_late_write_us / 2;
}

void batching_proposed(struct batching *batching, uint64_t in_flight, uint64_t commit_us,
                       uint64_t now_us)
{
    uint64_t wait_us = min_u64(commit_us, WAIT_US_MAX);
    int64_t bound = (int64_t)(BALANCE_COMMITS * wait_us);
    /* A negative balance stops all waiting, so it could never recover without this credit. */
    int64_t retry_credit = (int64_t)(wait_us / RETRY_BATCHES);
    int64_t balance = batching->balance_us + saved_latency_us(batching, now_us) + retry_credit;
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
