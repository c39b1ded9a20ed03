/* wide.h - recognizes wide writes, and spaces them out.
 *
 * A small request may be much work to apply: a delete by prefix of 100,000 keys, even one that
 * fails in the end, or gets that return 4 MiB.  That holds up all that is committed after it, on
 * every node.  So the leader proposes such writes one at a time, with pauses that leave most of the
 * time to others. */
#ifndef NODE_WIDE_H
#define NODE_WIDE_H

#include <holdfast/statemachine.h>

enum {
    WIDE_KEYS = 1000,       /* a write that deletes more by prefix, or compares them, is wide, */
    WIDE_BYTES = 64 * 1024, /* or one whose gets and lists return more */
};

/* Estimates, from the current state. */
bool wide_command(struct statemachine *sm, const struct command *batch);
/* The room that its results need if they are stored with an idempotency key. */
uint32_t wide_answer_bytes(struct statemachine *sm, const struct command *batch);

/* The pause after a wide write.  Ordinary writes extend it, up to a bound.  Starts zeroed. */
struct wide_pause {
    uint64_t until_ms;
    uint64_t length_ms, latest_ms;
};

/* The write took `total_ms` from proposal to answer, `apply_us` of that after the commit. */
void wide_pause_begin(struct wide_pause *pause, uint64_t total_ms, uint64_t apply_us,
                      uint64_t now_ms);
void wide_pause_extend(struct wide_pause *pause, uint64_t now_ms);

#endif
