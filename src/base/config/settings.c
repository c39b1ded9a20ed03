/* settings.c - splits a configuration file into `name = value` lines, and passes each to a
 * callback.  The callback decides which names and values are valid. */
#include <base/config/settings.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Removes the comment and the surrounding whitespace from `line`, in place.  A # inside a word, as
 * in "abc#1", does not begin a comment. */
static char *trim(char *line)
{
    for (char *c = line; *c != '\0'; c++) {
        if (*c == '#' && (c == line || c[-1] == ' ' || c[-1] == '\t')) {
            *c = '\0';
            break;
        }
    }
    char *begin = line + strspn(line, " \t\r\n");
    size_t size = strlen(begin);
    while (size > 0 && strchr(" \t\r\n", begin[size - 1]) != NULL)
        size--;
    begin[size] = '\0';
    return begin;
}

static bool read_line(char *line, const char *where, settings_set_fn *set, void *arg,
                      struct error_text *why)
{
    char *text = trim(line);
    if (text[0] == '\0')
        return true;
    const char *after_name = text + strcspn(text, ":= \t");
    if (after_name[0] == ':' && (after_name[1] == ' ' || after_name[1] == '\0'))
        return reject(why, "%s: YAML is not supported: write name = value; see holdfast.conf(5)",
                      where);
    char *equals = strchr(text, '=');
    if (equals == NULL)
        return reject(why, "%s: the line has no '=': write name = value", where);
    *equals = '\0';
    return set(arg, where, trim(text), trim(equals + 1), why);
}

bool settings_read(const char *path, settings_set_fn *set, void *arg, struct error_text *why)
{
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return reject(why, "cannot read the configuration file %.400s: %s", path, strerror(errno));
    char *line = NULL;
    size_t capacity = 0;
    unsigned number = 0;
    bool ok = true;
    errno = 0;
    while (ok && getline(&line, &capacity, file) >= 0) {
        char where[300];
        number++;
        snprintf(where, sizeof where, "%.250s:%u", path, number);
        ok = read_line(line, where, set, arg, why);
    }
    if (ok && ferror(file))
        ok = reject(why, "cannot read the configuration file %.400s: %s", path, strerror(errno));
    free(line);
    fclose(file);
    return ok;
}
