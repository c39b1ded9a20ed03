/* test_inspect_output.c - entries, items, bytes, times and sizes as inspect prints them. */
#include "tests/support/test.h"

#include <auth/auth.h>
#include <base/encoding/text.h>
#include <tools/inspect/inspect_log.h>
#include <tools/inspect/inspect_state.h>
#include <wire/cluster_version.h>
#include <wire/command/command_auth.h>
#include <wire/command/command_header.h>
#include <wire/configuration.h>

#include <stdlib.h>

static char *text;
static size_t size;
static FILE *out;

static void setup(void)
{
    out = open_memstream(&text, &size);
    ck_assert_ptr_nonnull(out);
}

static void teardown(void)
{
    fclose(out);
    free(text);
}

/* What was printed since the last time. */
static void expect(const char *expected)
{
    fflush(out);
    ck_assert_str_eq(text, expected);
    rewind(out);
    memset(text, 0, size);
}

TEST_SETTINGS(.set_up = setup, .tear_down = teardown);

TEST(control_characters_are_escaped)
{
    text_quote(out, slice_text("plain \xc3\xa4 \"quoted\" \\ \n\t\x1b[2J"), 100);
    expect("\"plain \xc3\xa4 \\\"quoted\\\" \\\\ \\n\\t\\x1b[2J\"");
    text_quote(out, slice_of("\0\x7f\xc2\x9b\xff\xc3", 6), 100); /* C1's CSI among them */
    expect("\"\\x00\\x7f\\xc2\\x9b\\xff\\xc3\"");
    text_quote(out, slice_text("0123456789"), 4);
    expect("\"0123\"...");
    text_quote(out, slice_of(NULL, 0), 4);
    expect("\"\"");
}

TEST(times_and_sizes_are_formatted)
{
    char time[TEXT_TIME_MAX], bytes[TEXT_SIZE_MAX];
    text_time(1795488714009, time);
    ck_assert_str_eq(time, "2026-11-24T02:51:54.009Z");
    text_time(0, time);
    ck_assert_str_eq(time, "1970-01-01T00:00:00.000Z");
    text_time(UINT64_MAX, time);
    ck_assert_str_eq(time, "18446744073709551615ms");
    text_size(1023, bytes);
    ck_assert_str_eq(bytes, "1023 B");
    text_size(1536, bytes);
    ck_assert_str_eq(bytes, "1.5 KiB");
    text_size(UINT64_MAX, bytes);
    ck_assert_str_eq(bytes, "16.0 EiB");
}

/* An entry as it would be read from a log. */
static void write_entry(bool json, raft_index index, enum raft_kind kind, struct slice payload)
{
    static struct kv_op ops[PROGRAM_OPS_MAX];
    struct record record = { index, 7, kind, 1795488714009, .payload = payload };
    struct blob *blob = record_encode(&record);
    struct readonly_entry entry = { .index = index, .bytes = blob_slice(blob), .record = record };
    inspect_write_entry(out, json, &entry, ops);
    entry.err = ERR_CORRUPT;
    if (index == 13)
        inspect_write_entry(out, json, &entry, ops);
    blob_unref(blob);
}

TEST(conditions_are_shown)
{
    const struct kv_op ops[] = {
        { .type = KV_SET,
          .condition = CONDITION_REVISION,
          .revision = 0,
          .key = slice_text("new"),
          .value = slice_text("v") },
        { .type = KV_SET,
          .condition = CONDITION_REVISION,
          .revision = 5,
          .key = slice_text("old"),
          .value = slice_text("v") },
        { .type = KV_DELETE,
          .condition = CONDITION_EXISTS,
          .revision = 0,
          .key = slice_text("there"),
          .value = slice_of(NULL, 0) },
        { .type = KV_DELETE,
          .scope = SCOPE_PREFIX,
          .condition = CONDITION_NONE,
          .revision = 0,
          .key = slice_text("all/"),
          .value = slice_of(NULL, 0) },
    };
    struct blob *command = command_encode_program(ops, 4);
    struct slice payload = blob_slice(command);
    write_entry(false, 12, RAFT_DATA, payload);
    expect(
        "12        term 7    program   2026-11-24T02:51:54.009Z       93 B  ops=[set key="
        "\"new\" value=\"v\" if_revision=0; set key=\"old\" value=\"v\" if_revision=5; delete key"
        "=\"there\" if_exists; delete-prefix prefix=\"all/\"]\n");
    write_entry(true, 12, RAFT_DATA, payload);
    expect("{\"index\":12,\"kind\":\"program\",\"size\":93,\"term\":7,\"time_ms\":1795488714009,"
           "\"time\":\"2026-11-24T02:51:54.009Z\",\"ops\":[{\"op\":\"set\",\"key\":\"new\","
           "\"value\":\"v\",\"if_revision\":0},{\"op\":\"set\",\"key\":\"old\",\"value\":\"v\","
           "\"if_revision\":5},{\"op\":\"delete\",\"key\":\"there\",\"if_exists\":true},"
           "{\"op\":\"delete-prefix\",\"prefix\":\"all/\"}]}\n");
    blob_unref(command);
}

TEST(transactions_are_shown_with_both_branches)
{
    const struct kv_op ops[] = {
        { .type = KV_GUARD,
          .aspect = ASPECT_EXISTS,
          .relation = RELATION_EQ,
          .key = slice_text("lock") },
        { .type = KV_GUARD,
          .scope = SCOPE_PREFIX,
          .aspect = ASPECT_REVISION,
          .relation = RELATION_LTE,
          .number = 60,
          .key = slice_text("app/") },
        { .type = KV_GUARD,
          .aspect = ASPECT_VALUE,
          .relation = RELATION_NE,
          .key = slice_text("b"),
          .value = slice_text("x") },
        { .type = KV_ADD, .number = UINT64_MAX, .key = slice_text("n") },
        { .type = KV_GET, .scope = SCOPE_PREFIX, .number = 9, .key = slice_text("l/") },
    };
    struct blob *command = command_encode_txn(ops, 3, 1, 1);
    write_entry(false, 12, RAFT_DATA, blob_slice(command));
    expect("12        term 7    program   2026-11-24T02:51:54.009Z      135 B  ops=[guard ke"
           "y=\"lock\" skip=4 aspect=exists = number=0; guard prefix=\"app/\" skip=3 aspect=revi"
           "sion <= number=60; guard key=\"b\" skip=2 aspect=value != value=\"x\"; add key=\"n\" b"
           "y=-1; skip skip=1; list prefix=\"l/\" limit=9]\n");
    write_entry(true, 12, RAFT_DATA, blob_slice(command));
    expect("{\"index\":12,\"kind\":\"program\",\"size\":135,\"term\":7,\"time_ms\":1795488714009,"
           "\"time\":\"2026-11-24T02:51:54.009Z\",\"ops\":["
           "{\"op\":\"guard\",\"key\":\"lock\",\"skip\":4,\"aspect\":\"exists\",\"relation\":\"=\","
           "\"number\":0},"
           "{\"op\":\"guard\",\"prefix\":\"app/"
           "\",\"skip\":3,\"aspect\":\"revision\",\"relation\":\"<=\",\"number\":60},"
           "{\"op\":\"guard\",\"key\":\"b\",\"skip\":2,\"aspect\":\"value\",\"relation\":\"!=\","
           "\"value\":\"x\"},"
           "{\"op\":\"add\",\"key\":\"n\",\"by\":-1},{\"op\":\"skip\",\"skip\":1},"
           "{\"op\":\"list\",\"prefix\":\"l/\",\"limit\":9}]}\n");
    blob_unref(command);
}

/* Longer than what is shown of a key. */
#define DOMAIN ".holdfast-peers.a-long-namespace.svc.cluster.local:9001"

TEST(configurations_are_shown_with_pending_changes)
{
    struct configuration c = { .members = {
                                   .n = 3, .joint = true, .version = CLUSTER_VERSION_FIRST } };
    const struct raft_member members[] = { { 1, true, true, false, false, 11 },
                                           { 2, false, true, true, false, 12 },
                                           { 3, false, false, false, false, 0 } };
    memcpy(c.members.at, members, sizeof members);
    for (unsigned i = 0; i < 3; i++)
        snprintf(c.raft_addr[i], sizeof c.raft_addr[i], "n%u" DOMAIN, i + 1);
    c.replaces[2] = 1;
    struct blob *blob = configuration_encode(&c);
    write_entry(false, 1, RAFT_MEMBERS, blob_slice(blob));
    fflush(out);
    ck_assert_ptr_nonnull(strstr(
        text,
        "joint members=[id=0000000000000001 raft_addr=\"n1" DOMAIN "\" voter old_voter; "
        "id=0000000000000002 raft_addr=\"n2" DOMAIN "\" leaving old_voter; "
        "id=0000000000000003 raft_addr=\"n3" DOMAIN "\" learner replaces=0000000000000001]\n"));
    blob_unref(blob);
}

TEST(corrupt_and_unknown_records_are_marked)
{
    write_entry(false, 13, RAFT_DATA, slice_text("?"));
    expect("13        term 7    unknown   2026-11-24T02:51:54.009Z       33 B  a command unk"
           "nown to this version\n13        term -    damaged   -                            "
           "  33 B  damaged (does not match its checksum)\n");
    write_entry(true, 13, RAFT_NOOP, slice_of(NULL, 0));
    expect("{\"index\":13,\"kind\":\"noop\",\"size\":32,\"term\":7,\"time_ms\":1795488714009,"
           "\"time\":\"2026-11-24T02:51:54.009Z\"}\n"
           "{\"index\":13,\"kind\":\"damaged\",\"size\":32,\"damaged\":true}\n");
    /* The checksum matches, but the row is malformed. */
    const struct readonly_item item = { .table = TABLE_MEMBERS,
                                        .key = slice_text("k"),
                                        .content = slice_text("short") };
    inspect_write_item(out, true, &item);
    expect("{\"table\":\"members\",\"key\":\"k\",\"size\":5,\"damaged\":true}\n");
}

TEST(roles_and_tokens_are_shown_without_secrets)
{
    struct auth_token token = { .id = 0xab,
                                .name = slice_text("billing"),
                                .expires_ms = 1795488714009,
                                .n_roles = 1,
                                .roles = { slice_text("app") } };
    static struct auth_role role;
    role = (struct auth_role){
        .name = slice_text("app"),
        .n = 3,
        .permissions = { { GRANT_PREFIX, ACCESS_READ, .key = slice_text("app/") },
                         { GRANT_KEY, ACCESS_WRITE, .key = slice_text("n") },
                         { .scope = GRANT_ADMIN, .areas = AREA_MEMBERS | AREA_BACKUP } }
    };
    memset(token.digest, 'S', sizeof token.digest);
    struct blob *made[] = { command_encode_role(&role), command_encode_token(&token) };
    struct blob *as = command_encode_as_user(7, 0, blob_slice(made[1]));
    write_entry(false, 1, RAFT_DATA, blob_slice(as));
    expect("1         term 7    auth      2026-11-24T02:51:54.009Z      113 B  by_token=0000"
           "000000000007 id=00000000000000ab name=\"billing\" roles=[\"app\"] expires=2026-11-24"
           "T02:51:54.009Z\n");
    const struct readonly_item items[] = {
        { .table = TABLE_AUTH, .key = slice_text("rapp"), .content = blob_slice(made[0]) },
        { .table = TABLE_AUTH, .key = slice_text("t12345678"), .content = blob_slice(made[1]) },
        { .table = TABLE_AUTH,
          .key = slice_text("c"),
          .content = slice_of("\0\0\1\xa2\x0a\x91\x15\x19", 8) },
    };
    inspect_write_item(out, false, &items[0]);
    expect("role=\"app\" permissions=[prefix=\"app/\" access=read; key=\"n\" access=write; admin=["
           "members backup]]\n");
    inspect_write_item(out, true, &items[0]);
    expect("{\"table\":\"auth\",\"role\":\"app\",\"permissions\":[{\"prefix\":\"app/"
           "\",\"access\":\"read\"},"
           "{\"key\":\"n\",\"access\":\"write\"},{\"admin\":[\"members\",\"backup\"]}]}\n");
    inspect_write_item(out, true, &items[1]);
    expect("{\"table\":\"auth\",\"id\":\"00000000000000ab\",\"name\":\"billing\",\"certificate\":"
           "false,"
           "\"roles\":[\"app\"],\"expires\":\"2026-11-24T02:51:54.009Z\"}\n");
    inspect_write_item(out, false, &items[2]);
    fflush(out);
    ck_assert_int_eq(strncmp(text, "clock=2026-11-2", 15), 0);
    for (int i = 0; i < 2; i++)
        blob_unref(made[i]);
    blob_unref(as);
}

TEST(the_row_that_enables_authentication_is_not_a_clock)
{
    struct blob *enable = command_encode_edit(&(struct auth_edit){ .kind = EDIT_ENABLE });
    const struct readonly_item item = { .table = TABLE_AUTH,
                                        .key = slice_text("e"),
                                        .content = blob_slice(enable) };
    inspect_write_item(out, false, &item);
    expect("enable auth\n");
    blob_unref(enable);
}

/* Expects that what was printed since the last time ends with these two parts. */
static void expect_end(const char *part, const char *last_part)
{
    char end[256];
    size_t length = (size_t)snprintf(end, sizeof end, "%s%s", part, last_part);
    fflush(out);
    ck_assert_msg(size >= length && strcmp(text + size - length, end) == 0,
                  "expected %s at the end of %s", end, text);
    rewind(out);
    memset(text, 0, size);
}

/* Takes ownership of the command, and checks its entry as text and as JSON. */
static void expect_command(struct blob *command, const char *kind, const char *description,
                           const char *members)
{
    char shown_kind[16] = "";
    ck_assert_msg(command != NULL, "invalid command: %s", description);
    write_entry(false, 1, RAFT_DATA, blob_slice(command));
    fflush(out);
    sscanf(text, "1 term 7 %15s", shown_kind);
    ck_assert_str_eq(shown_kind, kind);
    expect_end(description, "\n");
    write_entry(true, 1, RAFT_DATA, blob_slice(command));
    expect_end(members, "}\n");
    blob_unref(command);
}

static void expect_op(struct kv_op op, const char *description, const char *members)
{
    char text_end[200], list_end[200];
    snprintf(text_end, sizeof text_end, "%s]", description);
    op.key = slice_text("k");
    snprintf(list_end, sizeof list_end, "%s}]", members);
    expect_command(command_encode_program(&op, 1), "program", text_end, list_end);
}

TEST(the_options_of_operations_are_shown)
{
    expect_op((struct kv_op){ KV_DELETE, SCOPE_RANGE, .end = slice_text("m") },
              "delete-range key=\"k\" end=\"m\"", "\"key\":\"k\",\"end\":\"m\"");
    expect_op((struct kv_op){ KV_ADD, .number = 2, .has_min = true, .min = -5, .has_max = true,
                              .max = 9 },
              "add key=\"k\" by=2 min=-5 max=9", "\"by\":2,\"min\":-5,\"max\":9");
    expect_op((struct kv_op){ KV_GET, SCOPE_PREFIX, .number = 1, .delimiter = slice_text("/") },
              "list prefix=\"k\" limit=1 delimiter=\"/\"", "\"delimiter\":\"/\"");
    expect_op((struct kv_op){ KV_GET, SCOPE_PREFIX, .number = 1, .match = slice_text("k*") },
              "limit=1 match=\"k*\"", "\"match\":\"k*\"");
    expect_op((struct kv_op){ KV_REVERT, .as_of = 4, .revision = 8 },
              "revert key=\"k\" revision=4 if_unchanged_since=8",
              "\"revision\":4,\"if_unchanged_since\":8");
    expect_op((struct kv_op){ KV_REVERT, .as_of = 4, .undo = true }, "revert key=\"k\" undo=5",
              "\"undo\":5");
    expect_op((struct kv_op){ KV_SET, .condition = CONDITION_EXISTS, .keep_value = true },
              "keep_value if_exists", "\"keep_value\":true,\"if_exists\":true");
    expect_op((struct kv_op){ KV_SET, .keep_lease = true }, "keep_lease", "\"keep_lease\":true");
    expect_op((struct kv_op){ KV_SET, .condition = CONDITION_EXISTS, .keep_value = true,
                              .keep_lease = true },
              "keep_value keep_lease if_exists",
              "\"keep_value\":true,\"keep_lease\":true,\"if_exists\":true");
    expect_op((struct kv_op){ KV_SET, .lease = 10, .ttl_ms = 5000 },
              "lease=000000000000000a ttl_ms=5000",
              "\"lease\":\"000000000000000a\",\"ttl_ms\":5000");
}

TEST(commands_without_keys_are_shown)
{
    const char *only_time = "54.009Z\"";
    const struct import_step step = { .action = IMPORT_BEGIN, .session = 1, .source = 1 };
    const struct lease_info lease = { .id = 10, .ttl_ms = 5000, .owner = 11 };
    expect_command(command_encode_compact(5), "compact", "compact=5", "\"compact\":5");
    expect_command(command_encode_jump(6), "jump", "min_revision=6", "\"min_revision\":6");
    expect_command(command_encode_import(&step), "import", "import_bytes=0", "\"import_bytes\":0");
    expect_command(command_encode_time(), "time", "clock update for token expiry", only_time);
    expect_command(command_encode_backup_verified(), "backup", "a backup was verified", only_time);
    expect_command(command_encode_renew_lease(10), "lease", "a keepalive that must be logged",
                   only_time);
    expect_command(command_encode_lease(&lease), "lease",
                   "lease=000000000000000a ttl_ms=5000 token=000000000000000b",
                   "\"ttl_ms\":5000,\"own\":false,\"token\":\"000000000000000b\"");
    expect_command(command_encode_end_lease(10), "lease", "lease=000000000000000a ends",
                   "\"lease\":\"000000000000000a\",\"ends\":true");
}

TEST(changes_to_users_and_roles_are_shown_without_secrets)
{
    const struct auth_edit password = { EDIT_SET_PASSWORD, .user = slice_text("ann"),
                                        .salt = "salt", .digest = "digest" };
    const struct auth_edit grant = {
        EDIT_GRANT_PERMISSION, .role = slice_text("app"),
        .permission = { GRANT_RANGE, ACCESS_READ, .key = slice_text("a"), .end = slice_text("m") }
    };
    expect_command(command_encode_edit(&password), "auth", "set password user=\"ann\"",
                   "\"edit\":\"set password\",\"user\":\"ann\"");
    expect_command(command_encode_edit(&grant), "auth",
                   "grant permission role=\"app\" start=\"a\" end=\"m\" access=read",
                   "\"role\":\"app\",\"start\":\"a\",\"end\":\"m\",\"access\":\"read\"");
    expect_command(command_encode_delete_role(slice_text("app")), "auth", "delete_role=\"app\"",
                   "\"delete_role\":\"app\"");
    expect_command(command_encode_delete_token(slice_text("ann")), "auth", "delete_token=\"ann\"",
                   "\"delete_token\":\"ann\"");
}
