/* write_cost.h - recognizes expensive writes, and spaces them out.
 *
 * A small request may be expensive to apply: a delete by prefix of 100,000 keys, even one that
 * fails in the end, or gets that return 4 MiB.  That holds up all that is committed after it, on
 * every node.  So the leader proposes such writes one at a time, with pauses that leave most of the
 * time to others. */
#ifndef NODE_REQUESTS_WRITE_COST_H
#define NODE_REQUESTS_WRITE_COST_H

#include <holdfast/statemachine.h>

/* Each kind has its own queue, because the first can take a thousand times as long. */
enum write_cost {
    EXPENSIVE_READS,   /* it reads many keys or large values, or it is a revert */
    EXPENSIVE_RESULTS, /* its gets and lists return many bytes */
    NOT_EXPENSIVE,
};

bool write_is_revert(const struct command *command);
/* From the index of the current state; reads no values, and a bounded number of keys. */
enum write_cost write_cost_of(struct statemachine *sm, const struct command *command);

/* The pause after an expensive write.  Ordinary writes extend it, but the extension holds no
 * request for more than a second.  Starts zeroed. */
struct cost_pause {
    uint64_t ended_us;    /* the expensive write */
    uint64_t base_us;     /* the pause without extensions */
    uint64_t longest_us;  /* and with them */
    uint64_t ordinary_us; /* when ordinary writes were last proposed; set by the caller */
};

void cost_pause_begin(struct cost_pause *pause, uint64_t proposed_us, uint64_t committed_us,
                      uint64_t now_us);
/* For the next expensive write, which was submitted at `submitted_us`. */
bool cost_pause_is_over(const struct cost_pause *pause, uint64_t submitted_us, uint64_t now_us);

#endif
