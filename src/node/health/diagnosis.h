/* diagnosis.h - decides whether this node's disk, network or clock is much worse than that of a
 * majority. The functions are pure: they use only their arguments.
 *
 * A bad measurement is a *symptom*. A node whose symptom lasts is *degraded*, and should not lead.
 * Every rule compares the node with a majority, so trouble that all members share, such as
 * overload, degrades none of them. An unknown measurement never counts against a node.
 *
 * Example: log writes take 200, 4 and 5 ms on three voters. A majority needs at most 5 ms, so the
 * first node has a slow disk. With 200, 180 and 5 ms, no node has a slow disk. */
#ifndef NODE_HEALTH_DIAGNOSIS_H
#define NODE_HEALTH_DIAGNOSIS_H

#include <base/limits.h>
#include <raft/raft.h>
#include <wire/member_report.h>

struct member_sample {
    raft_id id;
    bool voter;
    /* The disk and link latencies that the member has reported. All are 0 if it does not answer. */
    struct measurements measured;
    int64_t clock_ahead_ms; /* How far the member's wall clock is ahead of this node's. */
};

struct cluster_sample {
    uint32_t n, self; /* `at` has `n` members, and at[self] is this node. */
    uint32_t election_min_ms;
    struct member_sample at[MEMBERS_MAX];
};

/* Returns the round-trip time within which all->at[member] reaches a majority of the voters.
 * Returns 0 if that is unknown, or if the member alone is a majority. */
uint32_t diagnosis_majority_us(const struct cluster_sample *all, uint32_t member);
/* Returns how many milliseconds this node's wall clock is ahead of (positive) or behind (negative)
 * a majority of the voters, or 0 if it is neither.  This node is never part of that majority.  So
 * with three voters, a voter must be ahead of both others: if by 20 and 50 ms, the result is 20. */
int64_t diagnosis_clock_ms(const struct cluster_sample *all);
/* Returns true if this node's latency `own_us` is abnormally high compared with `majority_us`, the
 * latency that a majority of the voters achieves.  Both are either log write times or round-trip
 * times. */
bool diagnosis_is_slow(int64_t own_us, int64_t majority_us);
/* Returns a bit mask of what is abnormally bad on this node now: its disk, network or clock. The
 * bit numbers are the values of enum degradation. */
uint8_t diagnosis_symptoms(const struct cluster_sample *all);

enum { RECOVERY_CHECKS = 5 };

struct degradation_tracker {
    /* The causes for which the node counts as degraded, as a mask with a bit for each enum
     * degradation. */
    uint8_t degraded;
    /* For each cause, the number of consecutive health checks whose result disagreed with
     * `degraded`.  The cause's bit in `degraded` flips once this count is high enough. */
    uint32_t checks[DEGRADATIONS];
};

/* Records the result of one health check.  The node becomes degraded after `onset_checks`
 * consecutive checks with a symptom, and recovers after RECOVERY_CHECKS checks without it.  We
 * count checks rather than elapsed time, so that one bad sample after a pause of the process does
 * not mark the node as degraded. */
void diagnosis_advance(struct degradation_tracker *tracker, uint8_t symptoms,
                       uint32_t onset_checks);

#endif
