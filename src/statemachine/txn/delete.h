/* delete.h - runs KV_DELETE, and deletes the keys of a lease that ends. */
#ifndef STATEMACHINE_TXN_DELETE_H
#define STATEMACHINE_TXN_DELETE_H

#include <base/err.h>
#include <base/slice.h>
#include <statemachine/statemachine_reads.h>
#include <statemachine/txn/operation.h>

/* Counts the keys of a range delete toward the transaction's read limit, before the transaction
 * changes anything.  A delete that exceeds the limit thus fails before it has deleted any key. */
MUST_CHECK enum err delete_plan(const struct operation_context *ctx);

/* Deletes `key`, whose current version is `before`. */
void delete_key(const struct operation_context *ctx, struct slice key,
                const struct version *before);

/* Deletes the next page of keys in the operation's range. */
MUST_CHECK enum err delete_range(const struct operation_context *ctx);

/* Simulates a range delete in a trial.  The keys in the range are treated in two ways:
 *   - Keys that the transaction looks up directly, or has written, are really deleted.  The
 *     rollback at the end of the trial restores them.
 *   - All other keys stay stored, and are only hidden.  The delete joins the list
 * `program->hidden`, and later scans skip the keys that a listed delete covers
 * (operation_is_hidden).
 *
 * Hiding is not enough for the first group, because it affects only scans, and only keys that
 * predate the transaction. */
MUST_CHECK enum err delete_simulate_range(const struct operation_context *ctx);

/* Deletes the next page of the keys that are attached to `lease`.  The first call checks that
 * the requester has write access to all of the lease's keys. */
MUST_CHECK enum err delete_lease_keys(const struct operation_context *ctx, uint64_t lease);

#endif
