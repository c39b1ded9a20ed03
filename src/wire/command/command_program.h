/* command_program.h - transactions on keys.
 *
 * Every write of keys, through the REST API or etcd's API, is encoded as a transaction, which the
 * code calls a "program".  A program is a flat list of operations, and it branches by skipping
 * operations.  For example, "if a = 1 then set b else get b" becomes:
 *
 *   0  KV_GUARD a = 1, skip 2     unless a = 1, skip the next two operations
 *   1  KV_SET b
 *   2  KV_SKIP 1                  skip the "else" branch
 *   3  KV_GET b
 *
 * A program is atomic.  A KV_GUARD sees the state as it was before the program began.  Every other
 * operation sees the effects of the operations before it.
 *
 * With the REST API's query parameter `wait`, a client asks the node to hold a request until the
 * program is *ready*.  Such a program has the flag `must_be_ready`.
 *
 *   - A program that begins with a KV_GUARD is ready when every KV_GUARD in the program holds.  Its
 *     KV_POPs do not matter.
 *   - Any other program is ready when every KV_POP in it finds a key to take.
 *
 * The node may try such a program several times.  A try before the program is ready fails with
 * ERR_NOT_READY, changes nothing, and stores no result under the idempotency key. */
#ifndef WIRE_COMMAND_COMMAND_PROGRAM_H
#define WIRE_COMMAND_COMMAND_PROGRAM_H

#include <base/blob.h>
#include <base/slice.h>
#include <wire/kv.h>

enum kv_op_type {
    KV_SET = 1,
    KV_ADD = 2, /* Adds to a key's value, a decimal 64-bit integer.  An absent key counts as 0. */
    KV_DELETE = 3,
    KV_GET = 4,
    /* Tests a condition on each key that the operation covers.  If the test fails for any key, the
     * next `skip` operations are skipped. */
    KV_GUARD = 5,
    /* Always skips the next `skip` operations.  KV_SKIP is also the result type of every operation
     * that was skipped. */
    KV_SKIP = 6,
    /* Restores keys to their values at the revision `as_of`.  A revert must be the only operation
     * of its transaction. */
    KV_REVERT = 7,
    /* This is not an operation.  It is the result type of a command that imports keys from etcd. */
    KV_IMPORT = 8,
    /* Adds an item to the end of a queue, which is the set of keys with the prefix in `key`.  The
     * item's key consists of the prefix, the transaction's revision, and this operation's index in
     * the transaction.
     *
     * The new key always sorts last.  If necessary, characters that sort late, such as "~", are
     * inserted after the prefix.  If the queue "q/" already holds "q/zebra", the new key is
     * "q/~<revision>-<index>". */
    KV_APPEND = 9,
    /* Takes an item from a queue: deletes and returns the first key with the prefix in `key`.  If
     * `to` is set, the item stays in the queue, and the operation creates a marker key, attached to
     * `lease`, that makes later pops skip the item.  For example, if `to` is "taken/", the marker
     * for "jobs/1" is "taken/jobs/1". */
    KV_POP = 10,
    /* Makes a key expire `ttl_ms` from now.  The effect depends on the key's lease:
     *   - No lease: the key is written again in a new revision, with a lease for this key alone.
     *     The submitter chooses the new lease's id, in kv_op.lease.
     *   - A lease for this key alone, as any write with `ttl_ms` creates: only the deadline moves,
     *     and no revision is created.
     *   - A lease that a client has requested separately: fails with ERR_BAD_REQUEST. */
    KV_TOUCH = 11,
};
#define KV_OP_LAST KV_TOUCH
/* KV_APPEND builds a new key by adding a suffix such as "00000000000000000064-00002" to a prefix.
 * This is the length of the suffix. */
enum { APPEND_SUFFIX_SIZE = 26 };

/* A KV_REVERT takes one of these actions for each key that has changed after the revision to
 * restore.  A key is skipped if it had a lease at that revision, or has one now, because such a key
 * belongs to a running client.  An `undo` also skips a key that has changed again. */
enum revert_action { REVERT_PUT = 1, REVERT_DELETE, REVERT_SKIP };

enum kv_scope {
    SCOPE_KEY = 0,
    SCOPE_PREFIX = 1, /* All keys that begin with `key`.  The prefix may be empty. */
    /* All keys from `key` up to, but not including, `end`.  An empty `key` means no lower bound. */
    SCOPE_RANGE = 2,
};

/* A precondition for an operation on a single key (KV_SET, KV_ADD, KV_DELETE, KV_TOUCH or
 * KV_GET).  If the condition does not hold, the whole transaction fails and changes nothing. */
enum kv_condition {
    CONDITION_NONE = 0,
    /* The key's revision must equal `revision`.  Revision 0 means that the key must not exist. */
    CONDITION_REVISION = 1,
    CONDITION_EXISTS = 2,
};

/* The property of a key that a KV_GUARD compares.  Numbers are compared as int64_t.  Unless
 * noted otherwise, a numeric property of an absent key is 0. */
enum kv_aspect {
    /* Whether the key exists.  The operand `number` must be 0 or 1, and the relation must be
     * RELATION_EQ. */
    ASPECT_EXISTS = 1,
    /* The value is compared bytewise with the operand `value`.  For an absent key, the
     * comparison is false, even with RELATION_NE. */
    ASPECT_VALUE,
    ASPECT_REVISION,
    ASPECT_CREATE_REVISION,
    ASPECT_VERSION,
    ASPECT_LEASE,
    /* The value is read as a decimal integer, and an absent key counts as 0.  A value that is not
     * an integer makes the transaction fail. */
    ASPECT_NUMBER,
    ASPECT_COUNT, /* The number of keys in a prefix or range is compared. */
};
enum kv_relation {
    RELATION_EQ = 1,
    RELATION_NE,
    RELATION_LT,
    RELATION_LTE,
    RELATION_GT,
    RELATION_GTE
};

/* Returns whether `relation` holds for two values.  `order` is negative, 0 or positive if the first
 * value is less than, equal to or greater than the second. */
static inline bool kv_relation_holds(enum kv_relation relation, int order)
{
    switch (relation) {
    case RELATION_EQ:
        return order == 0;
    case RELATION_NE:
        return order != 0;
    case RELATION_LT:
        return order < 0;
    case RELATION_LTE:
        return order <= 0;
    case RELATION_GT:
        return order > 0;
    case RELATION_GTE:
        return order >= 0;
    }
    return false;
}

/* One operation of a transaction.  Fields that its type and scope do not use must be zero. */
struct kv_op {
    enum kv_op_type type;
    enum kv_scope scope;
    /* The key, the prefix or the start of the range, at most KEY_SIZE_MAX bytes.  Must not be empty
     * with SCOPE_KEY. */
    struct slice key;
    union {
        /* With SCOPE_RANGE, the first key after the range.  Empty means no upper bound. */
        struct slice end;
        /* For a KV_POP, an optional prefix for the marker keys that claim items.  The marker is
         * attached to `lease`, which must not be 0. */
        struct slice to;
        /* A non-empty `delimiter` makes a list operation (kv_op_is_list) group keys into folders,
         * like a directory listing.  With the prefix "a/" and the delimiter "/", the keys "a/b/1"
         * and "a/b/2" yield the single item "a/b/", whose revision is 0. */
        struct slice delimiter;
    };
    union {
        /* The value to store.  For a KV_GUARD that tests a key's value (ASPECT_VALUE), the value to
         * compare with.  At most VALUE_SIZE_MAX bytes. */
        struct slice value;
        /* If not empty, a list returns only the keys that match this pattern (pattern.h). */
        struct slice match;
    };
    /* The meaning of `number` depends on the type:
     *
     *     KV_ADD    the increment, as an int64_t
     *     KV_GUARD  the number to compare with
     *     KV_GET    the page size for a prefix or range, from 1 to PAGE_KEYS_MAX keys
     *     KV_POP    0, unless the pop only tests its queue (`dry_run`): then the least number of
     *               items that must be available */
    uint64_t number;
    enum kv_condition condition;
    /* This field has two uses:
     *   - If `condition` is CONDITION_REVISION, the revision that the key must have.
     *   - If `type` is KV_REVERT, the operation fails with ERR_CONDITION_FAILED if one of the keys
     *     to restore has changed after this revision.  0 turns this check off. */
    uint64_t revision;

    /* The id of the lease to attach the written key to, or 0 for none.  The lease must exist,
     * unless `ttl_ms` is set: the operation then creates a lease with this id.
     *
     * An increment (KV_ADD) of an existing key ignores this field, unless `ttl_ms` is set and the
     * key has no lease yet. */
    uint64_t lease;
    /* If not 0, the time to live of a new lease that the operation creates for this key alone.
     * `lease` then supplies the id for the new lease.  If `ttl_ms` is 0, `lease` must be 0 or the
     * id of an existing lease.
     *
     * A KV_TOUCH of a key that already has such an own lease ignores `lease`, and restarts
     * the existing lease with `ttl_ms` as the time to live. */
    uint64_t ttl_ms;
    /* If true, a KV_SET keeps the key's current value.  The operation's `condition` must then be
     * CONDITION_EXISTS. */
    bool keep_value;
    bool keep_lease;

    /* A KV_ADD whose sum is below `min` or above `max` fails with ERR_OUT_OF_RANGE.  Each bound
     * applies only if its flag is set. */
    bool has_min, has_max;
    int64_t min, max;

    /* If true, a KV_GET that may be slow is skipped when the log entry is applied, so that it does
     * not hold up the next entries.  Its result then has no data, only the point in the history at
     * which the caller must read.  A deferrable get is skipped if it asks for:
     *   - any prefix or range,
     *   - a past revision (`as_of`), or
     *   - a single value that would take the transaction's results above INLINE_BYTES_MAX.
     *
     * A deferrable get cannot have a condition, or a limit on the number of keys. */
    bool deferrable;
    /* For a KV_REVERT, the revision to restore, which must not be 0.  For a `deferrable` KV_GET,
     * the past revision to read at, or 0 to read the current state. */
    uint64_t as_of;
    /* If true, a KV_REVERT restores only the keys that the revision after `as_of` has changed, and
     * that have not changed since.  `revision` must be 0. */
    bool undo;

    /* Makes a KV_REVERT or a KV_POP change nothing.
     *   - A KV_REVERT only reports what it would change.
     *   - A KV_POP only checks whether at least `number` items could be taken from its queue.  If
     *     not, a transaction with `must_be_ready` fails with ERR_NOT_READY. */
    bool dry_run;

    /* A KV_GUARD compares one property of a key (`aspect`) with an operand, as in "version < 3".
     * `relation` is the operator, and the operand is the field `number` or `value`. */
    enum kv_aspect aspect;
    enum kv_relation relation;
    /* Decides the result of a guard whose prefix or range contains no keys.  If true, the guard
     * holds.  If false, the guard is evaluated as if for a single key that does not exist. */
    bool holds_if_empty;
    /* How many of the following operations to skip.  A KV_SKIP always skips them, and a KV_GUARD
     * only if it fails. */
    uint16_t skip;
};

/* Returns true if `key` is the key of `op`, has its prefix, or is in its range. */
static inline bool kv_op_covers(const struct kv_op *op, struct slice key)
{
    if (op->scope == SCOPE_KEY)
        return slice_equal(key, op->key);
    return op->scope == SCOPE_PREFIX ? slice_has_prefix(key, op->key)
                                     : kv_range_contains(op->key, op->end, key);
}

static inline bool kv_op_writes(const struct kv_op *op)
{
    switch (op->type) {
    case KV_SET:
    case KV_ADD:
    case KV_DELETE:
    case KV_APPEND:
    case KV_TOUCH:
        return true;
    case KV_REVERT:
    case KV_POP:
        return !op->dry_run;
    case KV_GET:
    case KV_GUARD:
    case KV_SKIP:
    case KV_IMPORT:
        break;
    }
    return false;
}

/* For a transaction that waits until it can succeed (`must_be_ready`), returns what it waits for:
 *   KV_GUARD  all its comparisons must hold.  Returned if `ops` begins with a comparison.
 *   KV_POP    each of its pops, if any, must find an item.  Returned in all other cases. */
static inline enum kv_op_type program_awaited_type(const struct kv_op *ops, uint32_t n)
{
    return n > 0 && ops[0].type == KV_GUARD ? KV_GUARD : KV_POP;
}

/* Returns true for the operation that the REST API calls "list": a get whose result holds one page
 * of the keys under a prefix.  Only a list may have a `delimiter` or a `match`. */
static inline bool kv_op_is_list(const struct kv_op *op)
{
    return op->type == KV_GET && op->scope == SCOPE_PREFIX && !op->deferrable;
}

/* A KV_POP has two prefixes: `key` for the items of its queue, and `to` for the keys that mark
 * items as claimed.  Returns true if one prefix begins with the other.  Such a pop is invalid,
 * because claims could be mistaken for items of the queue. */
static inline bool kv_op_overlaps_claims(const struct kv_op *op)
{
    return slice_has_prefix(op->key, op->to) || slice_has_prefix(op->to, op->key);
}

/* Encodes up to PROGRAM_OPS_MAX operations.  Returns NULL if there are more, if an operation is
 * invalid, or if the command would exceed COMMAND_SIZE_MAX. */
struct blob *command_encode_program(const struct kv_op *ops, uint32_t n);
/* Encodes an if-then-else transaction.  `ops` holds `n_if` guards, then `n_then` operations to
 * apply if all guards hold, then `n_else` operations to apply otherwise.  The total is at most
 * BATCH_OPS_MAX.
 *
 * The function adds the jumps to the encoded program.  Each guard's `skip` leads to the "else"
 * branch.  A KV_SKIP, always inserted at index n_if + n_then, jumps over the "else" branch.
 * Returns NULL if an operation is invalid or the command is too large. */
struct blob *command_encode_txn(const struct kv_op *ops, uint32_t n_if, uint32_t n_then,
                                uint32_t n_else);
/* Returns a copy of the encoded transaction `command`, with the flag `must_be_ready` set or
 * cleared. */
struct blob *command_encode_must_be_ready(struct slice command, bool must_be_ready);
/* Returns true if `command` is a transaction with the flag `must_be_ready`.  Only the first bytes
 * are examined, so the command may still be invalid. */
bool command_must_be_ready(struct slice command);

#endif
