/* output.h - prints the results and errors of library calls. */
#ifndef CLI_SESSION_OUTPUT_H
#define CLI_SESSION_OUTPUT_H

#include <base/config/command_line.h>
#include <cli/session/client_flags.h>
#include <cli/session/session.h>
#include <holdfast/client.h>

#include <cjson/cJSON.h>
#include <stdio.h>

/* Sends a POST, PUT or DELETE with `object` as its JSON body, and frees `object`.  With NULL, the
 * request has no body.  The caller frees the result. */
struct holdfast_result *client_request(struct session *session, const char *method,
                                       const char *path, cJSON *object);
enum { PATH_TEXT_MAX = 1024 };
/* Joins `folder`, `name` and `rest` into a URL path in `out`, and percent-encodes `name` on the
 * way.  Example arguments are "/cluster/members/", "node1" and "/promote". */
void client_path(char out[PATH_TEXT_MAX], const char *folder, const char *name, const char *rest);
/* The same for a key, which may be long and binary.  The caller frees the result. */
char *client_key_path(const char *before, struct holdfast_bytes key, const char *rest);

/* Returns the exit status with which a command ends after this result. */
enum command_status client_status_of(const struct holdfast_result *result);

/* Reports a failed call, frees the result, and returns the exit status.  The message and a hint go
 * to standard error.  With --output=json, the error also goes to standard output as JSON. */
int client_fail(struct session *session, struct holdfast_result *result);
/* Like client_fail, but prints `hint` instead of the usual advice for the error. */
int client_fail_with(struct session *session, struct holdfast_result *result, const char *hint);
/* Sets the address that the shell's prompt shows.  This is the leader's address if `result` names a
 * leader, and otherwise the address of the node that answered. */
void client_update_prompt(struct session *session, const struct holdfast_result *result);
typedef void client_print_fn(const struct client_flags *flags,
                             const struct holdfast_result *result);
/* Prints a result, frees it, and returns the exit status.  A failure goes to client_fail.  On
 * success, prints the raw response if --output=json was given.  Without that flag, calls `print`,
 * or prints nothing if `print` is NULL. */
int client_show(struct session *session, struct holdfast_result *result, client_print_fn *print);
typedef void client_print_parsed_fn(const struct client_flags *flags, cJSON *json);
/* Like client_show, but `print` gets the parsed JSON of the response. */
int client_show_parsed(struct session *session, struct holdfast_result *result,
                       client_print_parsed_fn *print);
/* Sends a GET for `path`, and prints the response as client_show_parsed does.  Returns the exit
 * status. */
int client_get_and_show(struct session *session, const char *path, client_print_parsed_fn *print);

/* Prints the body of the response unchanged, and ends it with a newline if it has none. */
void client_print_json(const struct holdfast_result *result);

/* Fetches a list of keys or of past changes, one page at a time.  The cursor keeps all pages at the
 * revision of the first. */
struct pager {
    /* The caller sets either `range` to list keys, or `history` to list changes. */
    struct holdfast_range *range;
    struct holdfast_history *history;
    const struct holdfast_call *call; /* NULL stands for the session's. */
    /* The last page that was fetched successfully, and the result that failed, or NULL. */
    struct holdfast_result *page, *failure;
    uint64_t count;
    /* The store's revision when the first page was read.  The pages include all writes up to that
     * revision. */
    uint64_t revision;
    /* With --output=json: whether the start of the document, such as {"kvs":[, has been printed,
     * and whether any item has been printed after it. */
    bool json_started, has_items;
    int status;
};
/* Fetches the next page into `pager->page`.  Returns false after the last page, and on failure. */
bool pager_next(const struct session *session, struct pager *pager);
/* Reports the failure now.  Gives `compacted_hint` if a compaction has interrupted a list. */
void pager_report(struct session *session, struct pager *pager, const char *compacted_hint);
/* Frees the page, reports a failure unless that has been done, and returns the exit status. */
int pager_finish(struct session *session, struct pager *pager);
/* Like pager_next, for a command that prints the pages.  Stops at --limit, and reports a failure at
 * once.  With --output=json, prints each page as it arrives, as part of one JSON document. */
bool pager_show_next(struct session *session, struct pager *pager);
/* Closes the array of items in the JSON output, and prints the fields that follow it, such as
 * "count" and "revision".  The caller may add more fields, and must print the closing brace. */
void pager_print_end(const struct pager *pager);
/* Prints a value so that it is safe on a terminal, and the shell and batch files read it back: as
 * it is if word_is_plain allows that, and otherwise by text_quote. */
void client_print_value(struct holdfast_bytes value);
/* The same for a key, or percent-encoded.  On a terminal, a key with spaces is quoted too. */
void client_print_key(struct holdfast_bytes key, bool percent);
/* For a key or prefix that was not found: if it looks like the quoted form in which another one is
 * printed, says on standard error how to name that one. */
void client_explain_quoted(struct holdfast_bytes key);
/* Turns `text`, an argument or the value of a flag, into a key.  With --percent, it decodes `text`
 * in place.  Prints an error and returns false if it is invalid. */
bool client_key(const struct client_flags *flags, char *text, struct holdfast_bytes *key);
/* Reads the value that "-" stands for into *value.  Returns its memory, which the caller frees, or
 * prints an error and returns NULL. */
char *client_read_value(const struct session *session, struct holdfast_bytes *value);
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
void table_write(FILE *out, struct table *table);

/* Formats the member `name` of a JSON object for a table cell, and returns `out`.  An absent or
 * null member gives "".  The strings of an array are joined with commas, and a number whose name
 * ends in _ms becomes a duration such as "15s".
 *
 * The macro CELL supplies a buffer that lives until the end of the enclosing block. */
const char *client_cell(const cJSON *object, const char *name, char out[TABLE_CELL_MAX]);
#define CELL(object, name) client_cell(object, name, (char[TABLE_CELL_MAX]){ 0 })
/* Prints the JSON array `rows` as a table, with one line for each object.  Column i has the heading
 * `headings[i]`, and shows the member `names[i]`. */
void client_print_rows(const cJSON *rows, size_t columns, const char *const *headings,
                       const char *const *names);

#endif
