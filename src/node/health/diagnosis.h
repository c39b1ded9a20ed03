/* diagnosis.h - is this node's disk, network or clock much worse than that of a majority?  Pure.
 *
 * Every rule compares, so trouble that all members share, such as overload, makes none of them ill.
 * A figure that is not known never counts against a node. */
#ifndef NODE_HEALTH_DIAGNOSIS_H
#define NODE_HEALTH_DIAGNOSIS_H

#include <holdfast/wire.h>

struct examined {
    raft_id id;
    bool voter;
    struct member_health health;   /* zeros: it does not answer */
    int64_t clock_ahead_ms; /* of this node's clock */
};

struct examination {
    uint32_t n, self; /* number of members; this node's index */
    uint32_t election_min_ms;
    struct examined at[MEMBERS_MAX];
};

/* The round trip from a member to the nearest majority; 0: not known, or it needs no other. */
uint32_t diagnosis_majority_us(const struct examination *all, uint32_t member);
/* How far this node's clock is ahead of (or behind) those of a whole majority. */
int64_t diagnosis_clock_ms(const struct examination *all);
/* Bits by enum illness. */
uint8_t diagnosis_symptoms(const struct examination *all);

enum { RECOVERY_CHECKS = 5 };

struct course {
    uint8_t degraded;               /* bits by enum illness */
    uint32_t looks[DEGRADATIONS]; /* consecutive checks that contradict `ill` */
};

/* An illness begins after `onset_looks` consecutive checks with its symptom, and ends after
 * RECOVERY_CHECKS without.  Counting checks instead of time makes process pauses harmless. */
void diagnosis_advance(struct course *course, uint8_t symptoms, uint32_t onset_looks);

#endif
