/* revert.h - runs KV_REVERT, which restores keys to the values that they had at an earlier
 * revision, or undoes one revision. */
#ifndef STATEMACHINE_TXN_REVERT_H
#define STATEMACHINE_TXN_REVERT_H

#include <base/err.h>
#include <statemachine/txn/operation.h>

/* Runs or continues a KV_REVERT.  Call again as long as `ctx->program->is_range_unfinished` is
 * set.
 *
 * Unless the revert is a `dry_run`, program.c makes two complete passes.  The first, with
 * `ctx->program->is_trial` set, writes nothing and makes all checks, such as for free space.  The
 * second writes without repeating those checks, so it cannot be refused halfway. */
MUST_CHECK enum err revert_run(const struct operation_context *ctx);

#endif
