/* inspect_state.c - `holdfast inspect state`: a line for each item that is on the disk.  This file
 * has the tables whose rows wire.h can decode; the others are in inspect_keys.c. */
#include "inspect.h"

#include <holdfast/text.h>

#include <inttypes.h>

enum { KEY_SHOWN_MAX = 128 };

/* ---- one item */

static bool is_clock(const struct readonly_item *item)
{
    return item->table == TABLE_AUTH && item->key.size == 1;
}

static void write_member(FILE *out, const struct member_info *member)
{
    fprintf(out, "%016" PRIx64 "  ", member->id);
    text_quote(out, member->name, KEY_SHOWN_MAX);
    fprintf(out, "  raft %.*s  http %.*s", (int)member->raft_addr.size,
            (const char *)member->raft_addr.data, (int)member->http_addr.size,
            (const char *)member->http_addr.data);
}

static void write_member_json(struct json *json, const struct member_info *member)
{
    json_id(json, "id", member->id);
    json_bytes(json, "name", member->name);
    json_bytes(json, "raft_addr", member->raft_addr);
    json_bytes(json, "http_addr", member->http_addr);
}

/* Eight bytes, big-endian. */
static void write_clock(FILE *out, struct json *json, struct slice content)
{
    char time[TEXT_TIME_MAX];
    text_time(big_endian_get(content.data, 8), time);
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

static bool decode(const struct readonly_item *item, struct command *command)
{
    if (item->err != OK)
        return false;
    if (item->table == TABLE_META)
        return true;
    if (item->table == TABLE_IDEMPOTENCY)
        return inspect_is_idempotency_row(item);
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
        inspect_write_idempotency_row(out, json, item);
    } else if (is_clock(item)) {
        write_clock(out, json, item->content);
    } else if (item->table == TABLE_AUTH) {
        inspect_write_auth(out, json, &command);
    } else if (as_json) {
        write_member_json(json, &command.member);
    } else {
        write_member(out, &command.member);
    }
    if (as_json)
        json_print_object(json, out);
    else
        fputc('\n', out);
}

/* ---- the walk */

struct state_walk {
    struct inspect *inspect;
    uint64_t shown;
};

static bool on_item(void *arg, const struct readonly_item *item)
{
    struct state_walk *walk = arg;
    struct command command;
    walk->inspect->damaged += !decode(item, &command);
    inspect_write_item(walk->inspect->out, walk->inspect->json, item);
    return ++walk->shown < walk->inspect->limit;
}

static void print_view(void *arg)
{
    const struct state_walk *walk = arg;
    inspect_print(walk->inspect);
}

int inspect_state(struct inspect *inspect)
{
    int status = COMMAND_OK;
    struct state_walk state = { .inspect = inspect };
    struct readonly *readonly = inspect_open(inspect, READONLY_STATE, &status);
    if (readonly == NULL)
        return status;
    struct walk walk = { readonly, INSPECT_VIEW_US, &state, NULL, print_view };
    enum err err = inspect->table < INSPECT_MEMBERS
                       ? inspect_walk_keys(inspect, readonly)
                       : walk_state(&walk, stored_in[inspect->table], inspect->prefix, on_item);
    return inspect_close(inspect, readonly, "state", err, status);
}
