/* get.h - runs KV_GET. */
#ifndef STATEMACHINE_TXN_GET_H
#define STATEMACHINE_TXN_GET_H

#include <base/err.h>
#include <base/slice.h>
#include <statemachine/statemachine_reads.h>
#include <statemachine/txn/operation.h>

/* Defers a get: its result holds only the position in the history at which to read, and no data.
 * The node that serves the client reads the data at that position later.  That way a large read
 * does not delay applying the log. */
MUST_CHECK enum err get_defer(const struct operation_context *ctx);

/* Adds `version` of `key`, with its value, to the operation's result.  Defers the get instead if
 * the results have become large and the operation allows that. */
MUST_CHECK enum err get_key(const struct operation_context *ctx, struct slice key,
                            struct version *version);

/* Adds at most op->number keys of the operation's range to its result. */
MUST_CHECK enum err get_range(const struct operation_context *ctx);

#endif
