/* pattern.h - patterns that select keys.  `*` stands for any bytes but `/`, `**` for any bytes, and
 * a backslash quotes the next byte.  A pattern must match the whole key. */
#ifndef HOLDFAST_PATTERN_H
#define HOLDFAST_PATTERN_H

#include <holdfast/blob.h>
#include <holdfast/limits.h>

enum {
    PATTERN_WORDS_MAX = PATTERN_SIZE_MAX / 64 + 1,
    PATTERN_BOUNDS_SIZE = 2 * PATTERN_SIZE_MAX + 1,
};

/* Sets of states, of `words` words each.  In state N, the first N literal bytes have matched. */
struct pattern {
    size_t words, last_state;
    uint64_t stays[2][PATTERN_WORDS_MAX];     /* at a star: [0] for most bytes, [1] for `/` */
    uint64_t enters[256 * PATTERN_WORDS_MAX]; /* for each byte, the states that it leads to */
};

/* 1 to PATTERN_SIZE_MAX bytes, and no backslash lacks its byte.  The other functions need that. */
bool pattern_is_valid(struct slice text);
/* Narrows a range (size 0: no bound) to the keys with the pattern's literal beginning.  The bounds
 * may then borrow `buf`. */
void pattern_narrow(struct slice text, unsigned char buf[PATTERN_BOUNDS_SIZE], struct slice *lower,
                    struct slice *upper);
void pattern_compile(struct pattern *pattern, struct slice text);
/* Adds its cost to *steps: at most `words` for each byte of the key. */
bool pattern_matches(const struct pattern *pattern, struct slice key, uint64_t *steps);

#endif
