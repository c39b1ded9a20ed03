/* transfer_pace.c - adapts the rate of snapshot transfers to their effect on commits.
 *
 * In each interval, the average duration of a commit is compared with the usual duration without a
 * transfer. If commits take more than 1.5 times as long, the rate is halved. Otherwise the rate
 * grows by an eighth. If there are no commits, the rate is unlimited. */
#include <node/snapshot/transfer_pace.h>

#include <base/arithmetic.h>
#include <node/shared/moving_average.h>

enum {
    GROWTH_DIVISOR = 8, /* Raising the rate limit adds 1/GROWTH_DIVISOR of its value. */
    /* A transfer that is behind its schedule may catch up by sending up to this many microseconds'
     * worth of data at once.  Otherwise, timers that fire late would keep the transfer below its
     * rate limit. */
    BURST_US = 2000,
};

void transfer_pace_update(struct transfer_pace *pace, uint64_t now_us, uint64_t commits,
                          uint64_t commits_us, bool is_transferring)
{
    if (now_us < pace->since_us + PACE_INTERVAL_US)
        return;
    uint64_t n = commits - pace->commits;
    uint64_t mean_us = n > 0 ? (commits_us - pace->commits_us) / n : 0;
    uint64_t actual_rate = pace->bytes * 1000000 / (now_us - pace->since_us);
    uint64_t usual_us = pace->usual_us;
    if (n > 0 && !is_transferring)
        pace->usual_us = moving_average(usual_us, mean_us);
    if (n == 0 || !is_transferring || usual_us == 0)
        pace->rate = 0;
    else if (mean_us > usual_us + usual_us / 2)
        pace->rate = max_u64(actual_rate / 2, PACE_RATE_MIN);
    else if (actual_rate > pace->rate / 2) /* Raise the limit only if transfers come near it. */
        pace->rate += pace->rate / GROWTH_DIVISOR;
    pace->since_us = now_us;
    pace->commits = commits;
    pace->commits_us = commits_us;
    pace->bytes = 0;
}

void transfer_pace_charge(struct transfer_pace *pace, uint64_t now_us, uint64_t bytes)
{
    pace->bytes += bytes;
    if (pace->rate > 0)
        pace->next_us =
            max_u64(pace->next_us, saturating_sub(now_us, BURST_US)) + bytes * 1000000 / pace->rate;
}
