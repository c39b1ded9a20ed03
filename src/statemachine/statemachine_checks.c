/* statemachine_checks.c - loads and verifies a state for the verifier of src/storage. */
#include <base/err.h>
#include <statemachine/statemachine.h>
#include <storage/snapshot/verify.h>
#include <storage/state_store.h>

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
