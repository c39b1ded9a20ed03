/* guard.h - runs KV_GUARD, a condition of a transaction. */
#ifndef STATEMACHINE_TXN_GUARD_H
#define STATEMACHINE_TXN_GUARD_H

#include <base/err.h>
#include <base/slice.h>
#include <statemachine/statemachine_reads.h>
#include <statemachine/txn/operation.h>

/* Evaluates the operation's comparison for one key, and stores the outcome in result->holds.
 * `version` is NULL if the key does not exist. */
MUST_CHECK enum err guard_key(const struct operation_context *ctx, struct slice key,
                              struct version *version);

/* Evaluates the operation's comparison for every key of its range, or for their number, and
 * stores the outcome in result->holds. */
MUST_CHECK enum err guard_range(const struct operation_context *ctx);

#endif
