/* clock_steps.h - the latest steps of the cluster's clock, as part of the replicated state.
 *
 * The steps cut the history into *spans*, within which times do not go back.  Span i ends with step
 * i, and the last span, number n, has no end. */
#ifndef STATEMACHINE_MVCC_CLOCK_STEPS_H
#define STATEMACHINE_MVCC_CLOCK_STEPS_H

#include <base/err.h>
#include <statemachine/mvcc/tables.h>

/* A further step replaces the oldest.  So in a full list, span 0 may hide steps. */
enum { CLOCK_STEPS_MAX = 32 };

struct clock_steps {
    uint32_t n;
    struct clock_step {
        uint64_t revision; /* The latest revision when the clock was set. */
        uint64_t from_ms, to_ms;
    } at[CLOCK_STEPS_MAX];
    uint64_t forgotten_ms; /* The sum of the steps that have left the list, modulo 2^64. */
    bool is_unsaved;       /* The entry that is being applied has changed the list. */
    uint64_t checksum;     /* Of the saved list, or 0 if there is none. */
};

void clock_steps_add(struct clock_steps *steps, struct clock_step step);
void clock_steps_clear(struct clock_steps *steps);
/* Call only when an entry is fully applied, or its step would be added again after a crash. */
void clock_steps_save(struct clock_steps *steps, struct tables *tables);
MUST_CHECK enum err clock_steps_load(struct clock_steps *steps, struct tables *tables);

/* Returns how far all steps together have set the clock forward, modulo 2^64. */
uint64_t clock_steps_sum_ms(const struct clock_steps *steps);
/* Returns the span in which `revision` was made. */
uint32_t clock_steps_span_of(const struct clock_steps *steps, uint64_t revision);
/* Returns false if times may go back within `span`, because steps were forgotten. */
bool clock_steps_is_ordered(const struct clock_steps *steps, uint32_t span);
/* Goes back by `age_ms` from *time_ms, a time of the last span, where a step takes no time. Returns
 * the span of that moment, and sets *time_ms to what the clock showed then. */
uint32_t clock_steps_go_back(const struct clock_steps *steps, uint64_t age_ms, uint64_t *time_ms);

#endif
