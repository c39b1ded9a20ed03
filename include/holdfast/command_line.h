/* command_line.h - command lines: flags from a table, what --help prints, and exit statuses. */
#ifndef HOLDFAST_COMMAND_LINE_H
#define HOLDFAST_COMMAND_LINE_H

#include <holdfast/blob.h>

#include <stdio.h>

/* Exit statuses of client commands; documented in holdfast(1). */
enum command_status {
    COMMAND_OK = 0,
    COMMAND_NOT_FOUND = 1, /* no such key, a condition does not hold; a failed tour */
    COMMAND_USAGE = 2,
    COMMAND_NO_CLUSTER = 3,
    COMMAND_UNKNOWN = 4, /* it is not known whether the write was applied */
};

/* Prints "holdfast: " and a message to standard error; returns `status`. */
int command_fail(int status, const char *format, ...) __attribute__((format(printf, 2, 3)));
#define usage_error(...) command_fail(COMMAND_USAGE, __VA_ARGS__)
#define print_failure(...) command_fail(false, __VA_ARGS__) /* returns false, not an exit status   \
                                                             */

/* ---- flags */

struct flag;
/* Reads a value to `at`.  False with a message in `why` (WHY_MAX bytes). */
typedef bool flag_read_fn(const struct flag *flag, const char *text, void *at, char *why);

/* A table of flags ends with a row without a name. */
struct flag {
    const char *name;
    const char *argument; /* its value, as --help shows it; NULL: the flag alone means "true" */
    const char *help;
    flag_read_fn *read;
    size_t at;                /* offset of the value in the struct that is filled */
    const char *fallback;     /* the default, as on the command line; NULL: none */
    uint64_t min, max;        /* of counts, durations (ms) and sizes (bytes) */
    const char *const *words; /* of choices; ends with NULL */
    unsigned groups;          /* a bit for each command, or kind of command, that takes it */
    const char *former_name;  /* still accepted; NULL: none */
    /* If not NULL, this row begins a section of the help with this title.  Sections are shown only
     * for a command that takes the whole table. */
    const char *heading;
    bool is_hidden;       /* few users need it: only --help-all lists it */
    bool needs_full_name; /* it is too destructive to be abbreviated */
};

flag_read_fn flag_text;     /* const char *, borrowed from argv */
flag_read_fn flag_true;     /* bool */
flag_read_fn flag_output;   /* bool: "json", not "text" */
flag_read_fn flag_count;    /* uint64_t */
flag_read_fn flag_duration; /* uint64_t, ms */
flag_read_fn flag_size;     /* uint64_t, bytes */
flag_read_fn flag_when;     /* const char *, borrowed from argv, that when_parse accepts */
flag_read_fn flag_choice;   /* size_t: the index in `words` */

enum flags_end { FLAGS_INVALID, FLAGS_READ, FLAGS_HELP, FLAGS_HELP_ALL };

/* Reads the flags of any of `groups` (0: all of the table) after argv[0], the command's name.  The
 * other arguments move to the front of argv, *argc of them.  A flag may have one dash or two, and
 * may be shortened; -- ends the flags.  FLAGS_INVALID with a message in `why`. */
enum flags_end flags_read(const struct flag *flags, unsigned groups, int *argc, char **argv,
                          void *out, char *why);
/* The flag that a word means, with or without dashes, and its value after '=', or NULL. */
const struct flag *flags_find(const struct flag *flags, unsigned groups, const char *word,
                              const char **value);
bool flag_has_name(const struct flag *flag, struct slice name); /* in full, or its former one */
/* The name that was probably meant, or NULL. */
const char *flags_nearest(const struct flag *flags, unsigned groups, const char *name);
/* `names` are separated by spaces. */
bool flags_list_has(const char *names, const char *name);
void flags_set_defaults(const struct flag *flags, unsigned groups, void *out);
/* Prints the help for the flags in `groups`, and includes hidden flags only if `all` is set.
 * Returns the width of the column with the flags' names. */
int flags_print(FILE *out, const struct flag *flags, unsigned groups, bool all);

/* ---- whole command lines */

struct usage {
    const char *arguments; /* after the name: "KEY VALUE", or "" */
    const char *summary;
    const char *exit_status; /* what the exit statuses mean; NULL: omitted */
    const struct flag *flags;
    unsigned groups;
    int arguments_min, arguments_max;
};

enum { COMMAND_CONTINUE = -1 };

/* Reads flags and counts arguments.  COMMAND_CONTINUE, or the exit status after --help or a
 * mistake, which was reported. */
int command_read(const struct usage *usage, int *argc, char **argv, void *out);
/* The second half of command_read.  `end` and `why` come from flags_read or an equivalent. */
int command_check(const struct usage *usage, const char *name, enum flags_end end, const char *why,
                  int argc, char **argv);

/* Flushes standard output.  A command whose output could not be written did not succeed. */
int command_finish(int status);

#endif
