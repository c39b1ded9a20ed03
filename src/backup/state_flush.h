/* state_flush.h - writes a state machine's buffered changes to its store, for commands that edit
 * the stored data without running a node.
 *
 * On a full disk, these functions return ERR_NO_SPACE instead of waiting for space forever.  After
 * that error, close the store before freeing the state machine, because the store's unfinished
 * write still uses the state machine's memory. */
#ifndef BACKUP_STATE_FLUSH_H
#define BACKUP_STATE_FLUSH_H

#include <base/err.h>
#include <statemachine/statemachine.h>
#include <storage/state_store.h>

/* If the write buffer is large, waits for the previous flush and begins the next, which continues
 * in the background.  Call this between changes, so that memory use stays bounded. */
MUST_CHECK enum err state_flush_if_due(struct statemachine *sm, struct state_store *state);
/* Returns when all changes are durable. */
MUST_CHECK enum err state_flush_all(struct statemachine *sm, struct state_store *state);

#endif
