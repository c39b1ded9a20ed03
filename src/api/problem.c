/* problem.c - builds the error messages for faulty client requests.  error_json.c turns the
 * messages into JSON. */
#include <api/problem.h>

#include <base/limits.h>

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

bool problem_set(struct problem *problem, enum err err, const char *hint, const char *format, ...)
{
    problem->err = err;
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(problem->message, sizeof problem->message, format, arguments);
    va_end(arguments);
    snprintf(problem->hint, sizeof problem->hint, "%s", hint);
    return false;
}

struct problem_quote problem_quote(struct slice bytes)
{
    struct problem_quote quote;
    const unsigned char *from = bytes.data;
    size_t used = 0;

    quote.text[used++] = '"';
    for (size_t i = 0; i < bytes.size; i++) {
        /* Truncate here unless the buffer has space for one more escape (\xNN), plus "..." and the
         * closing quote. */
        if (used + 4 + sizeof "\"..." > sizeof quote.text) {
            memcpy(quote.text + used, "...", 3);
            used += 3;
            break;
        }
        if (from[i] >= 0x20 && from[i] < 0x7f) {
            quote.text[used++] = (char)from[i];
        } else {
            used += (size_t)snprintf(quote.text + used, sizeof "\\xNN", "\\x%02x", from[i]);
        }
    }
    quote.text[used++] = '"';
    quote.text[used] = '\0';
    return quote;
}

bool problem_check_size(struct problem *problem, const char *where, const char *what, size_t size,
                        size_t max)
{
    return size <= max ||
           problem_set(problem, ERR_TOO_LARGE, "",
                       "%sthe %s has %zu bytes; at most %zu are allowed", where, what, size, max);
}

bool problem_check_key(struct problem *problem, const char *where, struct slice key, bool is_prefix)
{
    if (key.size == 0 && !is_prefix)
        return problem_invalid(problem, "%sthe key is empty; a key must have 1 to %d bytes", where,
                               KEY_SIZE_MAX);
    return problem_check_size(problem, where, is_prefix ? "prefix" : "key", key.size, KEY_SIZE_MAX);
}
