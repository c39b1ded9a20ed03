/* clock_majority.c - finds the time on which a majority of the voters agrees. */
#include <node/shared/clock_majority.h>

#include <wire/log_record.h>

#include <stdlib.h>

static bool is_majority(const struct raft_members *members, const bool *counts)
{
    int lead = 0, old_lead = 0;
    for (uint32_t i = 0; i < members->n; i++) {
        if (members->at[i].voter)
            lead += counts[i] ? 1 : -1;
        if (members->at[i].old_voter)
            old_lead += counts[i] ? 1 : -1;
    }
    return lead > 0 && (!members->joint || old_lead > 0);
}

struct clock_bounds clock_majority(const struct raft_members *members,
                                   const struct clock_bounds *clocks)
{
    struct clock_bounds median = { false, INT64_MIN, INT64_MAX };
    for (uint32_t i = 0; i < members->n; i++) {
        bool later[RAFT_MEMBERS_MAX], earlier[RAFT_MEMBERS_MAX], agrees[RAFT_MEMBERS_MAX];
        int64_t low_ms = clocks[i].low_ms, high_ms = clocks[i].high_ms;
        if (!clocks[i].is_known)
            continue;
        for (uint32_t k = 0; k < members->n; k++) {
            const struct clock_bounds *other = &clocks[k];
            later[k] = other->is_known && other->low_ms >= low_ms;
            earlier[k] = other->is_known && other->high_ms <= high_ms;
            agrees[k] = other->is_known && other->low_ms <= low_ms &&
                        other->high_ms + CLOCKS_AGREE_MS >= low_ms;
        }
        if (low_ms > median.low_ms && is_majority(members, later))
            median.low_ms = low_ms;
        if (high_ms < median.high_ms && is_majority(members, earlier))
            median.high_ms = high_ms;
        if (is_majority(members, agrees))
            median.is_known = true;
    }
    return median;
}

static int64_t clamp(struct clock_bounds bounds, int64_t offset_ms)
{
    if (offset_ms < bounds.low_ms)
        return bounds.low_ms;
    return offset_ms > bounds.high_ms ? bounds.high_ms : offset_ms;
}

int64_t clock_majority_pick(struct clock_bounds bounds, int64_t own_ms)
{
    if (clamp(bounds, own_ms) == own_ms)
        return own_ms;
    return bounds.low_ms + (bounds.high_ms - bounds.low_ms) / 2;
}

int64_t clock_majority_correct(struct clock_bounds bounds, int64_t own_ms, int64_t current_ms)
{
    int64_t nearest_ms = clamp(bounds, current_ms);
    bool is_step = llabs(nearest_ms - current_ms) > CLOCK_STEP_MS;
    return is_step ? clock_majority_pick(bounds, own_ms) : nearest_ms;
}

int64_t clock_majority_guess(const struct clock_bounds *clocks, uint32_t n, int64_t own_ms,
                             int64_t log_ms)
{
    const struct clock_bounds *earliest = NULL;
    for (uint32_t i = 0; i < n; i++) {
        bool is_possible = clocks[i].is_known && clocks[i].high_ms + CLOCK_STEP_MS >= log_ms;
        if (is_possible && (earliest == NULL || clocks[i].high_ms < earliest->high_ms))
            earliest = &clocks[i];
    }
    return earliest != NULL ? clock_majority_pick(*earliest, own_ms) : log_ms;
}
