/* write_cost.c - computes how long the leader pauses between writes that are expensive to apply.
 * The pauses leave time for ordinary writes.
 *
 * After an expensive write, the leader pauses for three times as long as that write took.  It
 * extends the pause, within limits, while ordinary writes keep arriving.
 *
 * Writes that are only moderately expensive are proposed in groups.  After a group, the leader
 * pauses for as long as the group took to apply.  So these writes get at most half of the time. */
#include <node/requests/writes/write_cost.h>

#include <base/arithmetic.h>
#include <base/limits.h>

enum {
    /* If an expensive write took the time t from proposal to answer, the leader pauses for
     * PAUSE_FACTOR * t before it proposes the next expensive write. */
    PAUSE_FACTOR = 3,
    /* While ordinary writes keep arriving, the leader extends its pause between expensive writes,
     * up to BUSY_PAUSE_FACTOR * t.  Here t covers only applying and answering the last expensive
     * write.  Unlike for PAUSE_FACTOR, it excludes the time to commit. */
    BUSY_PAUSE_FACTOR = 30,
    /* The leader stops extending a pause once the next expensive write has been queued for this
     * long, so that the write does not time out. */
    BUSY_WAIT_US_MAX = 1000 * 1000,
    /* The cap on the basic pause between two expensive writes, so that the second write does not
     * time out.  Ordinary writes can extend a pause beyond this cap, but BUSY_WAIT_US_MAX then
     * prevents the timeout. */
    PAUSE_US_MAX = 3 * 1000 * 1000,
    /* Applying one group should take about this long.  A larger group would delay ordinary writes
     * too much. */
    GROUP_TARGET_US = 10 * 1000,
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
    uint64_t writes_in_target_time = (uint64_t)groups->size * GROUP_TARGET_US / took_us;
    /* The next writes may be much slower than the measured ones.  So let the number of writes per
     * group at most double. */
    uint64_t writes_max = min_u64(2 * (uint64_t)cost_groups_size(groups), MODERATE_GROUP_MAX);
    groups->next_size = (uint32_t)min_u64(writes_in_target_time, writes_max);
    groups->due_ms = (now_us + min_u64(took_us, PAUSE_US_MAX)) / 1000;
}
