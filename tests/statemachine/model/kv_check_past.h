/* kv_check_past.h - compares the history and the times of a state machine with the model.
 *
 * `times_ms` has the time of each revision. */
#ifndef HOLDFAST_TESTS_KV_CHECK_PAST_H
#define HOLDFAST_TESTS_KV_CHECK_PAST_H

#include "kv_check.h"

/* Continues page by page, on one state machine or on its successors. */
struct checked_history { /* zeros: ended */
    struct history_query query;
    struct history_result page;
};

struct checked_history history_random(struct kv_random *random, const struct model *model);
/* False: it has ended. */
bool history_step(struct checked_history *history, const struct model *model,
                  const uint64_t *times_ms, struct statemachine *sm, uint64_t work);

/* Looks up a random revision, and a time near that revision's. */
void check_times(struct kv_random *random, const uint64_t *times_ms, struct statemachine *sm);

#endif
