/* batching.c - decides whether the leader delays a group commit to collect more writes.
 *
 * A write that arrives just after a commit has started needs the time of two commits: the running
 * one, and then its own.  If the leader had waited a little, one commit would have covered that
 * write too.  But the wait is wasted if no write comes.  If recent waits have wasted more time than
 * they saved, the leader commits at once. */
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

/* Estimates how much latency the average write in this batch has saved because the leader waited
 * for more writes.  Returns a negative value if the wait timed out, and 0 if the leader did not
 * wait. */
static int64_t saved_latency_us(const struct batching *batching, uint64_t now_us)
{
    if (batching->until_us == 0)
        return 0;
    bool has_waited_in_vain = now_us >= batching->until_us;
    if (has_waited_in_vain)
        return -(int64_t)(now_us - batching->since_us);
    /* The leader has waited for more writes since `since_us`.  Had it started a commit then, the
     * log would be busy until about `until_us`.  (`until_us` is `since_us` plus the duration of one
     * commit, capped at WAIT_US_MAX.) */
    uint64_t log_busy_until_us = batching->until_us;
    /* A late write is one that arrived while the leader waited for more writes.  Its commit starts
     * now, instead of at `log_busy_until_us`. */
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
