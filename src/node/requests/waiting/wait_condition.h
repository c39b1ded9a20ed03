/* wait_condition.h - builds the *condition* for a write that a client has asked to wait (?wait=).
 * These functions read no state.
 *
 * Two kinds of write can wait:
 *   - A transaction waits until its comparisons (KV_GUARD) are true.
 *   - A batch of operations waits until each KV_POP finds a key to take under its prefix.
 *
 * The condition is a read-only command, so a node can test it locally, without a log entry.  Its
 * flag `must_be_ready` makes it fail with ERR_NOT_READY while the condition is false.  Examples:
 *
 *   the write                                    its condition
 *   if slots/ has under 3 keys, then put a key   slots/ has under 3 keys
 *   put x, then pop from jobs/                   jobs/ has at least 1 key
 *
 * A true condition does not guarantee success, because it ignores the write's own deletes.  "Delete
 * jobs/1, then pop from jobs/" must keep waiting if jobs/1 is the only key. */
#ifndef NODE_REQUESTS_WAITING_WAIT_CONDITION_H
#define NODE_REQUESTS_WAITING_WAIT_CONDITION_H

#include <base/blob.h>
#include <base/limits.h>
#include <base/slice.h>
#include <wire/command/command.h>
#include <wire/command/command_program.h>

/* A client may send WAITING_OPS_MAX operations in a request with ?wait=.  If the request is a
 * transaction, its encoded form has one extra operation: a jump over the "else" branch. */
enum { CONDITION_OPS_MAX = WAITING_OPS_MAX + 1 };

/* What a write with ?wait= is waiting for, such as "jobs/ has at least 1 key". */
struct wait_condition {
    /* An encoded read-only command that tests whether the condition holds now.  It runs without a
     * permission check. */
    struct blob *query;
    /* A checksum of the whole write if the write changes a queue before popping from it, otherwise
     * 0.
     *
     * The checksum keeps such a write from sharing its condition with other writes.  For example,
     * "pop from jobs/" and "delete jobs/1, then pop from jobs/" have the same `query`: "jobs/ has a
     * key".  But if jobs/1 is the only key, only the first write can succeed. */
    uint64_t write_checksum;
};

/* Returns the condition that the write `command` waits for.  `command` must have at most
 * CONDITION_OPS_MAX operations.  `encoded` is the same command in encoded form.  The caller must
 * call blob_unref on the returned `query`. */
struct wait_condition wait_condition_of(const struct command *command, struct slice encoded);
/* Orders two conditions, as memcmp does.  Writes whose conditions are equal always become ready at
 * the same time. */
int wait_condition_compare(const struct wait_condition *a, const struct wait_condition *b);

/* A range of keys in which a change can make a condition hold. */
struct wake_range {
    /* The range has the keys with lower <= key < upper.  An empty `upper` means no upper bound. */
    struct slice lower, upper;
    bool on_put;        /* True if a put in the range can make the condition hold. */
    bool on_delete;     /* True if a delete in the range can make the condition hold. */
    struct blob *bytes; /* Owns the bytes of both bounds.  The caller must release it. */
    /* The comparison that the write waits for, such as "< 3".  Set only if the range was made from
     * a KV_GUARD. */
    enum kv_relation relation;
    int64_t operand;
};
enum { WAKE_RANGES_MAX = 2 };

/* Fills `out` with the key ranges to watch while `condition` is false, and returns their number.
 *
 * A condition is a list of tests, such as "jobs/ has at least 1 key".  `failed_op` is the index of
 * the test that failed.  Take it from the ERR_NOT_READY result of running either `condition->query`
 * or the write that waits for `condition`. */
uint32_t wait_condition_ranges(const struct wait_condition *condition, uint32_t failed_op,
                               struct wake_range out[WAKE_RANGES_MAX]);
/* Returns true if `count` satisfies the comparison in `range`.  `range` must have been made from a
 * comparison of a key count, such as "count(slots/) < 3". */
bool wait_condition_accepts_count(const struct wake_range *range, int64_t count);

#endif
