/* write_cost.c - computes how long the leader pauses between two writes that are expensive to
 * apply.
 *
 * The basic pause is three times as long as the last expensive write took from its proposal to its
 * answer.  While ordinary writes keep arriving, the pause is extended.  It can then last up to 30
 * times as long as it took to apply the expensive write. */
#include "write_cost.h"

#include <holdfast/arithmetic.h>

enum {
    PAUSE_FACTOR = 3,
    BUSY_PAUSE_FACTOR = 30,
    /* Ordinary writes extend the pause between two expensive writes, but only until the next
     * expensive write has waited this long.  This is well below a request's default timeout. */
    BUSY_WAIT_US_MAX = 1000 * 1000,
    /* The pause between two expensive writes is at most this long, not counting any extension.  The
     * limit lets the next expensive write be proposed before its request times out. */
    PAUSE_US_MAX = 3 * 1000 * 1000,
};

void cost_pause_begin(struct cost_pause *pause, uint64_t proposed_us, uint64_t committed_us,
                      uint64_t now_us)
{
    pause->ended_us = now_us;
    pause->base_us = min_u64(PAUSE_FACTOR * (now_us - proposed_us), PAUSE_US_MAX);
    pause->longest_us = BUSY_PAUSE_FACTOR * (now_us - committed_us);
}

bool cost_pause_is_over(const struct cost_pause *pause, uint64_t submitted_us, uint64_t now_us)
{
    uint64_t paused_us = now_us - pause->ended_us;
    bool extended = now_us - pause->ordinary_us < pause->base_us && paused_us < pause->longest_us &&
                    now_us - submitted_us < BUSY_WAIT_US_MAX;
    return paused_us >= pause->base_us && !extended;
}
