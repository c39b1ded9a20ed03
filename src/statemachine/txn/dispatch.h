/* dispatch.h - passes one operation of a transaction to the file that implements it. */
#ifndef STATEMACHINE_TXN_DISPATCH_H
#define STATEMACHINE_TXN_DISPATCH_H

#include <base/err.h>
#include <statemachine/txn/operation.h>

/* Runs one operation's checks, before the transaction changes anything: evaluates a KV_GUARD,
 * and counts the keys of a range delete (delete_plan).  Does nothing for other operations. */
MUST_CHECK enum err dispatch_plan(const struct operation_context *ctx);

/* Runs or continues one operation.  A KV_REVERT goes to revert_run instead. */
MUST_CHECK enum err dispatch_run(const struct operation_context *ctx);

#endif
