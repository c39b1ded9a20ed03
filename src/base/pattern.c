/* pattern.c - matches keys against a glob pattern without backtracking (the Shift-And algorithm).
 *
 * The matcher keeps one bit for each state that the bytes read so far can lead to.  A byte that
 * equals the next literal moves a bit to the next state.  If the pattern has a star after its first
 * N literals, the bit for state N also stays set, whatever the byte is.  So each byte of the key is
 * read only once.
 *
 * For example, the pattern "a*b" has the states 0, 1 and 2, and the star keeps state 1 set.  For
 * the key "abb", the set of states goes from {0} to {1}, {1, 2} and {1, 2}.  The final set contains
 * the last state, so the key matches. */
#include <base/pattern.h>

#include <string.h>

bool pattern_is_valid(struct slice text)
{
    const char *bytes = text.data;
    size_t at = 0;
    while (at < text.size)
        at += bytes[at] == '\\' ? 2 : 1;
    return at == text.size && at > 0 && at <= PATTERN_SIZE_MAX;
}

void pattern_narrow(struct slice text, unsigned char buf[PATTERN_BOUNDS_SIZE], struct slice *lower,
                    struct slice *upper)
{
    const unsigned char *bytes = text.data;
    struct slice first = { buf, 0 };
    size_t at = 0;
    for (; at < text.size && bytes[at] != '*'; at++) {
        if (bytes[at] == '\\')
            at++;
        buf[first.size++] = bytes[at];
    }
    /* A pattern without a star matches only one key.  The range of that key ends at the next
     * possible key, which is the key with a NUL appended. */
    buf[first.size] = '\0';
    struct slice end =
        at == text.size ? slice_of(buf, first.size + 1) : slice_prefix_end(first, buf + first.size);
    slice_narrow(lower, upper, first, end);
}

static void add_state(uint64_t *set, size_t state)
{
    set[state / 64] |= UINT64_C(1) << (state % 64);
}

static bool has_state(const uint64_t *set, size_t state)
{
    return (set[state / 64] & (UINT64_C(1) << (state % 64))) != 0;
}

void pattern_compile(struct pattern *pattern, struct slice text)
{
    const unsigned char *bytes = text.data;
    size_t words = text.size / 64 + 1;
    size_t state = 0;
    pattern->words = words;
    memset(pattern->stays, 0, sizeof pattern->stays);
    memset(pattern->enters, 0, 256 * words * sizeof pattern->enters[0]);
    for (size_t at = 0; at < text.size; at++) {
        if (bytes[at] == '*') {
            bool is_double = at + 1 < text.size && bytes[at + 1] == '*';
            add_state(pattern->stays[0], state);
            if (is_double)
                add_state(pattern->stays[1], state);
            continue;
        }
        if (bytes[at] == '\\')
            at++;
        state++;
        add_state(&pattern->enters[bytes[at] * words], state);
    }
    pattern->last_state = state;
}

bool pattern_matches(const struct pattern *pattern, struct slice key, uint64_t *word_count)
{
    const unsigned char *bytes = key.data;
    uint64_t states[PATTERN_WORDS_MAX] = { 1 }, any = 1;
    size_t at = 0;
    for (; at < key.size && any != 0; at++) {
        const uint64_t *enters = &pattern->enters[bytes[at] * pattern->words];
        const uint64_t *stays = pattern->stays[bytes[at] == '/' ? 1 : 0];
        uint64_t carry = 0;
        any = 0;
        for (size_t i = 0; i < pattern->words; i++) {
            uint64_t before = states[i];
            uint64_t advanced = (before << 1 | carry) & enters[i];
            uint64_t stayed = before & stays[i];
            states[i] = advanced | stayed;
            any |= states[i];
            carry = before >> 63;
        }
    }
    *word_count += at * pattern->words;
    return has_state(states, pattern->last_state);
}
