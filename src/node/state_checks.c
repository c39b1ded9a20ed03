/* state_checks.c - checks that the state machine can load a state file.  The verifier (verify.h)
 * calls this check, because valid checksums do not prove that a file's contents are usable.  If the
 * node installed a snapshot that the state machine rejects, every later start would fail.
 *
 * This file also reports damage that a running node finds in its state. */
#include "node_private.h"

#include <holdfast/err.h>
#include <holdfast/node.h>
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

const struct state_checks node_state_checks = { statemachine_row_decodes, load };

void node_damaged(struct node *node, enum err err)
{
    if (node->host.damaged != NULL && (err == ERR_CORRUPT || err == ERR_IO))
        node->host.damaged(node->host.arg, err);
}
