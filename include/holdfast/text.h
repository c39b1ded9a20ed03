/* text.h - human-readable bytes, times, sizes and durations. */
#ifndef HOLDFAST_TEXT_H
#define HOLDFAST_TEXT_H

#include <holdfast/blob.h>

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

/* Size of the UTF-8 character at p; 0 if it is invalid or a control character (including C1), which
 * a terminal might interpret. */
size_t text_printable(const unsigned char *p, size_t left);

/* In quotes, on one line: \n, \t, \", \\ and \xNN.  Truncated to `max` bytes, with "..." after the
 * closing quote. */
void text_quote(FILE *out, struct slice bytes, size_t max);
/* `before`, and a word of a command to paste: quoted for a shell if need be, and percent-encoded
 * with `percent`. */
void text_shell_word(FILE *out, const char *before, struct slice word, bool percent);

/* These return `out`.  The text of a macro lives to the end of the enclosing block. */

/* "2026-11-24T02:39:03.123Z". */
enum { TEXT_TIME_MAX = 40 };
const char *text_time(uint64_t ms, char out[TEXT_TIME_MAX]);
#define TIME_TEXT(ms) text_time(ms, (char[TEXT_TIME_MAX]){ 0 })

/* "17 B", "1.5 MiB". */
enum { TEXT_SIZE_MAX = 32 };
const char *text_size(uint64_t bytes, char out[TEXT_SIZE_MAX]);
#define SIZE_TEXT(bytes) text_size(bytes, (char[TEXT_SIZE_MAX]){ 0 })

/* "850µs", "2.71ms", "12.3ms", "1.5s": three digits, without trailing zeros. */
enum { TEXT_DURATION_MAX = 32 };
const char *text_duration(uint64_t us, char out[TEXT_DURATION_MAX]);
#define DURATION_TEXT(us) text_duration(us, (char[TEXT_DURATION_MAX]){ 0 })

/* "1 key", "2 keys", "0 old entries", "3 addresses". */
enum { TEXT_COUNTED_MAX = 64 };
const char *text_counted(uint64_t n, const char *noun, char out[TEXT_COUNTED_MAX]);
#define COUNTED(n, noun) text_counted(n, noun, (char[TEXT_COUNTED_MAX]){ 0 })

/* Decimal digits, at the end of `out` and followed by a NUL. */
enum { TEXT_NUMBER_MAX = 21 };
static inline struct slice text_number(uint64_t number, char out[TEXT_NUMBER_MAX])
{
    char *end = out + TEXT_NUMBER_MAX - 1, *at = end;
    *end = '\0';
    do {
        *--at = (char)('0' + number % 10);
        number /= 10;
    } while (number > 0);
    return slice_of(at, (size_t)(end - at));
}

/* A duration as Go writes it, without a sign, and with days: "150ms", "1.5s", "1m30s", "7d", "0".
 * Rounded up to milliseconds.  False: it is something else, or more than INT64_MAX ms. */
bool text_read_duration(struct slice text, uint64_t *ms);

/* A decimal number without leading zeros; 16 hexadecimal digits in lower case.  False: it is
 * something else. */
bool text_read_number(struct slice text, uint64_t *out);
bool text_read_id(struct slice text, uint64_t *out);

/* Edits (insert, delete, replace, swap of neighbours) from a to b; SIZE_MAX for more than 40
 * bytes. */
size_t text_distance(struct slice a, struct slice b);

/* Appends to the string in `list`, after a separator unless it is empty; truncates to `size`. */
void text_append(char *list, size_t size, const char *separator, const char *text);

/* strcmp for qsort, where each element is an array of char. */
int text_compare(const void *a, const void *b);

#endif
