/* inspect_state.c - `holdfast inspect state` prints one line for each item in a table of the
 * state's file.  This file decodes the tables members, auth, idempotency and meta row by row.
 * Keys, history and leases need the state machine, and are printed by inspect_keys.c. */
#include <tools/inspect/inspect_state.h>

#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <server/directory/directory_advice.h>
#include <storage/state_store.h>
#include <tools/inspect/inspect_auth.h>
#include <tools/inspect/inspect_keys.h>
#include <tools/inspect/inspect_output.h>
#include <tools/readonly_walk.h>
#include <wire/command/command_idempotency.h>
#include <wire/command/command_result.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* ---- The idempotency table has a row with the stored result for each idempotency key.  One more
 * row, with a key of one byte, holds the clock by which those results expire. */

static bool is_idempotency_row(const struct readonly_item *item)
{
    if (item->key.size == 0 || *(const char *)item->key.data != IDEMPOTENCY_ROW)
        return false;
    if (item->key.size == 1)
        return idempotency_clock_decode(item->content, &(struct idempotency_clock){ 0 });
    return idempotency_row_decode(item->key, item->content, &(struct idempotency_row){ 0 });
}

static void write_idempotency_row(struct inspect_line *line, const struct readonly_item *item)
{
    static struct kv_result results[PROGRAM_OPS_MAX];
    struct command_result result;
    struct idempotency_row row;
    if (!idempotency_row_decode(item->key, item->content, &row)) {
        struct idempotency_clock clock;
        idempotency_clock_decode(item->content, &clock);
        line_u64(line, "idempotency_clock_ms", clock.elapsed_ms);
        return;
    }
    if (result_decode(row.result, results, &result) != OK)
        result = (struct command_result){ .err = ERR_CORRUPT };
    line_name(line, "idempotency_key", row.key);
    line_text(line, "answer", err_name(result.err));
    line_u64(line, "revision", result.revision);
    line_u64(line, "until_ms", row.since_ms + row.window_ms);
    if (row.owner != 0)
        line_id(line, "token", row.owner);
    if (row.team != 0)
        line_id(line, "team", row.team);
}

/* ---- Decoding and formatting one row */

/* Returns true for the row of the auth table that holds the cluster's clock, against which the
 * expiry of tokens is checked. */
static bool is_clock(const struct readonly_item *item)
{
    return item->table == TABLE_AUTH && slice_equal(item->key, slice_text("c"));
}

void inspect_write_member(struct inspect_line *line, const struct member_info *member)
{
    line_id(line, "id", member->id);
    line_name(line, "name", member->name);
    line_name(line, "raft_addr", member->raft_addr);
    line_name(line, "http_addr", member->http_addr);
}

/* Checks that a row can be decoded, and returns false if it is damaged.  Members, roles and tokens
 * are stored as the commands that created them.  For such a row, the decoded command is stored in
 * *command. */
static bool decode(const struct readonly_item *item, struct command *command)
{
    if (item->err != OK)
        return false;
    if (item->table == TABLE_META)
        return true;
    if (item->table == TABLE_IDEMPOTENCY)
        return is_idempotency_row(item);
    if (is_clock(item))
        return item->content.size == 8;
    if (command_decode(item->content, NULL, command) != OK)
        return false;
    if (item->table == TABLE_MEMBERS)
        return command->type == COMMAND_ANNOUNCE;
    return command->type == COMMAND_SET_ROLE || command->type == COMMAND_SET_TOKEN ||
           command->type == COMMAND_EDIT_AUTH;
}

static const enum state_table stored_in[] = { [INSPECT_MEMBERS] = TABLE_MEMBERS,
                                              [INSPECT_AUTH] = TABLE_AUTH,
                                              [INSPECT_IDEMPOTENCY] = TABLE_IDEMPOTENCY,
                                              [INSPECT_META] = TABLE_META };

static const char *name_of(enum state_table table)
{
    enum inspect_table shown = INSPECT_MEMBERS;
    while (shown < INSPECT_META && stored_in[shown] != table)
        shown++;
    return inspect_table_names[shown];
}

void inspect_write_item(FILE *out, bool json, const struct readonly_item *item)
{
    struct inspect_line line;
    struct command command;
    line_begin(&line, out, json, KEY_SHOWN_MAX);
    if (json)
        line_text(&line, "table", name_of(item->table));
    if (!decode(item, &command)) {
        line_bytes(&line, "key", item->key);
        line_u64(&line, "size", item->content.size);
        line_bool(&line, "damaged", true);
    } else if (item->table == TABLE_META) {
        line_bytes(&line, "key", item->key);
        line_name(&line, "text", item->content);
    } else if (item->table == TABLE_IDEMPOTENCY) {
        write_idempotency_row(&line, item);
    } else if (is_clock(item)) {
        line_text(&line, "clock", TIME_TEXT(big_endian_get(item->content.data, 8)));
    } else if (item->table == TABLE_AUTH) {
        inspect_write_auth(&line, &command);
    } else {
        inspect_write_member(&line, &command.member);
    }
    line_end(&line);
}

static bool on_item(void *arg, const struct readonly_item *item)
{
    struct inspect *inspect = arg;
    struct command command;
    if (!decode(item, &command))
        inspect->damaged++;
    inspect_write_item(inspect->out, inspect->json, item);
    inspect->shown++;
    return inspect->shown < inspect->limit;
}

/* The log is not opened to count the missing writes, because it may be damaged too. */
static void warn_of_later_writes(const struct inspect *inspect, struct readonly *state)
{
    uint64_t applied = 0;
    if (readonly_begin(state) == OK)
        readonly_number(state, "applied_index", &applied);
    readonly_end(state);
    char *command = server_tool_command("inspect log", inspect->path);
    fprintf(stderr,
            "holdfast: this export may lack the writes after entry %" PRIu64
            ", which only the log has; to see them: %s --output=json --first=%" PRIu64 "\n",
            applied, command, applied + 1);
    free(command);
}

int inspect_state(struct inspect *inspect)
{
    int status = COMMAND_OK;
    struct readonly *readonly = inspect_open(inspect, READONLY_STATE, &status);
    if (readonly == NULL)
        return status;
    if (inspect->export)
        warn_of_later_writes(inspect, readonly);
    struct walk walk = { .readonly = readonly, .arg = inspect, .after_txn = inspect_print };
    enum err err = inspect->table < INSPECT_MEMBERS
                       ? inspect_walk_keys(inspect, readonly)
                       : walk_state(&walk, stored_in[inspect->table], inspect->prefix, on_item);
    return inspect_close(inspect, readonly, err, status);
}
