/* write_cost.c - computes how long the leader pauses between two writes that are expensive to
 * apply.
 *
 * The basic pause is three times the duration of the last expensive write, measured from its
 * proposal to its answer.
 *
 * While ordinary writes keep arriving, the pause is extended.  The extended pause lasts at most 30
 * times the time spent on applying the last expensive write, measured from its commit to its
 * answer.
 *
 * After a group of moderately expensive writes, the pause is as long as applying the group took.
 * So such writes get at most half of the time. */
#include "write_cost.h"

#include <holdfast/arithmetic.h>
#include <holdfast/limits.h>

enum {
    PAUSE_FACTOR = 3,
    BUSY_PAUSE_FACTOR = 30,
    /* The leader pauses between two expensive writes, and prolongs the pause while ordinary writes
     * keep arriving.  A steady stream of ordinary writes must not make an expensive write time out.
     * So the leader stops prolonging the pause once the next expensive write has waited this
     * long. */
    BUSY_WAIT_US_MAX = 1000 * 1000,
    /* After an expensive write, the leader pauses before it proposes the next one.  This caps the
     * basic pause (`base_us`), so that the next expensive write does not time out.  The extension
     * for ordinary writes has its own cap, BUSY_WAIT_US_MAX. */
    PAUSE_US_MAX = 3 * 1000 * 1000,
    /* A group of moderately expensive writes should be applied within this time, because ordinary
     * writes wait behind the group. */
    GROUP_US = 10 * 1000,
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

uint32_t cost_groups_size(const struct cost_groups *groups)
{
    return groups->next_size > 0 ? groups->next_size : 1;
}

void cost_groups_applied(struct cost_groups *groups, uint64_t began_us, uint64_t now_us)
{
    uint64_t took_us = max_u64(now_us - began_us, 1);
    uint64_t fitting = (uint64_t)groups->size * GROUP_US / took_us;
    /* One quick write says little about the next ones, so the size at most doubles. */
    uint64_t size_max = min_u64(2 * (uint64_t)cost_groups_size(groups), MODERATE_GROUP_MAX);
    groups->next_size = (uint32_t)min_u64(fitting, size_max);
    groups->due_ms = (now_us + min_u64(took_us, PAUSE_US_MAX)) / 1000;
}
