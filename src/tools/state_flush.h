/* state_flush.h - writes a state machine's buffered changes to its store, for commands that change
 * a state without running a node.
 *
 * On a full disk the store would wait for space forever, so these functions return ERR_NO_SPACE
 * instead.  The unfinished flush then still points into the state machine's memory.  So close the
 * store before freeing the state machine. */
#ifndef TOOLS_STATE_FLUSH_H
#define TOOLS_STATE_FLUSH_H

#include <holdfast/err.h>
#include <holdfast/state_store.h>
#include <holdfast/statemachine.h>

/* If the write buffer is large, waits for the previous flush and begins the next, which continues
 * in the background.  Call this between changes, so that memory use stays bounded. */
MUST_CHECK enum err state_flush_if_due(struct statemachine *sm, struct state_store *state);
/* Returns when all changes are durable. */
MUST_CHECK enum err state_flush_all(struct statemachine *sm, struct state_store *state);

#endif
