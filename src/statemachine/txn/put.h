/* put.h - runs the operations that write one key: KV_SET, KV_ADD and KV_TOUCH.  Also creates the
 * keys of appends and pops.
 *
 * In these functions, `before` is the key's current version, or NULL if the key does not exist. */
#ifndef STATEMACHINE_TXN_PUT_H
#define STATEMACHINE_TXN_PUT_H

#include <base/err.h>
#include <base/slice.h>
#include <statemachine/statemachine_reads.h>
#include <statemachine/txn/operation.h>

/* Writes `value` to `key`, and attaches the key to the lease op->lease unless that is 0.  With
 * op->keep_value or op->keep_lease, the key keeps the value or the lease of its current version,
 * `before`. */
MUST_CHECK enum err put_set(const struct operation_context *ctx, struct slice key,
                            struct version *before, struct slice value);

/* Runs a KV_ADD, which increments the integer in a key and returns the sum.
 *
 * A new key gets the operation's lease or time to live.  An existing key keeps its lease.  If an
 * existing key has no lease, it gets the operation's time to live, if there is one.
 *
 * That last rule is for counters that must expire, as in a rate limiter.  Suppose that the counter
 * has just expired, and a client then adds -1 without a time to live.  That recreates the counter
 * without a lease.  If later adds could not give it a time to live, it would never expire again. */
MUST_CHECK enum err put_add(const struct operation_context *ctx, struct version *before);

/* Runs a KV_TOUCH, which restarts a key's time to live.  There are three cases:
 *   - The key was put with a time to live, and so has a lease for itself alone.  Restarting that
 *     lease cannot be rolled back, so this function only notes it in the result.  leases_touch
 *     restarts it after the whole transaction has succeeded.
 *   - The key has no lease, and the operation supplies one.  The key is put again with that lease.
 *   - Otherwise the operation fails with ERR_BAD_REQUEST. */
MUST_CHECK enum err put_touch(const struct operation_context *ctx, struct version *version);

/* Creates `key` with the operation's value.  The caller has checked that the key is new. */
MUST_CHECK enum err put_create(const struct operation_context *ctx, struct slice key);

#endif
