/* error_codes.c - the table of the numbers that stand for errors in messages between nodes.  Nodes
 * of different releases must agree on them, so a number is never changed or reused. */
#include <wire/error_codes.h>

/* An error without a row has no number. */
static const uint8_t codes[ERR_COUNT] = {
    [OK] = 0,
    [ERR_BAD_REQUEST] = 1,
    [ERR_KEY_NOT_FOUND] = 2,
    [ERR_NO_ROUTE] = 3,
    [ERR_METHOD_NOT_ALLOWED] = 4,
    [ERR_LENGTH_REQUIRED] = 5,
    [ERR_CONDITION_FAILED] = 6,
    [ERR_TOO_LARGE] = 7,
    [ERR_URI_TOO_LONG] = 8,
    [ERR_UNSUPPORTED_MEDIA_TYPE] = 9,
    [ERR_OVERLOADED] = 10,
    [ERR_NO_LEADER] = 11,
    [ERR_TOO_STALE] = 12,
    [ERR_NO_SPACE] = 13,
    [ERR_CLUSTER_QUOTA] = 13, /* Only result_decode tells it from ERR_NO_SPACE. */
    [ERR_SHUTTING_DOWN] = 14,
    [ERR_TIMEOUT] = 15,
    [ERR_INTERNAL] = 16,
    [ERR_STATE_DIFFERS] = 17,
    [ERR_NO_MEMBER] = 18,
    [ERR_MEMBER_EXISTS] = 19,
    [ERR_QUORUM_AT_RISK] = 20,
    [ERR_CHANGE_UNDER_WAY] = 21,
    [ERR_FORBIDDEN] = 22,
    [ERR_UNAUTHENTICATED] = 23,
    [ERR_NO_ROLE] = 24,
    [ERR_NO_TOKEN] = 25,
    [ERR_TOKEN_EXISTS] = 27,
    [ERR_NO_INTEGER] = 28,
    [ERR_OUT_OF_RANGE] = 29,
    [ERR_NO_LEASE] = 30,
    [ERR_COMPACTED] = 31,
    [ERR_LOCK_HELD] = 32,
    [ERR_KEY_REUSED] = 33,
    [ERR_IDEMPOTENCY_FULL] = 34,
    [ERR_IMPORTING] = 35,
    [ERR_WITNESS] = 36,
    [ERR_NOT_FINALIZED] = 37,
    [ERR_MEMBER_OUTDATED] = 38,
    [ERR_NOT_READY] = 39,
    [ERR_OVERDUE] = 40,
    [ERR_QUOTA_EXCEEDED] = 41,
    [ERR_QUOTA_OVERLAP] = 42,
    [ERR_NO_QUOTA] = 43,
};

uint8_t code_of_err(enum err err)
{
    return err == OK || codes[err] != 0 ? codes[err] : codes[ERR_INTERNAL];
}

bool code_to_err(uint8_t code, enum err *out)
{
    for (enum err err = OK; err < ERR_COUNT; err++) {
        if (codes[err] == code) {
            *out = err;
            return true;
        }
    }
    return false;
}
