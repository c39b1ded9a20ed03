/* apply.h - applies an entry to a state machine in one step. */
#ifndef HOLDFAST_TESTS_APPLY_H
#define HOLDFAST_TESTS_APPLY_H

#include <statemachine/statemachine.h>

static inline enum err statemachine_apply(struct statemachine *sm, const struct record *entry,
                                          struct command_result *result)
{
    uint64_t work = UINT64_MAX;
    bool done;
    return statemachine_apply_part(sm, entry, &work, result, &done);
}

#endif
