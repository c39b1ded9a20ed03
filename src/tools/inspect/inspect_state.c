/* inspect_state.c - `holdfast inspect state` prints one line for each item in a table of the
 * state's file.  This file decodes the tables members, auth, idempotency and meta row by row.
 * Keys, history and leases need the state machine, and are printed by inspect_keys.c. */
#include <tools/inspect/inspect_state.h>

#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <storage/meta_table.h>
#include <storage/state_store.h>
#include <tools/inspect/inspect_auth.h>
#include <tools/inspect/inspect_keys.h>
#include <tools/inspect/inspect_output.h>
#include <tools/readonly_walk.h>
#include <wire/command/command_idempotency.h>
#include <wire/command/command_result.h>

#include <inttypes.h>
#include <stdio.h>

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

static void write_idempotency_clock(FILE *out, struct json *json, struct slice value)
{
    struct idempotency_clock clock;
    idempotency_clock_decode(value, &clock);
    if (json != NULL)
        json_u64(json, "idempotency_clock_ms", clock.elapsed_ms);
    else
        fprintf(out, "idempotency clock at %" PRIu64 " ms", clock.elapsed_ms);
}

static void write_idempotency_row(FILE *out, struct json *json, const struct readonly_item *item)
{
    static struct kv_result results[PROGRAM_OPS_MAX];
    struct command_result result;
    struct idempotency_row row;
    if (!idempotency_row_decode(item->key, item->content, &row)) {
        write_idempotency_clock(out, json, item->content);
        return;
    }
    if (result_decode(row.result, results, &result) != OK)
        result = (struct command_result){ .err = ERR_CORRUPT };
    if (json == NULL) {
        fprintf(out, "idempotency key %.*s: %s at revision %" PRIu64 ", until %" PRIu64 " ms",
                (int)row.key.size, (const char *)row.key.data, err_name(result.err),
                result.revision, row.since_ms + row.window_ms);
        if (row.owner != 0)
            fprintf(out, ", token %016" PRIx64, row.owner);
        return;
    }
    json_string(json, "idempotency_key", row.key);
    json_text(json, "answer", err_name(result.err));
    json_u64(json, "revision", result.revision);
    json_u64(json, "until_ms", row.since_ms + row.window_ms);
    if (row.owner != 0)
        json_id(json, "token", row.owner);
}

/* ---- Decoding and formatting one row */

/* Returns true for the row of the auth table that holds the cluster's clock, against which the
 * expiry of tokens is checked. */
static bool is_clock(const struct readonly_item *item)
{
    return item->table == TABLE_AUTH && slice_equal(item->key, slice_text("c"));
}

static void write_member(FILE *out, const struct member_info *member)
{
    fprintf(out, "%016" PRIx64 "  ", member->id);
    text_quote(out, member->name, KEY_SHOWN_MAX);
    fprintf(out, "  raft %.*s  http %.*s", (int)member->raft_addr.size,
            (const char *)member->raft_addr.data, (int)member->http_addr.size,
            (const char *)member->http_addr.data);
}

void inspect_write_member_json(struct json *json, const struct member_info *member)
{
    json_id(json, "id", member->id);
    json_bytes(json, "name", member->name);
    json_bytes(json, "raft_addr", member->raft_addr);
    json_bytes(json, "http_addr", member->http_addr);
}

/* Prints the cluster's clock, against which the expiry of tokens is checked.  `content` holds the
 * time in milliseconds, as eight big-endian bytes. */
static void write_clock(FILE *out, struct json *json, struct slice content)
{
    const char *time = TIME_TEXT(big_endian_get(content.data, 8));
    if (json != NULL)
        json_text(json, "clock", time);
    else
        fprintf(out, "clock %s", time);
}

static void write_damaged(FILE *out, struct json *json, const struct readonly_item *item)
{
    if (json != NULL) {
        json_bytes(json, "key", item->key);
        json_u64(json, "size", item->content.size);
        json_bool(json, "damaged", true);
        return;
    }
    text_quote(out, item->key, KEY_SHOWN_MAX);
    fprintf(out, "  damaged: the checksum does not match the %s stored for it",
            COUNTED(item->content.size, "byte"));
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

void inspect_write_item(FILE *out, bool as_json, const struct readonly_item *item)
{
    struct json object, *json = as_json ? &object : NULL;
    struct command command;
    if (as_json) {
        json_init_object(json);
        json_text(json, "table", name_of(item->table));
    }
    if (!decode(item, &command)) {
        write_damaged(out, json, item);
    } else if (item->table == TABLE_META && as_json) {
        json_bytes(json, "key", item->key);
        json_bytes(json, "text", item->content);
    } else if (item->table == TABLE_META) {
        fprintf(out, "%.*s  ", (int)item->key.size, (const char *)item->key.data);
        text_quote(out, item->content, META_TEXT_MAX);
    } else if (item->table == TABLE_IDEMPOTENCY) {
        write_idempotency_row(out, json, item);
    } else if (is_clock(item)) {
        write_clock(out, json, item->content);
    } else if (item->table == TABLE_AUTH) {
        inspect_write_auth(out, json, &command);
    } else if (as_json) {
        inspect_write_member_json(json, &command.member);
    } else {
        write_member(out, &command.member);
    }
    if (as_json)
        json_print_object(json, out);
    else
        fputc('\n', out);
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

int inspect_state(struct inspect *inspect)
{
    int status = COMMAND_OK;
    struct readonly *readonly = inspect_open(inspect, READONLY_STATE, &status);
    if (readonly == NULL)
        return status;
    struct walk walk = { .readonly = readonly, .arg = inspect, .after_txn = inspect_print };
    enum err err = inspect->table < INSPECT_MEMBERS
                       ? inspect_walk_keys(inspect, readonly)
                       : walk_state(&walk, stored_in[inspect->table], inspect->prefix, on_item);
    return inspect_close(inspect, readonly, "state", err, status);
}
