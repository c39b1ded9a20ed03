/* expensive_writes.h - recognizes wide writes, and spaces them out.
 *
 * A small request may be much work to apply: a delete by prefix of 100,000 keys, even one that
 * fails in the end, or gets that return 4 MiB.  That holds up all that is committed after it, on
 * every node.  So the leader proposes such writes one at a time, with pauses that leave most of the
 * time to others. */
#ifndef NODE_REQUESTS_EXPENSIVE_WRITES_H
#define NODE_REQUESTS_EXPENSIVE_WRITES_H

#include <holdfast/statemachine.h>

enum { WIDE_KEYS = 1000, WIDE_READ_BYTES = 1024 * 1024, WIDE_BYTES = 64 * 1024 };

/* Each kind has its own queue, because the first can take a thousand times as long. */
enum width {
    WIDE_IN_READS,   /* it reads more than WIDE_KEYS in ranges, or WIDE_READ_BYTES of values */
    WIDE_IN_RESULTS, /* its gets and lists return more than WIDE_BYTES */
    NOT_WIDE,
};

/* Both judge by the current state. */
enum width width_of(struct statemachine *sm, const struct command *batch);
/* The room that its results need if they are stored with an idempotency key. */
uint32_t wide_answer_bytes(struct statemachine *sm, const struct command *batch);

/* The pause after a wide write.  Ordinary writes extend it, but the extension holds no request for
 * more than a second.  Starts zeroed. */
struct wide_pause {
    uint64_t ended_us;    /* the wide write */
    uint64_t base_us;     /* the pause without extensions */
    uint64_t longest_us;  /* and with them */
    uint64_t ordinary_us; /* when ordinary writes were last proposed; set by the caller */
};

void wide_pause_begin(struct wide_pause *pause, const struct command_result *result,
                      uint64_t proposed_us, uint64_t committed_us, uint64_t now_us);
/* For the next wide write, which was submitted at `submitted_us`. */
bool wide_pause_is_over(const struct wide_pause *pause, uint64_t submitted_us, uint64_t now_us);

#endif
