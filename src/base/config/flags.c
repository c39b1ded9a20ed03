/* flags.c - parses a command line against a table of flags, and prints the table for --help.
 *
 * Many users know etcdctl.  So an unknown flag is looked up among etcdctl's flags, and the error
 * message names our equivalent. */
#include <base/config/flags.h>

#include <base/config/paths.h>
#include <base/config/values.h>
#include <base/config/when.h>
#include <base/panic.h>
#include <base/slice.h>

#include <stdio.h>
#include <string.h>

enum { HELP_FLAG_MAX = 64, FLAG_NAME_MAX = 30 };

/* ---- values */

bool flag_text(const struct flag *flag, const char *text, void *at, struct error_text *why)
{
    (void)flag, (void)why->text;
    *(const char **)at = text;
    return true;
}

bool flag_path(const struct flag *flag, const char *text, void *at, struct error_text *why)
{
    return path_check_argument(text, why) && flag_text(flag, text, at, why);
}

bool flag_when(const struct flag *flag, const char *text, void *at, struct error_text *why)
{
    struct when when;
    return when_parse(slice_text(text), &when, why) && flag_text(flag, text, at, why);
}

bool flag_true(const struct flag *flag, const char *text, void *at, struct error_text *why)
{
    (void)flag;
    return value_flag(text, at, why);
}

bool flag_output(const struct flag *flag, const char *text, void *at, struct error_text *why)
{
    static const char *const words[] = { "text", "json", NULL };
    size_t index = 0;
    (void)flag;
    bool ok = value_choice(text, words, &index, why);
    *(bool *)at = index == 1;
    return ok;
}

bool flag_count(const struct flag *flag, const char *text, void *at, struct error_text *why)
{
    return value_count(text, flag->min, flag->max, at, why);
}

bool flag_duration(const struct flag *flag, const char *text, void *at, struct error_text *why)
{
    return value_duration(text, flag->min, flag->max, at, why);
}

bool flag_size(const struct flag *flag, const char *text, void *at, struct error_text *why)
{
    return value_size(text, flag->min, flag->max, at, why);
}

bool flag_choice(const struct flag *flag, const char *text, void *at, struct error_text *why)
{
    return value_choice(text, flag->words, at, why);
}

/* ---- names */

/* Returns the first row at or after `flag` that belongs to one of `groups`, or NULL at the end of
 * the table.  If `groups` is 0, every row qualifies. */
static const struct flag *next_of(const struct flag *flag, uint64_t groups)
{
    while (flag->name != NULL && groups != 0 && (flag->groups & groups) == 0)
        flag++;
    return flag->name != NULL ? flag : NULL;
}

#define FOR_EACH_FLAG(flag, flags, groups)                                                         \
    for (const struct flag *flag = next_of(flags, groups); (flag) != NULL;                         \
         (flag) = next_of((flag) + 1, groups))

bool flags_list_has(const char *names, const char *name)
{
    while (*names != '\0') {
        size_t size = strcspn(names, " ");
        if (strncmp(names, name, size) == 0 && name[size] == '\0')
            return true;
        names += size;
        if (*names == ' ')
            names++;
    }
    return false;
}

/* If `name` is a flag of another tool, or of another of our subcommands, returns the flags to
 * suggest instead, separated by spaces.  Otherwise returns NULL. */
static const char *our_names_for(const char *name, size_t size)
{
    static const char *const names[][2] = {
        { "name", "id" },
        { "node-id", "id" },
        { "bootstrap-expect", "expect" },
        { "retry-join", "join" },
        { "cas", "if-revision" },
        { "modify-index", "if-revision" },
        { "swap-with-index", "if-revision" },
        { "separator", "delimiter" },
        { "o", "output" },
        { "w", "output" },
        { "write-out", "output" },
        { "rev", "at to from-revision" },
        { "revision", "at to from-revision" },
        { "to", "at last" },
        { "at", "to from-revision" },
        { "command-timeout", "timeout" },
        { "dial-timeout", "timeout" },
        { "count-only", "count" },
        { "from-key", "start" },
        { "hex", "percent" },
        { "prev-kv", "previous" },
    };
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (strlen(names[i][0]) == size && memcmp(names[i][0], name, size) == 0)
            return names[i][1];
    return NULL;
}

/* Some flags of other tools do not exist in our subcommand `command`.  For such a flag
 * `name`, returns advice on what to do instead.  Returns NULL for any other name. */
static const char *advice_for(const char *command, const char *name)
{
    static const struct {
        /* `commands` and `names` are lists of words.  If `commands` is NULL, the row applies to
         * every subcommand. */
        const char *commands, *names, *advice;
    } rows[] = {
        { "get", "prefix recurse recursive keys keys-only limit order sort-by",
          "use: holdfast list PREFIX" },
        { "delete", "recurse recursive dir", "use: holdfast delete --prefix=PREFIX" },
        { "put set", "swap-with-value", "use: holdfast txn if KEY value = OLD then set KEY NEW" },
        { "import", "prefix", "to copy keys to another prefix, see docs/clients/command-line.md" },
        { "server", "dev", "leave it out: without flags, the node is a cluster of one" },
        { "get", "from-key", "use: holdfast list --start=KEY" },
        { "get", "count-only", "use: holdfast list PREFIX --count" },
        { "get", "print-value-only", "leave it out: only the value is printed" },
        { "put delete", "prev-kv", "for earlier values, use: holdfast history KEY" },
        { "member", "peer-urls", "use: holdfast member add HOST:RAFTPORT" },
        { "status defrag", "cluster", "leave it out: all members are included" },
        { "health", "cluster", "for each member's health, use: holdfast member list" },
        { "compact", "physical", "to shrink the files afterwards, use: holdfast defrag" },
        { "list", "recurse recursive", "leave it out: all keys with the prefix are listed" },
        { "list", "order", "keys are in ascending order, or descending with --reverse" },
        { "restore", "bump-revision mark-compacted", "leave it out: the revision always jumps" },
        { "restore", "to rev revision timestamp target target-time", "use --at=WHEN" },
        { "restore", "from backup", "use: holdfast restore PATH" },
        { "restore", "dry-run", "to check a backup, use: holdfast doctor --backup=PATH" },
        { "backup", "retention retain", "use --keep" },
        { NULL, "user password",
          "clients give a token with --token-file; to get one for a password, see "
          "/v3/auth/authenticate in holdfast(1)" },
        { NULL, "insecure-skip-tls-verify",
          "certificates are always verified: give their authority with --cacert" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        if ((rows[i].commands == NULL || flags_list_has(rows[i].commands, command)) &&
            flags_list_has(rows[i].names, name))
            return rows[i].advice;
    return NULL;
}

const struct flag *flags_find(const struct flag *flags, uint64_t groups, const char *word,
                              const char **value)
{
    const char *name = word + strspn(word, "-");
    size_t size = strcspn(name, "=");
    const struct flag *found = NULL;
    unsigned n = 0;
    *value = name[size] == '=' ? name + size + 1 : NULL;
    FOR_EACH_FLAG(flag, flags, groups)
    {
        if (slice_equal(slice_text(flag->name), slice_of(name, size)))
            return flag;
        if (size == 0 || strncmp(flag->name, name, size) != 0)
            continue;
        found = flag;
        n++;
    }
    bool is_valid_abbreviation = n == 1 && !found->needs_full_name;
    if (!is_valid_abbreviation)
        return NULL;
    /* A name is not an abbreviation if it is the full name of a flag of etcdctl or of another
     * subcommand.  our_names_for knows those names.  For example, --to is a flag of `revert`, so it
     * never stands for --token-file. */
    bool is_foreign_flag = our_names_for(name, size) != NULL;
    return is_foreign_flag ? NULL : found;
}

const char *flags_nearest(const struct flag *flags, uint64_t groups, const char *name)
{
    const char *meant = our_names_for(name, strlen(name)), *nearest = NULL;
    FOR_EACH_FLAG(flag, flags, groups)
    {
        if (meant != NULL && flags_list_has(meant, flag->name))
            return flag->name;
        const char *pair[] = { nearest != NULL ? nearest : flag->name, flag->name };
        nearest = nearest_word(name, pair, 2);
    }
    return meant == NULL ? nearest : NULL;
}

/* ---- a command line */

/* Explains the unknown flag `word`.  After an argument it may really be a value, such as a password
 * or a PEM file, so the message then repeats it only if it is written like one of our flags. */
static enum flags_end unknown(const struct flag *flags, uint64_t groups, const char *command,
                              const char *word, bool follows_argument, struct error_text *why)
{
    char name[64];
    const char *bare = word + strspn(word, "-");
    snprintf(name, sizeof name, "%.*s", (int)strcspn(bare, "="), bare);
    const char *nearest = flags_nearest(flags, groups, name);
    const char *dashes = word[1] == '-' ? "--" : "-";
    const char *advice = advice_for(command, name);
    bool is_flag_name = bare - word <= 2 && name[0] != '\0' &&
                        name[strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-_")] == '\0' &&
                        strlen(name) <= FLAG_NAME_MAX;
    if (advice != NULL)
        error_text_set(why, "%s has no flag %s%s; %s", command, dashes, name, advice);
    else if (nearest != NULL)
        error_text_set(why, "%s has no flag %s%s; did you mean --%s?", command, dashes, name,
                       nearest);
    else if (!is_flag_name || (follows_argument && word[1] != '-' && name[1] != '\0'))
        error_text_set(why,
                       "an argument of %s begins with a dash, but is not one of its flags; put -- "
                       "before that value, or before the program to run, and the flags before the "
                       "--; see: holdfast help %s",
                       command, command);
    else
        error_text_set(
            why, "%s has no flag %s%s; see: holdfast help %s%s", command, dashes, name, command,
            word[1] == '-'
                ? ""
                : ", and put -- before a program to run, or a value that begins with a dash");
    return FLAGS_INVALID;
}

/* Returns true if `word` is a positional argument, not a flag.  A lone "-" and negative numbers
 * such as -5 or -.5 are arguments, although they begin with a dash. */
static bool is_argument(const char *word)
{
    if (word[0] != '-' || word[1] == '\0')
        return true;
    const char *digit = word[1] == '.' ? word + 2 : word + 1;
    return *digit >= '0' && *digit <= '9';
}

static bool is_flag(const struct flag *flags, uint64_t groups, const char *word)
{
    const char *value;
    return !is_argument(word) &&
           (word[1] == '-' || flags_find(flags, groups, word, &value) != NULL);
}

static bool asks_for_help(const char *word)
{
    return strcmp(word, "-h") == 0 || strcmp(word + strspn(word, "-"), "help") == 0;
}

/* Removes the quoted `value` from the start of the message about it. */
static void hide_value(const char *value, struct error_text *why)
{
    char quoted[sizeof "\"\"" + 100];
    size_t size = (size_t)snprintf(quoted, sizeof quoted, "\"%.100s\"", value);
    if (strncmp(why->text, quoted, size) == 0)
        error_text_set(why, "the next argument%s", why->text + size);
}

enum flags_end flags_read(const struct flag *flags, uint64_t groups, int *argc, char **argv,
                          void *out, struct error_text *why)
{
    return flags_read_quoted(flags, groups, argc, argv, NULL, out, why);
}

static bool is_marked(const bool *marks, int i)
{
    return marks != NULL && marks[i];
}

enum flags_end flags_read_quoted(const struct flag *flags, uint64_t groups, int *argc, char **argv,
                                 const bool *is_quoted, void *out, struct error_text *why)
{
    const char *command = argv[0];
    int n = 0, i = 1;
    for (; i < *argc && (is_marked(is_quoted, i) || strcmp(argv[i], "--") != 0); i++) {
        const char *value;
        if (is_marked(is_quoted, i) || is_argument(argv[i])) {
            argv[n++] = argv[i];
            continue;
        }
        if (asks_for_help(argv[i]))
            return FLAGS_HELP;
        if (strcmp(argv[i] + strspn(argv[i], "-"), "help-all") == 0)
            return FLAGS_HELP_ALL;
        const struct flag *flag = flags_find(flags, groups, argv[i], &value);
        if (flag == NULL)
            return unknown(flags, groups, command, argv[i], n > 0, why);
        if (value == NULL && flag->argument == NULL)
            value = "true";
        /* Take the value from the next word, unless that word is a flag.  For example, "--prefix
         * --count" must fail for lack of a value, and not set the prefix to "--count".  Users may
         * well type that, because in etcdctl, unlike here, --prefix takes no value. */
        if (value == NULL && i + 1 < *argc &&
            (is_marked(is_quoted, i + 1) || !is_flag(flags, groups, argv[i + 1]))) {
            i++;
            value = argv[i];
        }
        if (value == NULL) {
            error_text_set(why, "--%s needs a value, as in --%s=%s", flag->name, flag->name,
                           flag->argument);
            return FLAGS_INVALID;
        }
        if (!flag->read(flag, value, (char *)out + flag->at, why)) {
            /* In `put KEY --ttl $UNSET "$SECRET"`, the flag has taken the key's value. */
            if (value == argv[i] && n > 0)
                hide_value(value, why);
            error_text_set(why, "--%s: %.600s", flag->name, why->text);
            return FLAGS_INVALID;
        }
    }
    /* All words after "--" are arguments, even if they begin with a dash. */
    for (i++; i < *argc; i++)
        argv[n++] = argv[i];
    if (n < *argc)
        argv[n] = NULL;
    *argc = n;
    return FLAGS_READ;
}

void flags_set_defaults(const struct flag *flags, uint64_t groups, void *out)
{
    struct error_text why;
    FOR_EACH_FLAG(flag, flags, groups)
    {
        if (flag->fallback != NULL)
            ASSERT(flag->read(flag, flag->fallback, (char *)out + flag->at, &why));
    }
}

/* ---- help */

enum { HELP_COLUMNS = 100, HELP_TEXT_MAX = 1024 };
#define DEFAULT_PREFIX "(default: "

static size_t write_flag(const struct flag *flag, char out[HELP_FLAG_MAX])
{
    return (size_t)snprintf(out, HELP_FLAG_MAX, "--%s%s%s", flag->name,
                            flag->argument != NULL ? "=" : "",
                            flag->argument != NULL ? flag->argument : "");
}

/* Prints `text` and a newline.  The output must already be at the column `indent`.  Lines are
 * broken between words to fit into HELP_COLUMNS, and each further line is indented to `indent`. */
static void print_wrapped(FILE *out, const char *text, size_t indent)
{
    size_t column = indent;
    while (*text != '\0') {
        /* Keep "(default:" on one line with its value. */
        size_t kept =
            strncmp(text, DEFAULT_PREFIX, strlen(DEFAULT_PREFIX)) == 0 ? strlen(DEFAULT_PREFIX) : 0;
        size_t size = kept + strcspn(text + kept, " ");
        if (column > indent && column + 1 + size > HELP_COLUMNS) {
            fprintf(out, "\n%*s", (int)indent, "");
            column = indent;
        } else if (column > indent) {
            fputc(' ', out);
            column++;
        }
        fwrite(text, 1, size, out);
        column += size;
        text += size;
        text += strspn(text, " ");
    }
    fputc('\n', out);
}

static void print_flag(FILE *out, const struct flag *flag, size_t width)
{
    char name[HELP_FLAG_MAX], help[HELP_TEXT_MAX];
    bool has_default =
        flag->argument != NULL && flag->fallback != NULL && flag->fallback[0] != '\0';
    if (has_default)
        snprintf(help, sizeof help, "%s " DEFAULT_PREFIX "%s)", flag->help, flag->fallback);
    else
        snprintf(help, sizeof help, "%s", flag->help);
    write_flag(flag, name);
    int indent = fprintf(out, "  %-*s  ", (int)width, name);
    if (indent > 0)
        print_wrapped(out, help, (size_t)indent);
}

int flags_print(FILE *out, const struct flag *flags, uint64_t groups, bool all)
{
    char text[HELP_FLAG_MAX];
    size_t width = sizeof "--help" - 1;
    bool has_hidden = false, has_sections = false;
    FOR_EACH_FLAG(flag, flags, groups)
    {
        size_t size = write_flag(flag, text);
        width = size > width ? size : width;
    }
    FOR_EACH_FLAG(flag, flags, groups)
    {
        if (flag->heading != NULL && groups == 0) {
            fprintf(out, "%s%s:\n", has_sections ? "\n" : "", flag->heading);
            has_sections = true;
        }
        if (flag->is_hidden && !all)
            has_hidden = true;
        else
            print_flag(out, flag, width);
    }
    if (has_sections)
        fputs("\nhelp:\n", out);
    if (has_hidden)
        fprintf(out, "  %-*s  also list the flags for tuning and testing\n", (int)width,
                "--help-all");
    return (int)width;
}
