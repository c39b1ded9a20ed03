/* log_json.c - one line of the log as a JSON object.
 *
 * The format of the pairs says which members there are, where a value ends and which are numbers,
 * so the type of a member never depends on its value: an id of digits alone stays a string. */
#include "log_json.h"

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
    bool quoted, number;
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
    out->quoted = *value == '"';
    const char *end = out->quoted ? strchr(value + 1, '"') : value + strcspn(value, " ");
    if (end == NULL)
        return false;
    end += out->quoted;
    size_t flags = *value == '%' ? 1 + strspn(value + 1, "hlzj") : 0;
    out->number =
        flags > 0 && (value[flags] == 'u' || value[flags] == 'd') && value + flags + 1 == end;
    out->next = end + (*end == ' ');
    return true;
}

/* Finds the end of `value`: just before the next pair's name. */
static const char *value_end(const char *value, const struct pair *pair)
{
    char delimiter[64];
    snprintf(delimiter, sizeof delimiter, "%s %.*s=", pair->quoted ? "\"" : "",
             (int)strcspn(pair->next, "="), pair->next);
    const char *end = *pair->next != '\0' ? strstr(value, delimiter) : NULL;
    if (end != NULL)
        return end;
    end = value + strlen(value);
    return end - (pair->quoted && end > value && end[-1] == '"');
}

static void put_pairs(struct json *line, const char *format, const char *text)
{
    struct pair pair;
    while (read_pair(format, &pair) && strlen(text) > pair.name_size) {
        const char *value = text + pair.name_size + 1;
        value += pair.quoted && *value == '"';
        const char *end = value_end(value, &pair);
        put_member(line, pair.name, pair.name_size, slice_of(value, (size_t)(end - value)),
                   pair.number && end > value);
        format = pair.next;
        text = end + strspn(end, "\"");
        text += *text == ' ';
    }
}

void log_json(struct json *line, const char *when, const char *level, const char *node,
              const char *sentence, const char *format, const char *text)
{
    json_open(line, NULL, '{');
    json_text(line, "time", when);
    json_text(line, "level", level);
    json_text(line, "node", node);
    json_text(line, "message", sentence);
    put_pairs(line, format, text);
    json_close(line, '}');
    json_end(line);
}
