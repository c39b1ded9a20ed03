/* statemachine_checks.c - loads and verifies a state for the verifier of src/storage. */
#include <holdfast/err.h>
#include <holdfast/state_store.h>
#include <holdfast/statemachine.h>
#include <holdfast/verify.h>

static enum err load(struct state_store *store)
{
    struct statemachine *sm;
    enum err err = statemachine_new(store, &sm);
    if (err == OK)
        err = statemachine_verify(sm);
    statemachine_free(sm);
    return err;
}

const struct state_checks statemachine_checks = { statemachine_row_decodes, load };
