/* session.h - what the client's commands share: flags, a session with a cluster, and how things are
 * printed. */
#ifndef CLI_SESSION_H
#define CLI_SESSION_H

#include <holdfast/client.h>
#include <holdfast/command_line.h>
#include <holdfast/connect.h>
#include <holdfast/progress.h>
#include <holdfast/values.h>

#include <cjson/cJSON.h>
#include <stdio.h>

/* ---- client_flags.c */

/* The flags of `holdfast bench`; 0: not given. */
struct bench_plan {
    size_t kind; /* enum bench_kind */
    uint64_t clients;
    uint64_t seconds, requests; /* whichever ends first */
    uint64_t rate;              /* requests a second, over all clients; 0: as fast as they can */
    uint64_t reads;             /* of a mixed load, in percent */
    uint64_t batch;             /* sets in a batch */
    uint64_t keys, value_size, seed;
    bool keep; /* do not delete the keys at the end */
};

struct lock_wait {
    bool given;
    uint64_t ms;
};

struct client_flags {
    struct holdfast_call call; /* what flags fill directly; requests take session->call instead */
    /* how to reach the cluster; in the shell these are given at startup */
    struct connect connect;
    /* any command */
    bool json, output_given;
    uint64_t timeout_ms; /* 0: the library's */
    /* command-specific */
    size_t consistency; /* enum holdfast_consistency */
    uint64_t max_stale_ms;
    bool raw, percent, keys_only, count, reverse, force, learner, certificate;
    bool exact, initial, previous;
    uint64_t from_revision; /* 0: from now on */
    char *prefix, *start, *end, *delimiter, *match;
    uint64_t limit; /* 0: all */
    const char *to; /* a WHEN; or NULL */
    bool dry_run, yes;
    bool all; /* every key, instead of a key or a prefix */
    const char *file;
    const char *backup; /* of an export */
    bool partial;       /* of an import */
    const char *role;   /* of a token; comma-separated */
    uint64_t ttl_ms;
    uint64_t lock_ttl_ms;
    struct lock_wait wait;
    const char *value;     /* of a lock */
    uint64_t backups_kept; /* 0: the backup goes to a file, not to a directory */
    struct bench_plan bench;
};

enum client_flag {
    FLAG_CONNECTION = 1 << 0, /* every command outside the shell: connect.h, --only-endpoints */
    FLAG_COMMON = 1 << 1,     /* every command: --output, --timeout */
    FLAG_READ = 1 << 2,       /* --consistency, --max-stale, --min-revision */
    FLAG_CONDITION = 1 << 3,
    FLAG_RAW = 1 << 4,
    FLAG_PERCENT = 1 << 5,
    FLAG_PREFIX = 1 << 6,
    FLAG_RANGE = 1 << 7, /* --start, --end, --limit, --keys-only, --count, --reverse, ... */
    FLAG_FILE = 1 << 8,
    FLAG_MEMBER = 1 << 9,   /* --force, --learner */
    FLAG_REPLACE = 1 << 10, /* --force, --keep */
    FLAG_BENCH = 1 << 11,   /* those of bench */
    FLAG_TOKEN = 1 << 12,   /* --role, --ttl, --certificate */
    FLAG_LOCK = 1 << 13,    /* --ttl, --wait, --value */
    FLAG_PUT = 1 << 14,     /* --ttl, --lease */
    FLAG_WATCH = 1 << 15,   /* --exact, --initial, --previous, --from-revision */
    FLAG_WRITE = 1 << 16,   /* --idempotency-key */
    FLAG_AT = 1 << 17,
    FLAG_TO = 1 << 18,
    FLAG_DRY_RUN = 1 << 19,
    FLAG_CONFIRM = 1 << 20, /* --dry-run, --yes: see client_confirm */
    FLAG_HISTORY = 1 << 21, /* --limit, --keys-only */
    FLAG_REVERT = 1 << 22,  /* --force */
    FLAG_ALL = 1 << 23,
    FLAG_START = 1 << 25,
    FLAG_EXPORT = 1 << 26, /* --backup */
    FLAG_IMPORT = 1 << 27, /* --partial */
    FLAG_TOUCH = 1 << 28,  /* --ttl */
};

extern const struct flag client_flags[]; /* into struct client_flags */

/* ---- session.c */

struct client_command;

struct session {
    struct holdfast *db;
    const struct client_command *commands; /* for the shell; a nameless entry ends it */
    struct connect connect;                /* how `db` was opened */
    struct client_flags base;              /* what each command of the shell begins with */
    struct client_flags flags;             /* of the running command */
    struct holdfast_call call;             /* from those flags */
    bool in_shell, interactive;
    char *(*next_line)(struct session *session, const char *prompt); /* shell: malloced, or NULL */
    char at[HOLDFAST_URL_MAX]; /* for the prompt: the leader, else the node that answered */
    bool at_leader;
};

/* argv[0] is the first argument.  Returns the exit status. */
typedef int client_command_fn(struct session *session, int argc, char **argv);

struct client_command {
    const char *name, *arguments, *summary;
    unsigned flags; /* enum client_flag */
    int arguments_min, arguments_max;
    client_command_fn *run;
};

/* NULL if there is no such command. */
const struct client_command *client_command_find(const struct client_command *commands,
                                                 const char *name);
/* Our equivalent of another store's command, such as "delete" for "rm"; or NULL.  `next` is the
 * word after it, or NULL. */
const char *client_command_meant(const char *word, const char *next);
/* Runs a command in a session of its own, or in that of the shell; argv[0] is its name. */
int client_command_run(struct session *session, const struct client_command *command, int argc,
                       char **argv);

/* ---- the commands */

extern const struct client_command client_commands[]; /* an entry without a name ends the table */

client_command_fn client_get, client_put, client_touch, client_delete, client_list, client_usage;
client_command_fn client_history, client_compact, client_revert;
client_command_fn client_batch, client_txn, client_watch, client_lease, client_lock;
client_command_fn client_status, client_info, client_stats, client_health;
client_command_fn client_member, client_upgrade, client_leader, client_reload, client_defrag;
client_command_fn client_role, client_token, client_whoami;
client_command_fn client_backup, client_export, client_import;
client_command_fn client_bench, client_shell;

/* ---- output.c */

/* Takes `object`, which is sent as the body; it may be NULL. */
struct holdfast_result *client_request(struct session *session, const char *method,
                                       const char *path, cJSON *object);
/* `folder`, the percent-encoded `name`, and `rest`. */
enum { PATH_TEXT_MAX = 1024 };
void client_path(char out[PATH_TEXT_MAX], const char *folder, const char *name, const char *rest);

/* An authentication, permission or TLS error: other nodes would return the same. */
bool client_is_refused(const struct holdfast_result *result);
/* The exit status that belongs to a result. */
enum command_status client_status_of(const struct holdfast_result *result);

/* Prints the error to standard error (with JSON output, also to standard output), updates the
 * session, and frees the result.  Returns the exit status. */
int client_fail(struct session *session, struct holdfast_result *result);
/* The same with a hint of the caller's. */
int client_fail_with(struct session *session, struct holdfast_result *result, const char *hint);
void client_note(struct session *session, const struct holdfast_result *result);
typedef void client_print_fn(const struct client_flags *flags,
                             const struct holdfast_result *result);
/* Prints a success: the raw response with --output=json, else by `print`, if any; a failure
 * goes to client_fail.  Frees the result.  Returns the exit status. */
int client_show(struct session *session, struct holdfast_result *result, client_print_fn *print);
/* The same with a `print` that gets the parsed response. */
int client_show_parsed(struct session *session, struct holdfast_result *result,
                       void (*print)(cJSON *json));
/* The same for the response to a GET of `path`. */
int client_show_document(struct session *session, const char *path, void (*print)(cJSON *json));

/* Prints the raw response and a newline. */
void client_print_json(const struct holdfast_result *result);
/* Fetches a list or a history page after page, up to --limit.  With JSON output it prints them as
 * one document, without holding that in memory. */
struct pager {
    struct holdfast_range *range; /* one of these two */
    struct holdfast_history *history;
    struct holdfast_result *page; /* the last good one, or NULL; the caller frees it */
    uint64_t count;
    uint64_t revision; /* of the first page: all earlier writes are included */
    bool in_document, has_items;
    int status;
};
/* False at the end, or after an error message. */
bool pager_next(struct session *session, struct pager *pager);
/* Ends the array, and leaves the document open for other members. */
void pager_print_end(const struct pager *pager);
/* Readable text: control characters and invalid UTF-8 as \n, \t, \x1b; or all of it
 * percent-encoded. */
void client_print_bytes(struct holdfast_bytes bytes, bool percent);
/* The bytes of an argument, decoded in place if they are percent-encoded.  False if they are
 * not valid, after an error message. */
bool client_key(char *text, bool percent, struct holdfast_bytes *key);
/* A whole file, malloced and NUL-terminated; NULL after an error message. */
char *client_read_all(FILE *file, const char *name, size_t max, size_t *size);

enum { TABLE_COLUMNS_MAX = 16, TABLE_CELL_MAX = 300 };
struct table {
    size_t columns, rows;
    char (*cells)[TABLE_COLUMNS_MAX][TABLE_CELL_MAX];
};
/* Adds a row of `columns` texts; "" prints as "-". */
void table_add(struct table *table, const char *const *texts);
/* The first row is the heading.  Frees the rows. */
void table_print(struct table *table);

/* A member of a JSON object as text: "" if it is absent or null, arrays comma-separated, members
 * ending in _ms as durations.  CELL's text lives to the end of the enclosing block. */
const char *client_cell(const cJSON *object, const char *name, char out[TABLE_CELL_MAX]);
#define CELL(object, name) client_cell(object, name, (char[TABLE_CELL_MAX]){ 0 })
/* One item of `progress` in a response of /status, after the name of its node. */
void client_progress_text(const cJSON *status, const cJSON *task, char out[PROGRESS_TEXT_MAX]);
/* A table of JSON objects: `columns` headings, and the names of the members below them. */
void client_print_rows(const cJSON *rows, size_t columns, const char *const *headings,
                       const char *const *names);

/* ---- confirm.c */

/* Whether the command goes ahead without a question. */
bool client_is_confirmed(const struct client_flags *flags);
/* Shows `text`, which says what the command would do, and asks unless there is --yes.  With
 * --dry-run it stops there; the JSON output is then `preview`, the response to a dry run.  Returns
 * COMMAND_CONTINUE to go ahead, else the exit status. */
int client_confirm(struct session *session, const struct holdfast_result *preview,
                   const char *text);

/* ---- kv_commands.c */

/* The range that the flags and an optional prefix argument select.  False after an error message.
 */
bool client_range(const struct client_flags *flags, int argc, char **argv,
                  struct holdfast_range *range);
/* The key or the prefix that `command` is to change.  The prefix is empty only with --all, so that
 * an unset shell variable does not select every key.  False after an error message. */
bool client_changed_keys(const struct client_flags *flags, const char *command, int argc,
                         char **argv, struct holdfast_bytes *out);

/* Reads the first key with this prefix, without its value.  Before a long wait, this shows within
 * the usual timeout whether there is a cluster. */
struct holdfast_result *client_first_key(struct session *session, struct holdfast_bytes prefix);

/* ---- member_commands.c */

/* client_show_parsed for a response with `members`.  Each has a health even without a leader. */
int client_show_members(struct session *session, struct holdfast_result *result,
                        void (*print)(cJSON *json));

/* ---- past_commands.c */

/* On a terminal: prints the command that undoes the write which made this revision. */
void client_print_undo(const struct session *session, struct holdfast_bytes key_or_prefix,
                       uint64_t revision);
/* Says that the history does not know the key; returns the exit status. */
int client_no_history(void);

/* ---- split_words.c */

enum { WORDS_MAX = 2048 };

/* Splits a line in place into words, as a shell does: "a b", 'a b', a\ b; inside double quotes
 * \n and \t too; # begins a comment where a word could.  Returns their number, or -1 with a
 * message in `why` (WHY_MAX bytes). */
int words_split(char *line, char **words, int max, char *why);

#endif
