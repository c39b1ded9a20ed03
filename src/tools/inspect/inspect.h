/* inspect.h - `holdfast inspect`: decodes a data directory for operators and scripts. */
#ifndef TOOLS_INSPECT_INSPECT_H
#define TOOLS_INSPECT_INSPECT_H

#include <holdfast/blob.h>
#include <holdfast/command.h>
#include <holdfast/command_program.h>
#include <holdfast/err.h>
#include <holdfast/json.h>
#include <holdfast/options.h>
#include <holdfast/readonly.h>

#include <stdio.h>

enum { KEY_SHOWN_MAX = 128 };

/* What `inspect state` can show. */
enum inspect_table {
    INSPECT_KV,
    INSPECT_HISTORY,
    INSPECT_LEASES,
    INSPECT_MEMBERS,
    INSPECT_AUTH,
    INSPECT_IDEMPOTENCY,
    INSPECT_META,
};
extern const char *const inspect_table_names[]; /* ends with NULL */

struct inspect {
    char path[OPTION_PATH_MAX]; /* of the node's directory */
    bool json, export;
    uint64_t from, to, limit; /* UINT64_MAX: no bound */
    struct slice prefix;
    size_t table;            /* enum inspect_table */
    uint64_t shown, damaged; /* items */
    struct kv_op *ops;       /* for decoding the log */
    FILE *out;               /* buffers output while a view is open */
    char *text;
    size_t text_size;
};

/* Each returns an exit status, and reports its errors. */
int inspect_log(struct inspect *inspect);
int inspect_state(struct inspect *inspect);
int inspect_meta(struct inspect *inspect);

/* On failure, prints an error and sets *status to the exit status. */
struct readonly *inspect_open(struct inspect *inspect, enum readonly_env which, int *status);
/* Prints what was written to inspect->out; `arg` is that struct inspect. */
void inspect_print(void *arg);
/* The same, and closes.  Returns `status`, or says what failed. */
int inspect_close(struct inspect *inspect, struct readonly *readonly, const char *what,
                  enum err err, int status);

/* inspect_auth.c: the role, token, edit or lease of a command, without the digests of secrets;
 * nothing for other commands.  With `json` nothing is written to `out`. */
void inspect_write_auth(FILE *out, struct json *json, const struct command *command);

void inspect_write_member_json(struct json *json, const struct member_info *member);

/* inspect_keys.c: keys, their history and leases, read through the state machine. */
MUST_CHECK enum err inspect_walk_keys(struct inspect *inspect, struct readonly *readonly);

/* One line for one entry, with its newline; `ops` has PROGRAM_OPS_MAX elements. */
void inspect_write_entry(FILE *out, bool json, const struct readonly_entry *entry,
                         struct kv_op *ops);
/* The same for a row of members, auth, idempotency or meta. */
void inspect_write_item(FILE *out, bool json, const struct readonly_item *item);

#endif
