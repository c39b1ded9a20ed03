/* append.h - runs KV_APPEND, which adds a job to a queue. */
#ifndef STATEMACHINE_TXN_APPEND_H
#define STATEMACHINE_TXN_APPEND_H

#include <base/err.h>
#include <statemachine/txn/operation.h>

/* Runs a KV_APPEND, which creates a key that sorts after all other keys of a queue.
 *
 * The new key is the queue's prefix followed by the transaction's revision.  Revisions only grow,
 * so that key normally sorts last.  But a key that was named by hand, or imported from a cluster
 * with higher revisions, may sort later still.  If the queue has such a key, the new key gets
 * padding such as "~" after the prefix, so that it sorts last anyway. */
MUST_CHECK enum err append_run(const struct operation_context *ctx);

#endif
