/* flags.c - reads the flags of a table, and prints them. */
#include <holdfast/command_line.h>
#include <holdfast/when.h>

#include <string.h>

enum { HELP_FLAG_MAX = 64 };

/* ---- values */

bool flag_text(const struct flag *flag, const char *text, void *at, char *why)
{
    (void)flag, (void)why;
    *(const char **)at = text;
    return true;
}

bool flag_when(const struct flag *flag, const char *text, void *at, char *why)
{
    struct when when;
    return when_parse(slice_text(text), &when, why) && flag_text(flag, text, at, why);
}

bool flag_true(const struct flag *flag, const char *text, void *at, char *why)
{
    (void)flag;
    return value_flag(text, at, why);
}

static bool read_choice(const char *const *words, const char *text, size_t *index, char *why)
{
    size_t n = 0;
    while (words[n] != NULL)
        n++;
    return value_choice(text, words, n, index, why);
}

bool flag_output(const struct flag *flag, const char *text, void *at, char *why)
{
    static const char *const words[] = { "text", "json", NULL };
    size_t index = 0;
    (void)flag;
    bool ok = read_choice(words, text, &index, why);
    *(bool *)at = index == 1;
    return ok;
}

bool flag_count(const struct flag *flag, const char *text, void *at, char *why)
{
    return value_count(text, flag->min, flag->max, at, why);
}

bool flag_duration(const struct flag *flag, const char *text, void *at, char *why)
{
    return value_duration(text, flag->min, flag->max, at, why);
}

bool flag_size(const struct flag *flag, const char *text, void *at, char *why)
{
    return value_size(text, flag->min, flag->max, at, why);
}

bool flag_choice(const struct flag *flag, const char *text, void *at, char *why)
{
    return read_choice(flag->words, text, at, why);
}

/* ---- names */

/* The next flag of `groups` at or after `flag`, or NULL. */
static const struct flag *next_of(const struct flag *flag, unsigned groups)
{
    while (flag->name != NULL && groups != 0 && (flag->groups & groups) == 0)
        flag++;
    return flag->name != NULL ? flag : NULL;
}

#define FOR_EACH_FLAG(flag, flags, groups)                                                         \
    for (const struct flag *flag = next_of(flags, groups); (flag) != NULL;                         \
         (flag) = next_of((flag) + 1, groups))

/* The name that is meant by a flag of etcd or of a related command, or NULL. */
static const char *translate(const char *name, size_t size)
{
    static const char *const names[][2] = {
        { "max-request-bytes", "max-request-size" },
        { "quota-backend-bytes", "quota" },
        { "auto-compaction-retention", "history-age" },
        { "name", "id" },
        { "initial-cluster", "peers" },
        { "listen-client-urls", "http-listen" },
        { "advertise-client-urls", "http-addr" },
        { "listen-peer-urls", "raft-listen" },
        { "initial-advertise-peer-urls", "raft-addr" },
        { "w", "output" },
        { "write-out", "output" },
        { "rev", "at" },
        { "revision", "at" },
        { "to", "at" },
        { "at", "to" },
    };
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (strlen(names[i][0]) == size && memcmp(names[i][0], name, size) == 0)
            return names[i][1];
    return NULL;
}

const struct flag *flags_find(const struct flag *flags, unsigned groups, const char *word,
                              const char **value)
{
    const char *name = word + strspn(word, "-");
    size_t size = strcspn(name, "=");
    const struct flag *found = NULL;
    unsigned n = 0;
    *value = name[size] == '=' ? name + size + 1 : NULL;
    FOR_EACH_FLAG(flag, flags, groups)
    {
        if (size == 0 || strncmp(flag->name, name, size) != 0)
            continue;
        if (flag->name[size] == '\0')
            return flag;
        found = flag;
        n++;
    }
    /* Shortened, unless it has a meaning of its own: --to is not --token-file. */
    return n == 1 && translate(name, size) == NULL ? found : NULL;
}

const char *flags_nearest(const struct flag *flags, unsigned groups, const char *name)
{
    const char *meant = translate(name, strlen(name)), *nearest = NULL;
    FOR_EACH_FLAG(flag, flags, groups)
    {
        const char *pair[] = { nearest != NULL ? nearest : flag->name, flag->name };
        nearest = nearest_word(meant != NULL ? meant : name, pair, 2);
    }
    return nearest;
}

/* ---- a command line */

static enum flags_end unknown(const struct flag *flags, unsigned groups, const char *command,
                              const char *word, char *why)
{
    char name[64];
    const char *bare = word + strspn(word, "-");
    snprintf(name, sizeof name, "%.*s", (int)strcspn(bare, "="), bare);
    const char *nearest = flags_nearest(flags, groups, name);
    const char *dashes = word[1] == '-' ? "--" : "-";
    if (strcmp(command, "get") == 0 && strcmp(name, "prefix") == 0) /* as with etcdctl */
        snprintf(why, WHY_MAX, "get has no flag %sprefix; use: holdfast list PREFIX", dashes);
    else if (nearest != NULL)
        snprintf(why, WHY_MAX, "%s has no flag %s%s; did you mean --%s?", command, dashes, name,
                 nearest);
    else
        snprintf(why, WHY_MAX, "%s has no flag %s%s; see: holdfast help %s%s", command, dashes,
                 name, command,
                 word[1] == '-' ? "" : ", and put -- before an argument that begins with a dash");
    return FLAGS_INVALID;
}

/* "-" and negative numbers, too. */
static bool is_argument(const char *word)
{
    const char *digit = word + 1 + (word[0] == '-' && word[1] == '.');
    return word[0] != '-' || word[1] == '\0' || (*digit >= '0' && *digit <= '9');
}

static bool asks_for_help(const char *word)
{
    return strcmp(word, "-h") == 0 || strcmp(word + strspn(word, "-"), "help") == 0;
}

enum flags_end flags_read(const struct flag *flags, unsigned groups, int *argc, char **argv,
                          void *out, char *why)
{
    const char *command = argv[0];
    int n = 0, i = 1;
    for (; i < *argc && strcmp(argv[i], "--") != 0; i++) {
        char reason[WHY_MAX];
        const char *value;
        if (is_argument(argv[i])) {
            argv[n++] = argv[i];
            continue;
        }
        if (asks_for_help(argv[i]))
            return FLAGS_HELP;
        const struct flag *flag = flags_find(flags, groups, argv[i], &value);
        if (flag == NULL)
            return unknown(flags, groups, command, argv[i], why);
        if (value == NULL && flag->argument == NULL)
            value = "true";
        if (value == NULL && ++i < *argc)
            value = argv[i];
        if (value == NULL) {
            snprintf(why, WHY_MAX, "--%s needs a value, as in --%s=%s", flag->name, flag->name,
                     flag->argument);
            return FLAGS_INVALID;
        }
        if (!flag->read(flag, value, (char *)out + flag->at, reason)) {
            snprintf(why, WHY_MAX, "--%s: %.600s", flag->name, reason);
            return FLAGS_INVALID;
        }
    }
    for (i++; i < *argc; i++) /* after -- */
        argv[n++] = argv[i];
    if (n < *argc)
        argv[n] = NULL;
    *argc = n;
    return FLAGS_READ;
}

void flags_set_defaults(const struct flag *flags, unsigned groups, void *out)
{
    char why[WHY_MAX];
    FOR_EACH_FLAG(flag, flags, groups)
    {
        if (flag->fallback != NULL)
            ASSERT(flag->read(flag, flag->fallback, (char *)out + flag->at, why));
    }
}

/* ---- help */

static size_t write_flag(const struct flag *flag, char out[HELP_FLAG_MAX])
{
    return (size_t)snprintf(out, HELP_FLAG_MAX, "--%s%s%s", flag->name,
                            flag->argument != NULL ? "=" : "",
                            flag->argument != NULL ? flag->argument : "");
}

int flags_print(FILE *out, const struct flag *flags, unsigned groups)
{
    char text[HELP_FLAG_MAX];
    size_t width = sizeof "--help" - 1;
    FOR_EACH_FLAG(flag, flags, groups)
    {
        size_t size = write_flag(flag, text);
        width = size > width ? size : width;
    }
    FOR_EACH_FLAG(flag, flags, groups)
    {
        const char *fallback = flag->argument != NULL ? flag->fallback : NULL;
        bool shown = fallback != NULL && fallback[0] != '\0';
        write_flag(flag, text);
        fprintf(out, "  %-*s  %s%s%s%s\n", (int)width, text, flag->help, shown ? " (" : "",
                shown ? fallback : "", shown ? ")" : "");
    }
    return (int)width;
}
