/* write_cost.h - spaces out expensive writes.
 *
 * A small request may be expensive to apply: a delete by prefix of 100,000 keys, even one that
 * fails in the end, or gets that return 4 MiB.  That holds up all that is committed after it, on
 * every node.  So the leader proposes such writes one at a time, with pauses that leave most of the
 * time to others. */
#ifndef NODE_REQUESTS_WRITE_COST_H
#define NODE_REQUESTS_WRITE_COST_H

#include <stdbool.h>
#include <stdint.h>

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
