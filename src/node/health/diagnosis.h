/* diagnosis.h - is this node's disk, network or clock much worse than that of a majority?  Pure.
 *
 * Every rule compares, so trouble that all members share, such as overload, marks none of them as
 * degraded.  A measurement that is not known never counts against a node.
 *
 * Example: log writes take 200, 4 and 5 ms on three voters.  A majority needs at most 5 ms, so the
 * first node has a slow disk.  With 200, 180 and 5 ms none has. */
#ifndef NODE_HEALTH_DIAGNOSIS_H
#define NODE_HEALTH_DIAGNOSIS_H

#include <holdfast/limits.h>
#include <holdfast/raft.h>
#include <holdfast/wire.h>

struct member_sample {
    raft_id id;
    bool voter;
    struct measurements measured; /* zeros: it does not answer */
    int64_t clock_ahead_ms;       /* of this node's clock */
};

struct cluster_sample {
    uint32_t n, self; /* number of members; this node's index */
    uint32_t election_min_ms;
    struct member_sample at[MEMBERS_MAX];
};

/* The round trip from a member to the nearest majority; 0: not known, or it needs no other. */
uint32_t diagnosis_majority_us(const struct cluster_sample *all, uint32_t member);
/* How far this node's clock is ahead of (or behind) those of a whole majority. */
int64_t diagnosis_clock_ms(const struct cluster_sample *all);
/* A log write or round trip that takes this long is a symptom. */
bool diagnosis_is_slow(int64_t own_us, int64_t majority_us);
/* Bits by enum degradation. */
uint8_t diagnosis_symptoms(const struct cluster_sample *all);

enum { RECOVERY_CHECKS = 5 };

struct degradation_tracker {
    uint8_t degraded;              /* bits by enum degradation */
    uint32_t checks[DEGRADATIONS]; /* consecutive checks that contradict `degraded` */
};

/* A degradation begins after `onset_checks` consecutive checks with its symptom, and ends after
 * RECOVERY_CHECKS without.  Counting checks instead of time makes process pauses harmless. */
void diagnosis_advance(struct degradation_tracker *tracker, uint8_t symptoms,
                       uint32_t onset_checks);

#endif
