/* log_json.c - formats one log line as a JSON object.
 *
 * Each key=value pair of the line becomes a JSON field.  The pairs are found by parsing the printf
 * format, not the printed text, because the format shows where each value begins and ends, and
 * whether it is a number.  So a value that contains " x=1" cannot pose as another field, and an id
 * that happens to have only digits stays a string.
 *
 * tests/lint/log_members.py checks that a field has the same type in every log line that uses
 * it. */
#include <base/log_json.h>

#include <base/arithmetic.h>
#include <base/slice.h>

#include <stdio.h>
#include <string.h>

/* Adds one JSON member to the log line, without exceeding LOG_LINE_MAX.  A string value is
 * truncated to fit, but a numeric value is not.  A member that still does not fit is omitted. */
static void put_member(struct json *line, const char *name, size_t name_size, struct slice value,
                       bool number)
{
    char key[64];
    size_t before = line->size;
    snprintf(key, sizeof key, "%.*s", (int)name_size, name);
    for (;; value.size /= 2) {
        if (number)
            json_digits(line, key, value);
        else
            json_string(line, key, value);
        if (line->size + sizeof "}\n" <= LOG_LINE_MAX)
            return;
        line->size = before;
        if (number || value.size == 0)
            return;
    }
}

/* The position of one key=value pair within a printf format such as `term=%u why="%s"`. */
struct pair {
    const char *name;
    size_t name_size;
    /* The part of the format that prints the value, without the quotes around it. */
    const char *value, *value_end;
    bool number;
    const char *next; /* The start of the next pair, or the end of the format. */
};

/* Parses the key=value pair at the start of the printf format `format`.  Returns false if there is
 * no complete pair. */
static bool read_pair(const char *format, struct pair *out)
{
    const char *equals = strchr(format, '=');
    if (equals == NULL)
        return false;
    const char *value = equals + 1;
    out->name = format;
    out->name_size = (size_t)(equals - format);
    bool quoted = *value == '"';
    const char *end = quoted ? strchr(value + 1, '"') : value + strcspn(value, " ");
    if (end == NULL)
        return false;
    out->value = quoted ? value + 1 : value;
    out->value_end = end;
    if (quoted)
        end++;
    /* The value is a JSON number if its format consists of a single integer conversion, such as %d
     * or %llu. */
    out->number = false;
    if (*value == '%') {
        const char *conversion = value + 1 + strspn(value + 1, "hlzj");
        out->number = (*conversion == 'u' || *conversion == 'd') && conversion + 1 == end;
    }
    out->next = *end == ' ' ? end + 1 : end;
    return true;
}

/* Returns how many bytes printf would print for the first `size` characters of `format`.  That
 * prefix must not end in the middle of a conversion such as %llu. */
static size_t printed_size(const char *format, size_t size, va_list args)
{
    char start[LOG_LINE_MAX];
    va_list copy;
    snprintf(start, sizeof start, "%.*s", (int)size, format);
    va_copy(copy, args);
    /* This format is not a literal, but it is safe.  It is a prefix of the format that the compiler
     * has checked at the call of log_write. */
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
    int printed = vsnprintf(NULL, 0, start, copy);
#pragma GCC diagnostic pop
    va_end(copy);
    return printed > 0 ? (size_t)printed : 0;
}

/* Adds a JSON member to `line` for each key=value pair in the printf format `format`.  The values
 * are cut out of `text`, which is what printf has produced from `format` and `args`.  `text` may be
 * truncated. */
static void put_pairs(struct json *line, const char *format, va_list args, struct slice text)
{
    struct pair pair;
    for (const char *at = format; read_pair(at, &pair); at = pair.next) {
        size_t begin = printed_size(format, (size_t)(pair.value - format), args);
        size_t end = printed_size(format, (size_t)(pair.value_end - format), args);
        if (begin > text.size || (pair.number && end > text.size))
            return;
        struct slice value =
            slice_of((const char *)text.data + begin, min_u64(end, text.size) - begin);
        put_member(line, pair.name, pair.name_size, value, pair.number);
    }
}

void log_json(struct json *line, const char *when, const char *level, const char *node,
              const char *sentence, const char *format, va_list args)
{
    /* `text` holds the printed key=value pairs, and is larger than a log line on purpose.
     * Otherwise one very long value could fill the buffer, and vsnprintf would drop the pairs after
     * it.  put_member later shortens a long value to fit the log line. */
    char text[2 * LOG_LINE_MAX];
    va_list copy;
    va_copy(copy, args);
    vsnprintf(text, sizeof text, format, copy);
    va_end(copy);
    json_open(line, NULL, '{');
    json_text(line, "time", when);
    json_text(line, "level", level);
    json_text(line, "node", node);
    json_text(line, "message", sentence);
    put_pairs(line, format, args, slice_text(text));
    json_close(line, '}');
    json_end(line);
}
