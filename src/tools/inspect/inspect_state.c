/* inspect_state.c - `holdfast inspect state`: a line for each key that is on the disk. */
#include "inspect.h"

#include <holdfast/kv.h>
#include <holdfast/statemachine.h>

#include <inttypes.h>

enum { PREVIEW_MAX = 64, KEY_SHOWN_MAX = 128 };

/* ---- one item */

static bool is_clock(const struct readonly_item *item)
{
    return item->table == TABLE_AUTH && item->key.size == 1;
}

/* The row that attaches a key to its lease: l, the lease's id in 8 bytes, the key. */
enum { LEASE_KEY_SIZE = 9 };
static bool is_bound_key(const struct readonly_item *item)
{
    return item->table == TABLE_AUTH && item->key.size > LEASE_KEY_SIZE &&
           *(const char *)item->key.data == 'l' && item->content.size == 0;
}

static void write_bound_key(FILE *out, struct json *json, struct slice row_key)
{
    const unsigned char *bytes = row_key.data;
    struct slice key = slice_of(bytes + LEASE_KEY_SIZE, row_key.size - LEASE_KEY_SIZE);
    uint64_t id = big_endian_get(bytes + 1, 8);
    if (json != NULL) {
        json_id(json, "lease", id);
        json_bytes(json, "key", key);
        return;
    }
    fprintf(out, "lease %016" PRIx64 " has key ", id);
    text_quote(out, key, KEY_SHOWN_MAX);
}

static void write_kv(FILE *out, const struct kv_item *kv)
{
    char size[TEXT_SIZE_MAX];
    text_quote(out, kv->key, KEY_SHOWN_MAX);
    text_size(kv->value.size, size);
    fprintf(out, "  revision %" PRIu64 "  created %" PRIu64 "  version %" PRIu64 "  %s  ",
            kv->revision, kv->create_revision, kv->version, size);
    text_quote(out, kv->value, PREVIEW_MAX);
    if (kv->lease != 0)
        fprintf(out, "  lease %016" PRIx64, kv->lease);
}

static void write_kv_json(struct json *json, const struct kv_item *kv)
{
    json_bytes(json, "key", kv->key);
    json_u64(json, "revision", kv->revision);
    json_u64(json, "create_revision", kv->create_revision);
    json_u64(json, "version", kv->version);
    json_u64(json, "size", kv->value.size);
    json_bytes(json, "value", kv->value);
    if (kv->lease != 0)
        json_id(json, "lease", kv->lease);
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

static void write_auth(FILE *out, struct json *json, const struct readonly_item *item,
                       const struct command *command)
{
    if (is_clock(item))
        write_clock(out, json, item->content);
    else if (is_bound_key(item))
        write_bound_key(out, json, item->key);
    else if (command->type != COMMAND_END_LEASE) /* which is never a row */
        inspect_write_auth(out, json, command);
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
    fprintf(out, "  damaged: the %zu bytes stored for it do not match their checksum",
            item->content.size);
}

static bool decode(const struct readonly_item *item, struct kv_item *kv, struct command *command)
{
    struct kv_op ops[1]; /* none of these has any */
    if (item->err != OK)
        return false;
    if (item->table == TABLE_KV)
        return statemachine_decode_item(item->key, item->content, kv) == OK;
    if (item->table == TABLE_META)
        return true;
    if (item->table == TABLE_HISTORY)
        return changes_read_head(item->content, &(struct changes_head){ 0 });
    const unsigned char *type = item->content.data;
    if (inspect_is_idempotency_row(item))
        return true;
    if (is_clock(item))
        return item->content.size == 8;
    if (is_bound_key(item))
        return true;
    return item->content.size > 0 && type[0] != COMMAND_BATCH && type[0] != COMMAND_AS &&
           type[0] != COMMAND_TXN && type[0] != COMMAND_IDEMPOTENT && type[0] != COMMAND_PROGRAM &&
           type[0] != COMMAND_COMPACT && command_decode(item->content, ops, command) == OK &&
           (item->table == TABLE_AUTH) == (command->type != COMMAND_ANNOUNCE);
}

void inspect_write_item(FILE *out, bool as_json, const struct readonly_item *item)
{
    static const char *const tables[] = { "meta", "kv", "members", "auth", "history" };
    struct json json;
    struct kv_item kv;
    struct command command;
    if (as_json) {
        json_init_object(&json);
        json_text(&json, "table", tables[item->table]);
    }
    if (!decode(item, &kv, &command)) {
        write_damaged(out, as_json ? &json : NULL, item);
    } else if (item->table == TABLE_META && as_json) {
        json_bytes(&json, "key", item->key);
        json_bytes(&json, "text", item->content);
    } else if (item->table == TABLE_META) {
        fprintf(out, "%.*s  ", (int)item->key.size, (const char *)item->key.data);
        text_quote(out, item->content, META_TEXT_MAX);
    } else if (item->table == TABLE_KV && as_json) {
        write_kv_json(&json, &kv);
    } else if (item->table == TABLE_KV) {
        write_kv(out, &kv);
    } else if (item->table == TABLE_HISTORY && as_json) {
        inspect_write_changes_json(&json, item->content);
    } else if (item->table == TABLE_HISTORY) {
        inspect_write_changes(out, item->content);
    } else if (inspect_is_idempotency_row(item)) {
        inspect_write_idempotency_row(out, as_json ? &json : NULL, item);
    } else if (item->table == TABLE_AUTH) {
        write_auth(out, as_json ? &json : NULL, item, &command);
    } else if (as_json) {
        write_member_json(&json, &command.member);
    } else {
        write_member(out, &command.member);
    }
    if (!as_json) {
        fputc('\n', out);
        return;
    }
    json_print_object(&json, out);
}

/* ---- the walk */

struct state_walk {
    struct inspect *inspect;
    uint64_t shown;
};

static bool on_item(void *arg, const struct readonly_item *item)
{
    struct state_walk *walk = arg;
    struct kv_item kv;
    struct command command;
    walk->inspect->damaged += !decode(item, &kv, &command);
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
    enum err err = walk_state(&walk, (enum state_table)inspect->table, inspect->prefix, on_item);
    return inspect_close(inspect, readonly, "state", err, status);
}
