/* command_result.h - the result of applying a command.  A result is encoded for two purposes: to
 * send it to the follower that forwarded the command, and to store it for retries that have an
 * idempotency key.
 *
 * Decoders are safe on hostile input, and never read past its end.  The slices that they return
 * point into the input. */
#ifndef WIRE_COMMAND_COMMAND_RESULT_H
#define WIRE_COMMAND_COMMAND_RESULT_H

#include <base/blob.h>
#include <base/err.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <wire/command/command_program.h>
#include <wire/command/command_quota.h>
#include <wire/kv.h>
#include <wire/log_record.h>

/* The result of one operation.  Fields that its `type` does not use are zero.
 *
 * Granting or renewing a lease has no result type of its own.  Its result has the type KV_SET, and
 * reuses that type's fields through unions: for example, `lease_id` overlays `revision`. */
struct kv_result {
    enum kv_op_type type;
    bool holds; /* True if the comparison of a KV_GUARD held. */
    /* True if a KV_SET or KV_ADD created its key.  Commands that set a lease, role or token use
     * this field too, to say that the object is new. */
    bool created;
    bool more; /* True if a KV_GET reached its limit, and the range has further keys. */
    /* True if a KV_GET has left its read for later, and so returns no data.  A large read during
     * the application of a log entry would hold up the next entries.  So the node that serves the
     * client must do the read afterwards, at the position kv_result.view in the history. */
    bool deferred;
    /* Set by a step of an import from etcd.  True if this store's keys are now an exact copy of
     * etcd's keys. */
    bool exact;

    /* After a KV_SET, KV_ADD or KV_TOUCH, `revision`, `create_revision` and `version` describe the
     * key as the operation has left it.  A KV_TOUCH that only moves a deadline does not write the
     * key, so `revision` is then that of an earlier write. */
    union {
        uint64_t revision;
        /* A COMMAND_SET_LEASE returns the id of the granted lease.  That is normally the id in the
         * command.  A retry with the same idempotency key gets the id from the first attempt
         * instead. */
        uint64_t lease_id;
        uint64_t remaining_ms; /* A COMMAND_KEEP_LEASE returns the time until the lease expires. */
    };
    uint64_t create_revision; /* A COMMAND_KEEP_LEASE returns that of its lock's key, or 0. */
    union {
        uint64_t version;
        uint64_t ttl_ms; /* A COMMAND_KEEP_LEASE returns the full time to live of the lease. */
    };

    uint64_t reverted_to; /* A KV_REVERT returns the revision whose values it has restored. */
    /* A KV_REVERT counts the keys that it has put, deleted and skipped.  A KV_DELETE uses only
     * `deleted`. */
    uint64_t put, deleted, skipped;
    /* The number of bytes that the operation has copied from stored data.  They count against
     * the client's rate limit, although they were not in the request.
     *   - KV_REVERT: the size of the restored keys and values, plus KEY_OVERHEAD for each key.
     *   - KV_TOUCH, or KV_SET with `keep_value`: the size of the key's value, if the operation
     *     had to copy it to a new revision. */
    uint64_t copied_bytes;

    /* After a COMMAND_IMPORT, a checksum of all imported keys, with their values and metadata
     * (import_digest).  The import tool compares it with the same checksum of the data in etcd. */
    uint64_t digest;
    /* After a COMMAND_IMPORT, the number of keys plus the number of leases in this store. */
    uint64_t n_keys_and_leases;
    /* The time until the key expires, at least 1 ms.  Set by a KV_SET, KV_ADD, KV_TOUCH or
     * single-key KV_GET, if the key got its expiry from kv_op.ttl_ms rather than from a separately
     * requested lease.  Otherwise 0. */
    uint64_t left_ms;
    /* If `left_ms` is set, the id of the lease that implements the key's time to live.  No other
     * key shares that lease.  This field is not part of the encoded result. */
    uint64_t own_lease;
    /* The position in the history at which a KV_GET must read.  Set only if the get was deferred
     * (kv_result.deferred). */
    struct kv_position view;
    /* The bytes that the operation returns.  All results of a command together have at most
     * BATCH_RESULT_MAX bytes.
     *
     *   KV_ADD     the sum, as decimal text
     *   KV_GET     the key-value pairs that were found
     *   KV_APPEND  the key that the append created in the queue, without its value
     *   KV_POP     the item that was taken from the queue.  If the pop has created a marker key
     *              (kv_op.to), that key comes before the item, without its value.
     *   KV_REVERT  the keys that were put, deleted or skipped to restore an earlier revision, at
     *              most REVERT_LISTED_MAX of each kind
     *
     * Read a KV_REVERT's keys with revert_next_key, and the other keys with kv_items_next. */
    struct slice value;
};

/* Adds a key, and what the revert does with it, to the list that a KV_REVERT returns. */
void revert_add_key(struct encoded_items *keys, struct slice key, enum revert_action action);
/* Removes the first key and its action from `keys`, a list that revert_add_key has built.  Returns
 * false if the list is empty. */
bool revert_next_key(struct slice *keys, struct slice *key, enum revert_action *action);

struct command_result {
    /* OK, or the reason why the command changed nothing.
     *   - ERR_CLUSTER_QUOTA and ERR_NO_SPACE: the command would exceed the cluster's quota and the
     *     charge limit, respectively.  The leader sets both with a COMMAND_LIMITS entry.
     *   - ERR_IDEMPOTENCY_FULL: there is no space to store the result under the command's
     *     idempotency key.
     *
     * Only the errors that result_err_valid (command_result.c) accepts can be encoded in a
     * result. */
    enum err err;
    /* If the write did not fit into the disk space that the members have allocated, this is the
     * minimum number of bytes that the write needs.  The leader can then ask for more space and
     * retry.  This field is not part of the encoded result. */
    uint64_t needed_bytes;
    /* A write fails with ERR_OVERLOADED if it reads or returns more data than its cost class
     * allows.  `cost` is then the higher class that the write needs, and the leader proposes the
     * write again in that class.  This field is not part of the encoded result. */
    enum write_cost cost;
    uint64_t revision; /* The revision of the store after the command. */
    raft_index index;  /* The index and the term of the command's log entry. */
    raft_term term;
    /* True if one of the transaction's guards was false, so the `else` branch ran. */
    bool otherwise;
    /* True if the write was a retry: this whole result was stored by an earlier log entry with the
     * same idempotency key. */
    bool replayed;
    /* After an error, the index of the operation that failed, counted from 0.
     *
     * ERR_NOT_READY means that a guard or a pop makes the transaction wait (wait_condition.h).  The
     * index is then among the guards alone or the pops alone, and program_awaited_type says which.
     * So in "pop, set, pop", the second pop has the index 1, not 2. */
    uint32_t failed_op;
    /* With ERR_CONDITION_FAILED, the current revision of the key whose condition failed, or 0 if
     * the key is absent. */
    uint64_t failed_revision;
    /* The time until the key expires, if a KV_ADD failed because the sum was out of bounds
     * (ERR_OUT_OF_RANGE).  If the key is a rate-limit counter, the client can try again after this
     * time.  Only an expiry set with kv_op.ttl_ms is reported.  For other keys the field is 0. */
    uint64_t failed_left_ms;
    /* With ERR_QUOTA_EXCEEDED, the quota that the write would exceed, with its use before the
     * write.  With ERR_QUOTA_OVERLAP, the quota that is in the way.  Otherwise all zero. */
    struct quota_info failed_quota;
    /* With ERR_QUOTA_EXCEEDED, true if the write would exceed `max_keys`, and not `max_bytes`. */
    bool has_too_many_keys;
    /* True if `failed_count` is valid: the error is ERR_NOT_READY, and comes from a comparison
     * (KV_GUARD) on the number of keys in a range.  Neither field is part of the encoded result. */
    bool has_failed_count;
    /* If a transaction's comparison such as "the range has N keys" was false, the number of keys
     * found in the range.  Counting stops at N + 1. */
    uint64_t failed_count;
    /* The number of `results`.  A successful transaction has one result for each operation,
     * including skipped ones, and a failed one has none.  Other kinds of command have a single
     * result, whose type is:
     *   KV_SET      for renewing a lease, or for setting a role, token, quota or lease
     *   KV_DELETE   for deleting a role, token, quota or lease, and for COMMAND_EXPIRE
     *   KV_IMPORT   for a step of an import */
    uint32_t n;
    struct kv_result *results;
};

struct blob *result_encode(const struct command_result *result);
/* Decodes the operations' results into `results`, an array of PROGRAM_OPS_MAX elements.  Returns
 * ERR_CORRUPT if the bytes are invalid. */
MUST_CHECK enum err result_decode(struct slice bytes, struct kv_result *results,
                                  struct command_result *out);

/* Whether a write has taken effect.  A client needs this to decide whether a retry is safe. */
enum outcome {
    OUTCOME_APPLIED = 1,
    OUTCOME_NOT_APPLIED = 2, /* The write was not applied, and never will be. */
    OUTCOME_UNKNOWN = 3,
};

#endif
