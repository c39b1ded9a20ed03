/* problem.h - a `struct problem` describes to a client why its request failed.
 *
 * A function that parses or checks a request takes a `problem` as its last argument.  On failure it
 * fills the problem and returns false or NULL, and the handler sends the problem with call_fail. */
#ifndef API_PROBLEM_H
#define API_PROBLEM_H

#include <base/err.h>
#include <base/slice.h>
#include <wire/command/command_result.h>

enum { PROBLEM_TEXT_MAX = 512, PROBLEM_QUOTE_MAX = 96 };

struct problem {
    enum err err;
    /* Says what is wrong, and names the limit if one was exceeded. */
    char message[PROBLEM_TEXT_MAX];
    /* Says what the client should do instead.  If empty, the default hint for `err` is sent. */
    char hint[PROBLEM_TEXT_MAX];
};

/* Fills `problem` and returns false, so that a parser can `return problem_set(...)`.  `format` is
 * the message's printf format.  `hint` is copied without formatting. */
bool problem_set(struct problem *problem, enum err err, const char *hint, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* Calls problem_set for the most common case: ERR_BAD_REQUEST without a hint. */
#define problem_invalid(problem, ...) problem_set(problem, ERR_BAD_REQUEST, "", __VA_ARGS__)

/* problem_quote makes a client's bytes safe for a message: it quotes them, escapes unprintable
 * bytes, and truncates long input.  Pass problem_quote(bytes).text directly as an argument, because
 * the text lives only until the end of the full expression. */
struct problem_quote {
    char text[PROBLEM_QUOTE_MAX];
};
struct problem_quote problem_quote(struct slice bytes);

/* problem_check_size fails if `size` exceeds `max`.  problem_check_key fails if the key is too
 * long, or is empty and not a prefix.  On failure they return false, with the error in `problem`.
 * The message starts with `where`, which is "" or a location such as "operation 3: ". */
bool problem_check_size(struct problem *problem, const char *where, const char *what, size_t size,
                        size_t max);
bool problem_check_key(struct problem *problem, const char *where, struct slice key,
                       bool is_prefix);

/* Describes an error response.  Every JSON error has a code, a message, a hint, "retryable" and the
 * request's outcome (whether it was applied).  The fields from `has_revision` on are optional. */
struct failure {
    const struct problem *problem;
    enum outcome outcome;
    /* If true, the error is reported as not retryable, even if its code usually is. */
    bool is_final;
    /* If true, a write's condition failed, and `revision` is the key's current revision. */
    bool has_revision;
    uint64_t revision;
    /* The time until the key expires, if an increment was refused because the key's value would
     * exceed the request's minimum or maximum.  A client that uses the key as a rate limiter can
     * try again after this time.  If 0, the JSON error has no "ttl_ms". */
    uint64_t ttl_ms;
    /* If `has_operation` is true, `operation` is the zero-based index of the failed operation in a
     * batch. */
    bool has_operation;
    uint32_t operation;
    /* If `has_holder` is true, the requested lock is already held, and `holder` is the value that
     * the lock's holder stored. */
    bool has_holder;
    struct slice holder;
    /* The part of a transaction that failed ("if", "then" or "else"), or NULL. */
    const char *branch;
    struct slice key; /* The key of the failed operation in a batch or transaction, or empty. */
    /* After ERR_COMPACTED, the oldest revision that can still be read.  Omitted if 0. */
    uint64_t oldest_revision;
    uint64_t oldest_time_ms; /* The time of `oldest_revision`.  Omitted if 0. */
};

#endif
