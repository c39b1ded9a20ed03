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

/* ---- client_flags.c: the flags of all commands that talk to a cluster.
 *
 * All commands share one table of flags and one struct of values.  Each flag belongs to groups
 * (enum client_flag), and each command names the groups that it accepts. */

/* The flags of `holdfast bench`.  A flag that was not given and has no default is 0. */
struct bench_plan {
    size_t kind; /* The kind of requests to send, as an enum bench_kind. */
    uint64_t clients;
    /* The run ends at whichever of these two limits it reaches first.  0 means no limit. */
    uint64_t seconds, requests;
    /* The requests per second of all clients together.  0 means as fast as possible. */
    uint64_t rate;
    uint64_t reads; /* The percentage of reads in a mixed load. */
    uint64_t batch; /* The number of keys that each request of a batch load writes. */
    uint64_t keys, value_size, seed;
    bool keep; /* True if the written keys are not deleted at the end. */
};

/* The --wait flag of `holdfast lock`.  Without the flag, the command waits for ever, so `given`
 * tells that case apart from --wait=0. */
struct lock_wait {
    bool given;
    uint64_t ms;
};

struct client_flags {
    /* Some flags, such as --at, are parsed directly into this struct.  It lacks the timeout and the
     * consistency, so pass the complete `session->call` to the library instead. */
    struct holdfast_call call;
    /* The endpoints and credentials.  In the shell, they are given once, when it starts. */
    struct connect connect;
    /* `json` is true for --output=json.  `output_given` is true for any --output. */
    bool json, output_given;
    uint64_t timeout_ms; /* 0 means the library's default timeout. */
    /* An enum holdfast_consistency.  It is a size_t because flag_choice writes that type. */
    size_t consistency;
    uint64_t max_stale_ms;
    bool raw, percent, keys_only, count, reverse, force, learner, certificate;
    bool exact, initial, previous;
    uint64_t from_revision; /* The revision at which a watch begins.  0 means the next revision. */
    char *prefix, *start, *end, *delimiter, *match;
    uint64_t limit; /* The most keys or changes to print.  0 means all. */
    /* The revision, time or age that `revert` or `compact` goes back to, or NULL. */
    const char *to;
    bool dry_run, yes;
    bool all; /* True if --all selects every key, instead of one key or a prefix. */
    const char *file;
    const char *backup; /* The backup file that `export` reads instead of a cluster, or NULL. */
    /* True if `import` accepts a file without the last line, which has the checksum. */
    bool partial;
    const char *role; /* The roles for `token create`, separated by commas. */
    uint64_t ttl_ms;
    uint64_t lock_ttl_ms;
    struct lock_wait wait;
    const char *value; /* The text that `lock` shows to other clients as the holder. */
    /* The value of --keep.  If it is not 0, `backup` writes into a directory and keeps this many
     * backups there. */
    uint64_t backups_kept;
    struct bench_plan bench;
};

/* The groups of flags.  A command accepts the flags of the groups that its row in commands.c names.
 * The table in client_flags.c says which flags each group has. */
enum client_flag {
    /* The endpoints and credentials.  Every command accepts them, except inside the shell. */
    FLAG_CONNECTION = 1 << 0,
    FLAG_COMMON = 1 << 1, /* Every command accepts --output and --timeout. */
    FLAG_READ = 1 << 2,
    FLAG_CONDITION = 1 << 3,
    FLAG_RAW = 1 << 4,
    FLAG_PERCENT = 1 << 5,
    FLAG_PREFIX = 1 << 6,
    FLAG_RANGE = 1 << 7,
    FLAG_FILE = 1 << 8,
    FLAG_MEMBER = 1 << 9,
    FLAG_REPLACE = 1 << 10, /* This group has the flags of `holdfast backup`. */
    FLAG_BENCH = 1 << 11,
    FLAG_TOKEN = 1 << 12,
    FLAG_LOCK = 1 << 13,
    FLAG_PUT = 1 << 14,
    FLAG_WATCH = 1 << 15,
    FLAG_WRITE = 1 << 16,
    FLAG_AT = 1 << 17,
    FLAG_TO = 1 << 18,
    FLAG_DRY_RUN = 1 << 19,
    /* This group has --dry-run and --yes, for commands that ask before they act. */
    FLAG_CONFIRM = 1 << 20,
    FLAG_HISTORY = 1 << 21,
    FLAG_REVERT = 1 << 22,
    FLAG_ALL = 1 << 23,
    FLAG_START = 1 << 25,
    FLAG_EXPORT = 1 << 26,
    FLAG_IMPORT = 1 << 27,
    FLAG_TOUCH = 1 << 28,
};

/* The table of all flags.  Parsing with it fills a `struct client_flags`. */
extern const struct flag client_flags[];

/* ---- session.c: a connection to a cluster, in which one command or a whole shell runs. */

struct client_command;

struct session {
    struct holdfast *db;
    /* The commands that the shell offers.  An entry without a name ends the array. */
    const struct client_command *commands;
    struct connect connect; /* The endpoints and credentials with which `db` was opened. */
    /* The flags that were given to `holdfast shell`.  They are the defaults of each command in that
     * shell. */
    struct client_flags base;
    struct client_flags flags; /* The flags of the command that is running. */
    struct holdfast_call call; /* The options for library calls, built from `flags`. */
    bool in_shell, interactive;
    /* In the shell, reads the next line of input.  Returns a string that the caller frees, or NULL
     * at the end of the input. */
    char *(*next_line)(struct session *session, const char *prompt);
    /* The "host:port" in the shell's prompt: the leader if it is known, and otherwise the node that
     * answered last. */
    char at[HOLDFAST_URL_MAX];
    bool at_leader;
};

/* Runs a command and returns its exit status.  `argv` has neither the flags nor the command's name,
 * so argv[0] is the first argument. */
typedef int client_command_fn(struct session *session, int argc, char **argv);

struct client_command {
    const char *name, *arguments, *summary;
    /* The groups of flags that the command accepts, as a set of enum client_flag. */
    unsigned flags;
    int arguments_min, arguments_max;
    client_command_fn *run;
};

/* Returns the entry of `commands` with this name, or NULL if there is none. */
const struct client_command *client_command_find(const struct client_command *commands,
                                                 const char *name);
/* Suggests our equivalent of a command from another store, such as "delete" for "rm".  `next` is
 * the word after `word`, or NULL, for commands of two words such as "snapshot save".  Returns NULL
 * if there is no suggestion. */
const char *client_command_meant(const char *word, const char *next);
/* Parses the command's flags, runs it, and returns its exit status.  argv[0] is the command's name.
 * Outside the shell, this function also opens and closes `session->db`. */
int client_command_run(struct session *session, const struct client_command *command, int argc,
                       char **argv);

/* ---- commands.c: the table of the commands that talk to a cluster, and the functions that run
 * them. */

extern const struct client_command client_commands[]; /* An entry without a name ends this table. */

client_command_fn client_get, client_put, client_touch, client_delete, client_list, client_usage;
client_command_fn client_history, client_compact, client_revert;
client_command_fn client_batch, client_txn, client_watch, client_lease, client_lock;
client_command_fn client_status, client_info, client_stats, client_health;
client_command_fn client_member, client_upgrade, client_leader, client_reload, client_defrag;
client_command_fn client_role, client_token, client_whoami;
client_command_fn client_backup, client_export, client_import;
client_command_fn client_bench, client_shell;

/* ---- output.c: prints the results and errors of library calls. */

/* Sends a POST, PUT or DELETE with `object` as its JSON body, and frees `object`.  With NULL, the
 * request has no body.  The caller frees the result. */
struct holdfast_result *client_request(struct session *session, const char *method,
                                       const char *path, cJSON *object);
enum { PATH_TEXT_MAX = 1024 };
/* Builds a URL path in `out` from `folder`, the percent-encoded `name`, and `rest`, as in
 * "/cluster/members/", "node1" and "/promote". */
void client_path(char out[PATH_TEXT_MAX], const char *folder, const char *name, const char *rest);

/* Returns true if the call failed because of credentials, permissions or TLS.  Asking other nodes
 * would not help then. */
bool client_is_refused(const struct holdfast_result *result);
/* Returns the exit status with which a command ends after this result. */
enum command_status client_status_of(const struct holdfast_result *result);

/* Reports a failed call, frees the result, and returns the exit status.  The message and a hint go
 * to standard error.  With --output=json, the error also goes to standard output as JSON. */
int client_fail(struct session *session, struct holdfast_result *result);
/* Like client_fail, but prints `hint` instead of the usual advice for the error. */
int client_fail_with(struct session *session, struct holdfast_result *result, const char *hint);
/* Updates the node that the shell's prompt shows, from the leader or node in `result`. */
void client_note(struct session *session, const struct holdfast_result *result);
typedef void client_print_fn(const struct client_flags *flags,
                             const struct holdfast_result *result);
/* Prints a result, frees it, and returns the exit status.  A failure goes to client_fail.  A
 * success is printed as the raw response with --output=json, and otherwise by `print`, which may be
 * NULL. */
int client_show(struct session *session, struct holdfast_result *result, client_print_fn *print);
/* Like client_show, but `print` gets the parsed JSON of the response. */
int client_show_parsed(struct session *session, struct holdfast_result *result,
                       void (*print)(cJSON *json));
/* Sends a GET for `path`, and prints the response as client_show_parsed does.  Returns the exit
 * status. */
int client_show_document(struct session *session, const char *path, void (*print)(cJSON *json));

/* Prints the body of the response unchanged, and ends it with a newline if it has none. */
void client_print_json(const struct holdfast_result *result);
/* Fetches a list of keys or a history page after page, up to --limit.  With --output=json, it also
 * prints the pages as one JSON document while they arrive, so only one page is in memory. */
struct pager {
    /* The caller sets either `range` to list keys, or `history` to list changes. */
    struct holdfast_range *range;
    struct holdfast_history *history;
    /* The last page that was fetched successfully, or NULL.  The caller frees it at the end. */
    struct holdfast_result *page;
    uint64_t count;
    /* The revision of the first page.  The output includes all writes up to that revision. +
     * bool in_document, has_items;| Whether the JSON document has been opened on standard output,
     * and whether its array has an item yet. */
    uint64_t revision;
    bool in_document, has_items;
    int status;
};
/* Fetches the next page into `pager->page`.  Returns false when there are no more pages.  After an
 * error, it prints the error, stores the exit status in `pager->status`, and returns false too. */
bool pager_next(struct session *session, struct pager *pager);
/* Closes the array of the JSON document, and prints members such as "count" and "revision".  The
 * caller may add members, and prints the closing brace. */
void pager_print_end(const struct pager *pager);
/* Prints bytes so that they are safe on a terminal.  Control characters and invalid UTF-8 become
 * escapes such as \n, \t and \x1b.  If `percent` is true, the bytes are percent-encoded instead. */
void client_print_bytes(struct holdfast_bytes bytes, bool percent);
/* Turns the argument `text` into a key.  If `percent` is true, it decodes `text` in place.  Prints
 * an error and returns false if the percent-encoding is invalid. */
bool client_key(char *text, bool percent, struct holdfast_bytes *key);
/* Reads the rest of `file`, and returns it with a final NUL.  The caller frees it.  If reading
 * fails or the file has more than `max` bytes, prints an error that mentions `name`, and returns
 * NULL. */
char *client_read_all(FILE *file, const char *name, size_t max, size_t *size);

enum { TABLE_COLUMNS_MAX = 16, TABLE_CELL_MAX = 300 };
struct table {
    size_t columns, rows;
    char (*cells)[TABLE_COLUMNS_MAX][TABLE_CELL_MAX];
};
/* Appends a row.  `texts` has one string for each column, and an empty string is shown as "-". */
void table_add(struct table *table, const char *const *texts);
/* Prints the table in aligned columns, and frees its rows.  The first row is the heading. */
void table_print(struct table *table);

/* Formats the member `name` of a JSON object for a table cell, and returns `out`.  An absent or
 * null member gives "".  The strings of an array are joined with commas, and a number whose name
 * ends in _ms becomes a duration such as "15s".
 *
 * The macro CELL supplies a buffer that lives until the end of the enclosing block. */
const char *client_cell(const cJSON *object, const char *name, char out[TABLE_CELL_MAX]);
#define CELL(object, name) client_cell(object, name, (char[TABLE_CELL_MAX]){ 0 })
/* Describes a long-running task of a node as "NODE: TEXT".  `status` is the node's response to GET
 * /status, and `task` is one item of its "progress" array. */
void client_progress_text(const cJSON *status, const cJSON *task, char out[PROGRESS_TEXT_MAX]);
/* Prints the JSON array `rows` as a table, with one line for each object.  Column i has the heading
 * `headings[i]`, and shows the member `names[i]`. */
void client_print_rows(const cJSON *rows, size_t columns, const char *const *headings,
                       const char *const *names);

/* ---- confirm.c: shows what a destructive command would do, and asks whether to go ahead. */

/* Returns true if the command will act without asking: --yes was given, and --dry-run was not. */
bool client_is_confirmed(const struct client_flags *flags);
/* Prints `text`, which says what the command would do, and asks for confirmation unless --yes was
 * given.  Returns COMMAND_CONTINUE if the command should go ahead, and otherwise its exit status.
 *
 * With --dry-run the command never goes ahead.  `preview` is the node's response to a dry run,
 * which --dry-run prints instead of `text` if the output is JSON. */
int client_confirm(struct session *session, const struct holdfast_result *preview,
                   const char *text);

/* ---- kv_commands.c: how commands select keys by their arguments and flags. */

/* Fills `range` from flags such as --start and --match, and from the optional prefix in argv[0].
 * Prints an error and returns false if they are invalid. */
bool client_range(const struct client_flags *flags, int argc, char **argv,
                  struct holdfast_range *range);
/* Stores in *out the key or the prefix that `delete` or `revert` is to change.  `command` is the
 * command's name, for messages.  The prefix may be empty only with --all, so that an unset shell
 * variable does not select every key.  Prints an error and returns false for invalid arguments. */
bool client_changed_keys(const struct client_flags *flags, const char *command, int argc,
                         char **argv, struct holdfast_bytes *out);

/* Reads the first key with this prefix, without its value.  The caller frees the result.  A command
 * calls this before a request with a long timeout, to find out quickly whether the cluster answers
 * at all. */
struct holdfast_result *client_first_key(struct session *session, struct holdfast_bytes prefix);

/* ---- member_commands.c: prints responses that list the cluster's members. */

/* Prints a response that has a "members" array, as client_show_parsed does.  Normally the leader
 * supplies each member's "health".  If no leader answered, this function warns, and fills in "down"
 * or "unknown" from the links of the node that did answer. */
int client_show_members(struct session *session, struct holdfast_result *result,
                        void (*print)(cJSON *json));

/* ---- past_commands.c: messages about the history of keys, which several commands print. */

/* Prints the `holdfast revert` command that undoes the write which created `revision`.  Prints
 * nothing unless the output is text on a terminal. */
void client_print_undo(const struct session *session, struct holdfast_bytes key_or_prefix,
                       uint64_t revision);
/* Prints the error that the history has no such key, and returns the exit status. */
int client_no_history(void);

/* ---- split_words.c: splits a line of the interactive shell or of a batch into words. */

enum { WORDS_MAX = 2048 };

/* Splits `line` in place into at most `max` words, with the quoting of a Unix shell: "a b", 'a b'
 * and a\ b are one word each.  Inside double quotes, \n and \t are a newline and a tab.  A # at the
 * start of a word begins a comment.
 *
 * Returns the number of words, or -1 with a message in `why`, which has WHY_MAX bytes. */
int words_split(char *line, char **words, int max, char *why);

#endif
