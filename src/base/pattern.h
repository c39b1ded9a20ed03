/* pattern.h - glob patterns that select keys.
 *
 * `*` matches any sequence of bytes that has no `/`, and `**` matches any sequence of bytes.  A
 * backslash makes the next byte literal.  A pattern must match the whole key. */
#ifndef BASE_PATTERN_H
#define BASE_PATTERN_H

#include <base/limits.h>
#include <base/slice.h>

enum {
    PATTERN_WORDS_MAX = PATTERN_SIZE_MAX / 64 + 1,
    PATTERN_BOUNDS_SIZE = 2 * PATTERN_SIZE_MAX + 1,
};

/* A key pattern, compiled into a nondeterministic automaton.  In state N, the first N literal bytes
 * of the pattern have matched.  In `last_state`, the whole pattern has matched.  A set of states is
 * a bitmap of `words` 64-bit words. */
struct pattern {
    size_t words, last_state;
    /* The states that loop back to themselves, because the pattern has a star there.  For the
     * pattern "ab*c", bit 2 is set in stays[0].
     *   stays[0]   the states that loop on any byte but a slash (`*` or `**`)
     *   stays[1]   the states that loop on a slash (`**` only) */
    uint64_t stays[2][PATTERN_WORDS_MAX];
    /* The automaton's forward transitions: one bitmap for each of the 256 byte values.  If the
     * pattern's Nth literal byte is 'x', then the bitmap for 'x' has bit N set: an 'x' leads from
     * state N - 1 to state N. */
    uint64_t enters[256 * PATTERN_WORDS_MAX];
};

/* Returns true if the pattern has 1 to PATTERN_SIZE_MAX bytes, and does not end in an unpaired
 * backslash.  The other functions accept only valid patterns. */
bool pattern_is_valid(struct slice text);
/* Narrows the key range [*lower, *upper) to the keys that begin with the pattern's literal prefix,
 * the part before the first star.  No other key can match.  An empty bound means that the range is
 * unbounded on that side.  The new bounds may point into `buf`. */
void pattern_narrow(struct slice text, unsigned char buf[PATTERN_BOUNDS_SIZE], struct slice *lower,
                    struct slice *upper);
void pattern_compile(struct pattern *pattern, struct slice text);
/* Returns true if the pattern matches the whole key.  Adds the work done to *word_count, as the
 * number of 64-bit words that it has processed, so that the caller can limit its CPU time.  The
 * work is about (examined bytes of the key) * pattern->words. */
bool pattern_matches(const struct pattern *pattern, struct slice key, uint64_t *word_count);

#endif
