/* wait_condition.h - extracts from a write that waits (?wait=) the condition that the write waits
 * for.  These functions are pure: they read no state.
 *
 * A condition is a read-only program with the flag `must_be_ready` (command_program.h).  So a node
 * can test the condition against its own state, without a log entry:
 *
 *   the write                                         its condition
 *   if count(slots/) < 3, then append to slots/       if count(slots/) < 3
 *   pop jobs/ to claims/, with the lease 7            jobs/ has 1 job without a claim in claims/
 *   pop jobs/, set last, pop jobs/                    jobs/ has 1 job, and jobs/ has 2 jobs
 *
 * The condition has one operation for each guard or pop of the write, in the same order.  So after
 * ERR_NOT_READY, `failed_op` has the same meaning for the write and for its condition.
 *
 * If the condition does not hold, the write is certainly not ready.  The opposite is not promised,
 * because the condition ignores most effects that the write's own operations have on its pops. */
#ifndef NODE_REQUESTS_WAIT_CONDITION_H
#define NODE_REQUESTS_WAIT_CONDITION_H

#include <holdfast/blob.h>
#include <holdfast/command.h>
#include <holdfast/slice.h>

struct wait_condition {
    struct blob *query; /* The encoded read-only program, which needs no permissions. */
    /* Usually 0.  If a set, an append or a delete of the write can change what a later pop finds,
     * then `query` alone does not decide when the write is ready.  This field is then a checksum of
     * the write, so that only equal writes have equal conditions. */
    uint64_t write_checksum;
};

/* Returns the condition of `command`, a program of at most WAITING_OPS_MAX operations apart from
 * its KV_SKIP.  `encoded` is the same command in encoded form.  The caller must release `query`. */
struct wait_condition wait_condition_of(const struct command *command, struct slice encoded);
/* Orders conditions like memcmp.  Writes with equal conditions are ready in the same states. */
int wait_condition_compare(const struct wait_condition *a, const struct wait_condition *b);

/* A range of keys in which a change can make a condition hold. */
struct wake_range {
    /* The range has the keys with lower <= key < upper.  An empty `upper` means no upper bound. */
    struct slice lower, upper;
    bool on_put, on_delete; /* The kinds of change that matter. */
    struct blob *bytes;     /* Owns the bytes of both bounds.  The caller must release it. */
};
enum { WAKE_RANGES_MAX = 2 };

/* Call when the operation `failed_op` of the condition does not hold.  Fills `out` with the ranges
 * in which a key must change before that operation can hold, and returns their number. */
uint32_t wait_condition_ranges(const struct wait_condition *condition, uint32_t failed_op,
                               struct wake_range out[WAKE_RANGES_MAX]);

#endif
