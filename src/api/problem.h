/* problem.h - a request's error, described for the client. */
#ifndef API_PROBLEM_H
#define API_PROBLEM_H

#include <holdfast/blob.h>
#include <holdfast/err.h>

enum { PROBLEM_TEXT_MAX = 512, PROBLEM_QUOTE_MAX = 96 };

struct problem {
    enum err err;
    char message[PROBLEM_TEXT_MAX]; /* what is wrong, naming the limit if there is one */
    char hint[PROBLEM_TEXT_MAX];    /* what would be right; may be empty */
};

/* Fills `problem` and returns false, so that a parser can `return problem_set(...)`.  `hint`
 * is copied as it is. */
bool problem_set(struct problem *problem, enum err err, const char *hint, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* The usual case: a bad request whose message needs no hint. */
#define problem_invalid(problem, ...) problem_set(problem, ERR_BAD_REQUEST, "", __VA_ARGS__)

/* A client's bytes sanitised for a message: in double quotes, printable, truncated if long.  Use it
 * in place: problem_quote(bytes).text lives until the end of the full expression. */
struct problem_quote {
    char text[PROBLEM_QUOTE_MAX];
};
struct problem_quote problem_quote(struct slice bytes);

/* These check a limit.  `where` begins the message: "operation 3: ", or "". */
bool problem_check_size(struct problem *problem, const char *where, const char *what, size_t size,
                        size_t max);
bool problem_check_key(struct problem *problem, const char *where, struct slice key,
                       bool is_prefix);

#endif
