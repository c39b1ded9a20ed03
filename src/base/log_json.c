/* log_json.c - one line of the log as a JSON object.
 *
 * The format of the pairs says which members there are, where each value begins and ends, and which
 * are numbers.  So no value can change the type of a member or pose as another one: an id of digits
 * alone stays a string.  tests/lint/log_members.py checks that all formats agree on each type. */
#include "log_json.h"

#include <holdfast/arithmetic.h>
#include <holdfast/blob.h>

#include <stdio.h>
#include <string.h>

/* A value that makes the line too long is shortened, or left out with its name. */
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

/* The pairs of a format such as `term=%u why="%s"`. */
struct pair {
    const char *name;
    size_t name_size;
    const char *value, *value_end; /* without its quotes */
    bool number;
    const char *next; /* the next pair, or the end */
};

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
    out->value = value + quoted;
    out->value_end = end;
    end += quoted;
    size_t flags = *value == '%' ? 1 + strspn(value + 1, "hlzj") : 0;
    out->number =
        flags > 0 && (value[flags] == 'u' || value[flags] == 'd') && value + flags + 1 == end;
    out->next = end + (*end == ' ');
    return true;
}

/* How many bytes the first `size` characters of `format` print.  They end between conversions. */
static size_t printed_size(const char *format, size_t size, va_list args)
{
    char start[LOG_LINE_MAX];
    va_list copy;
    snprintf(start, sizeof start, "%.*s", (int)size, format);
    va_copy(copy, args);
    /* The compiler has checked the whole format at the call of log_write. */
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
    int printed = vsnprintf(NULL, 0, start, copy);
#pragma GCC diagnostic pop
    va_end(copy);
    return printed > 0 ? (size_t)printed : 0;
}

/* `text` is what the format prints, and may lack its end. */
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
    /* Longer than a line, because put_member may halve a long value and so make room for the next.
     */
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
