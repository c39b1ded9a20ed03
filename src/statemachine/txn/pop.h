/* pop.h - runs KV_POP, which takes a job from a queue. */
#ifndef STATEMACHINE_TXN_POP_H
#define STATEMACHINE_TXN_POP_H

#include <base/err.h>
#include <statemachine/txn/operation.h>

/* Runs a KV_POP, which takes the first available job (a key) from a queue, and by default deletes
 * it.
 *
 * If the pop has a key prefix in op->to, it instead creates a claim under that prefix.  For such a
 * pop, a job that already has a claim is not available.
 *
 * With `dry_run`, the pop takes nothing.  It sets program->available_jobs to the number of
 * available jobs, but stops counting at op->number. */
MUST_CHECK enum err pop_run(const struct operation_context *ctx);

#endif
