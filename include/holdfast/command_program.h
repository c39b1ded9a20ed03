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
 *   - A program that begins with a KV_GUARD is ready when every KV_GUARD in the program holds.
 *   - Any other program is ready when every KV_POP in it finds an item in its queue.
 *
 * If the program runs before it is ready, it fails with ERR_NOT_READY.  It then changes nothing,
 * and stores no result under its idempotency key. */
#ifndef HOLDFAST_COMMAND_PROGRAM_H
#define HOLDFAST_COMMAND_PROGRAM_H

#include <holdfast/blob.h>
#include <holdfast/slice.h>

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
    /* Adds an item to the end of a queue, which is the set of keys with the prefix in `key`.
     * The item's key consists of the prefix, the transaction's revision, and this operation's
     * index.
     *
     * The new key always sorts last.  If necessary, high characters such as "~" are inserted
     * after the prefix: "q/zebra" is followed by "q/~<revision>-<index>". */
    KV_APPEND = 9,
    /* Takes an item from a queue: deletes and returns the first key with the prefix in `key`.  If
     * `to` is set, the item stays in the queue, and the operation creates a leased key that marks
     * the item as taken.  For example, if `to` is "taken/", the marker for "jobs/1" is
     * "taken/jobs/1". */
    KV_POP = 10,
    /* Makes a key expire `ttl_ms` from now.  If the key already has a time to live of its own, only
     * its deadline moves, and no revision is created.  If the key has no lease, it is written again
     * with the same value, and attached to a new lease with the id `lease`.  That write creates a
     * revision. */
    KV_TOUCH = 11,
};
/* KV_APPEND builds a new key by adding a suffix such as "00000000000000000064-00002" to a prefix.
 * This is the length of the suffix. */
enum { APPEND_SUFFIX_SIZE = 26 };

/* What a revert does with a key that has changed since the revision that is being restored.  A key
 * is skipped if it had a lease at that revision, or has one now. */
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
        /* For a KV_POP, an optional second prefix, such as "taken/".  If it is set, the pop
         * leaves the item "jobs/1" in the queue, and creates the marker key "taken/jobs/1".
         * Items that have a marker are skipped.  The marker is attached to `lease`, which must
         * not be 0. */
        struct slice to;
        /* If not empty, a list (kv_op_is_list) groups keys into folders, like a directory listing.
         * With the prefix "a/" and the delimiter "/", the keys "a/b/1" and "a/b/2" yield the single
         * item "a/b/", whose revision is 0. */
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
     *     KV_POP    for a dry run, how many items to look for in the queue; otherwise 0 */
    uint64_t number;
    enum kv_condition condition;
    /* This field has two uses:
     *   - With CONDITION_REVISION, it is the revision that the key is expected to have.
     *   - A KV_REVERT fails with ERR_CONDITION_FAILED if a key that it would restore has changed
     *     after this revision, for example since the client's dry run.  0 turns this check off. */
    uint64_t revision;

    /* The id of the lease to attach the written key to, or 0 for none.
     *
     * A KV_ADD uses this field only if it creates the key, or if `ttl_ms` is set and the key has no
     * lease yet.  Otherwise the key's lease stays as it is. */
    uint64_t lease;
    /* If `ttl_ms` is not 0, the operation creates a lease for this key alone, with the id `lease`
     * and this time to live.  If `ttl_ms` is 0, `lease` must be 0 or the id of an existing lease.
     *
     * A KV_TOUCH of a key that already has a lease of its own creates no new lease.  It restarts
     * the existing one with `ttl_ms` as the time to live. */
    uint64_t ttl_ms;
    /* If true, a KV_SET keeps the key's current value.  The operation's `condition` must then be
     * CONDITION_EXISTS. */
    bool keep_value;
    bool keep_lease;

    /* A KV_ADD whose sum is below `min` or above `max` fails with ERR_OUT_OF_RANGE.  Each bound
     * applies only if its flag is set. */
    bool has_min, has_max;
    int64_t min, max;

    /* If true, a KV_GET that could delay applying the log returns no data.  Its result only says
     * at which point in the history the caller must read the data itself.  That applies to a get
     * of:
     *   - any prefix or range,
     *   - a past revision (`as_of`), or
     *   - a single value that does not fit into the result.
     *
     * A deferrable get cannot have a condition, or a limit on the number of keys. */
    bool deferrable;
    /* For a KV_REVERT, the revision to restore, which must not be 0.  For a `deferrable` KV_GET,
     * the past revision to read at, or 0 to read the current state. */
    uint64_t as_of;

    /* If set, the operation changes nothing.
     *   - A KV_REVERT only reports what it would change.
     *   - A KV_POP only checks whether its queue has at least `number` available items.  If not, a
     *     transaction with the flag `must_be_ready` fails with ERR_NOT_READY. */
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

static inline bool kv_op_writes(const struct kv_op *op)
{
    return op->type == KV_SET || op->type == KV_ADD || op->type == KV_DELETE ||
           op->type == KV_APPEND || op->type == KV_TOUCH ||
           ((op->type == KV_REVERT || op->type == KV_POP) && !op->dry_run);
}

/* A client can ask that its transaction, the `n` operations in `ops`, be delayed until it can
 * succeed.  Returns the type of the operations that the transaction then waits for:
 *   KV_GUARD  it waits until its conditions hold
 *   KV_POP    it waits until the queues that it takes items from have items */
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
/* Encodes an if-then-else transaction.  `ops` holds `n_if` guards (conditions), then `n_then`
 * operations to apply if all guards hold, then `n_else` operations to apply otherwise.  The total
 * is at most BATCH_OPS_MAX.
 *
 * The function adds the jumps: it sets each guard's `skip` to lead to the "else" branch, and always
 * inserts a KV_SKIP at index n_if + n_then to jump over that branch.  Returns NULL if an operation
 * is invalid or the command is too large. */
struct blob *command_encode_txn(const struct kv_op *ops, uint32_t n_if, uint32_t n_then,
                                uint32_t n_else);
/* Returns a copy of the encoded transaction `command`, with the flag `must_be_ready` set or
 * cleared.
 *
 * The flag is for a client that wants to wait until its transaction's conditions hold, or until its
 * queues have items.  Until then, a transaction with the flag changes nothing and fails with
 * ERR_NOT_READY, so that the node can try it again later. */
struct blob *command_encode_must_be_ready(struct slice command, bool must_be_ready);
/* Returns true if `command` is a transaction with the flag `must_be_ready`.  Only the first bytes
 * are examined, so the command may still be invalid. */
bool command_must_be_ready(struct slice command);

#endif
