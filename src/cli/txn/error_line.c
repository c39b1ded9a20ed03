/* error_line.c - translates a place in a request to a line of its file. */
#include <cli/txn/error_line.h>

#include <base/limits.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Returns the text after `start`, or NULL if `text` does not begin with it. */
static const char *after(const char *text, const char *start)
{
    return strncmp(text, start, strlen(start)) == 0 ? text + strlen(start) : NULL;
}

/* ---- JSON */

/* Returns the closing quote of the string that opens at `at`, or else the text's last byte. */
static const char *end_of_string(const char *at)
{
    while (at[1] != '\0') {
        at++;
        if (*at == '"')
            break;
        at += at[0] == '\\' && at[1] != '\0';
    }
    return at;
}

static enum section section_of(const char *member)
{
    if (after(member, "\"then\"") != NULL || after(member, "\"operations\"") != NULL)
        return THEN;
    if (after(member, "\"if\"") != NULL)
        return IF;
    return after(member, "\"else\"") != NULL ? ELSE : NONE;
}

/* Records where each comparison and operation begins.  Returns the line of the request's own member
 * that `message` names, or 0. */
static size_t index_json(struct operations *all, const char *json, const char *message)
{
    const char *named = strstr(message, "member \"");
    size_t line = 1, named_line = 0;
    int depth = 0;
    bool begins_item = false;
    for (const char *at = json; *at != '\0'; at++) {
        line += *at == '\n';
        if (strchr(" \t\n", *at) != NULL)
            continue;
        const char *end = *at == '"' ? end_of_string(at) : at;
        if (begins_item && depth == 1) {
            all->section = section_of(at);
            if (named != NULL && strncmp(strchr(named, '"'), at, (size_t)(end - at) + 1) == 0)
                named_line = line;
        }
        if (begins_item && depth == 2 && *at != ']' && all->n[all->section] < BATCH_OPS_MAX)
            all->lines[all->section][all->n[all->section]++] = line;
        begins_item = strchr("{[,", *at) != NULL;
        depth += (strchr("{[", *at) != NULL) - (strchr("}]", *at) != NULL);
        at = end;
    }
    return named_line;
}

static size_t line_of_json_error(struct operations *all, const char *json, const char *message)
{
    const char *byte = strstr(message, " at byte ");
    if (byte == NULL)
        return index_json(all, json, message);
    size_t line = 1, offset = strtoul(byte + strlen(" at byte "), NULL, 10);
    for (size_t i = 0; i < offset && json[i] != '\0' && json[i + 1] != '\0'; i++)
        line += json[i] == '\n';
    return line;
}

/* ---- the message */

void error_line_add(struct operations *all, const char *json, struct error_text *why)
{
    static const struct {
        const char *start;
        enum section section;
    } places[] = { { "comparison ", IF },
                   { "operation ", THEN },
                   { "\"then\", operation ", THEN },
                   { "\"else\", operation ", ELSE } };
    size_t first = json != NULL ? line_of_json_error(all, json, why->text) : 0, last = 0;
    for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
        const char *number = after(why->text, places[i].start);
        size_t index = number != NULL ? strtoul(number, NULL, 10) : SIZE_MAX;
        if (index < all->n[places[i].section])
            first = all->lines[places[i].section][index];
    }
    /* A node does not say which comparison it could not evaluate. */
    if (after(why->text, "\"if\": ") != NULL && all->n[IF] > 0) {
        first = all->lines[IF][0];
        last = all->lines[IF][all->n[IF] - 1];
    }
    if (last > first)
        error_text_set(why, "%s:%zu-%zu: %s", all->source, first, last, why->text);
    else if (first > 0)
        error_text_set(why, "%s:%zu: %s", all->source, first, why->text);
}
