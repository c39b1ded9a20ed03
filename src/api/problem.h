/* problem.h - a `struct problem` describes to a client why its request failed.
 *
 * A function that parses or checks a request takes a `problem` as its last argument.  On failure it
 * fills the problem and returns false or NULL, and the handler sends the problem with call_fail. */
#ifndef API_PROBLEM_H
#define API_PROBLEM_H

#include <base/err.h>
#include <base/slice.h>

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

#endif
