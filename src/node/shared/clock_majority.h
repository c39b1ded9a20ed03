/* clock_majority.h - decides what time it is, from measurements of the voters' wall clocks.
 *
 * A clock is given as its *offset*: its time minus this node's monotonic clock.  So a measurement
 * stays true while time passes, and when this node's wall clock is set.  The functions are pure. */
#ifndef NODE_SHARED_CLOCK_MAJORITY_H
#define NODE_SHARED_CLOCK_MAJORITY_H

#include <raft/raft.h>

/* Clocks agree if they differ by at most this.  It is well below CLOCK_STEP_MS, so that a change
 * from one such clock to another is no step. */
enum { CLOCKS_AGREE_MS = 500 };

/* The bounds of an offset.  A peer has read its clock at some moment of a probe's round trip, so a
 * slow probe gives wide bounds, but never wrong ones. */
struct clock_bounds {
    bool is_known;
    int64_t low_ms, high_ms;
};

/* Returns the bounds of the voters' median clock, or unknown bounds unless a majority of all voters
 * agrees.  A joint configuration needs both majorities.  `clocks[i]` belongs to members->at[i].
 *
 * Even in unknown bounds, `low_ms` is an offset that a majority has reached, or else INT64_MIN.
 * Likewise, `high_ms` is one that a majority has not passed, or else INT64_MAX. */
struct clock_bounds clock_majority(const struct raft_members *members,
                                   const struct clock_bounds *clocks);

/* Returns the best offset within `bounds`: this node's own if that fits, because it has no error of
 * measurement. */
int64_t clock_majority_pick(struct clock_bounds bounds, int64_t own_ms);

/* Returns what the offset `current_ms` becomes, given `bounds`.  Short of a step it moves only as
 * far as the bounds prove it wrong, so noise does not move it. */
int64_t clock_majority_correct(struct clock_bounds bounds, int64_t own_ms, int64_t current_ms);

/* Returns an offset for a node that has neither a majority nor a time to continue from: that of the
 * earliest clock that is not behind the log's, `log_ms`.  If any of the clocks is right, the result
 * lies between the log's time and the true time. */
int64_t clock_majority_guess(const struct clock_bounds *clocks, uint32_t n, int64_t own_ms,
                             int64_t log_ms);

#endif
