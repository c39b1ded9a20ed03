/* token_expiry.h - which tokens an operator is warned about.
 *
 * A token that was issued for a year deserves a warning in its last week.  One that was issued for
 * an hour ends as planned.  A token's record has only the time of its end, so the node that creates
 * a short-lived token puts a mark into the otherwise random id.  Thus all nodes agree on which
 * tokens are short-lived, also after a restart or a restore.
 *
 * The remaining random bits are enough: an id is no secret, and the state machine refuses a token
 * whose id is in use. */
#ifndef AUTH_TOKEN_EXPIRY_H
#define AUTH_TOKEN_EXPIRY_H

#include <base/limits.h>

#include <stdint.h>

constexpr uint64_t TOKEN_DAY_MS = 24 * 60 * 60 * 1000;
constexpr uint64_t TOKEN_SHORT_LIFE_MS = 14 * TOKEN_DAY_MS;
/* A token that is not short-lived is reported for this long before its end, and after it. */
constexpr uint64_t TOKEN_NEAR_END_MS = 7 * TOKEN_DAY_MS;
/* A token that is sent after its end is reported for this long. */
constexpr uint64_t TOKEN_STILL_SENT_MS = TOKEN_DAY_MS;

/* The mark avoids the highest bit and the lowest digits, which budgets and caches use. */
constexpr uint64_t TOKEN_MARK_BITS = 0x0000ffffff000000;
constexpr uint64_t TOKEN_MARK = 0x00005407ed000000;

static inline bool token_id_is_short_lived(uint64_t id)
{
    return (id & TOKEN_MARK_BITS) == TOKEN_MARK;
}

/* Returns the id for a new token.  `ttl_ms` is 0 if the token never expires. */
static inline uint64_t token_id_for(uint64_t random, uint64_t ttl_ms)
{
    if (ttl_ms > 0 && ttl_ms <= TOKEN_SHORT_LIFE_MS)
        return (random & ~TOKEN_MARK_BITS) | TOKEN_MARK;
    return token_id_is_short_lived(random) ? random ^ TOKEN_MARK_BITS : random;
}

enum { TOKEN_WARNINGS_MAX = 16 };

struct token_warnings {
    uint32_t n;
    struct token_warning {
        char name[IDENTITY_NAME_MAX + 1]; /* Empty if the reader may not know it. */
        uint64_t expires_ms;
        uint64_t sent_ms; /* When this node last got the token after its end, or 0. */
    } at[TOKEN_WARNINGS_MAX];
};

#endif
