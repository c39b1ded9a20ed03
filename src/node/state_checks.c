/* state_checks.c - connects the state verifier to the state machine.
 *
 * Valid checksums do not prove that the contents are usable, and a state that the state machine
 * rejects would make every later start fail. */
#include <holdfast/node.h>
#include <holdfast/statemachine.h>
#include <holdfast/verify.h>

/* Loading does not read the keys, so they are decoded here. */
static bool row_decodes(enum state_table table, struct slice key, struct slice content)
{
    struct kv_item item;
    return table != TABLE_KV || statemachine_decode_item(key, content, &item) == OK;
}

static enum err load(struct state_store *store)
{
    struct statemachine *sm;
    enum err err = statemachine_new(store, &sm);
    statemachine_free(sm);
    return err;
}

const struct state_checks node_state_checks = { row_decodes, load };
