/* wait_condition.h - builds the *condition* that a write with ?wait= waits for.  These functions
 * read no state.
 *
 * Two kinds of write can wait:
 *   - A transaction waits until its comparisons (KV_GUARD) are true.
 *   - A batch waits until each KV_POP finds a key to take from its queue, which is a key prefix.
 *
 * The condition is a read-only program with the flag `must_be_ready` (command_program.h), so a node
 * can test it locally, without a log entry.  For example:
 *
 *   the write                                      its condition
 *   if count(slots/) < 3, then append to slots/    count(slots/) < 3
 *   put x, then pop from jobs/                     jobs/ has at least 1 key
 *
 * If the condition is false, the write cannot succeed yet.  If it is true, the write may still have
 * to wait: for example, the write may itself delete the key that it was to pop. */
#ifndef NODE_REQUESTS_WAIT_CONDITION_H
#define NODE_REQUESTS_WAIT_CONDITION_H

#include <holdfast/blob.h>
#include <holdfast/command.h>
#include <holdfast/command_program.h>
#include <holdfast/limits.h>
#include <holdfast/slice.h>

/* A client may send WAITING_OPS_MAX operations in a request with ?wait=.  Encoding a transaction
 * adds one more, which jumps over its "else" branch. */
enum { CONDITION_OPS_MAX = WAITING_OPS_MAX + 1 };

/* What a write with ?wait= is waiting for, such as "jobs/ has at least 1 key". */
struct wait_condition {
    /* An encoded read-only command that tests whether the condition holds now.  It runs without a
     * permission check. */
    struct blob *query;
    /* Tells apart writes that have the same `query`, but do not become ready together.  For
     * example, if only jobs/1 exists, "pop from jobs/" is ready, but "delete jobs/1, then pop from
     * jobs/" is not.
     *
     * For a write like the second, which changes a queue before popping from it, the field is a
     * checksum of the whole write.  Otherwise it is 0. */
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
 * `failed_op` is the index, within the condition, of the comparison or pop that failed.  Pass the
 * `failed_op` of the ERR_NOT_READY result, whether that came from running `condition->query` or
 * from attempting the write. */
uint32_t wait_condition_ranges(const struct wait_condition *condition, uint32_t failed_op,
                               struct wake_range out[WAKE_RANGES_MAX]);
/* Returns true if `count` satisfies the comparison in `range`.  `range` must have been made from a
 * comparison of a key count, such as "count(slots/) < 3". */
bool wait_condition_accepts_count(const struct wake_range *range, int64_t count);

#endif
