/* test_auth.c - roles and tokens as part of the replicated state: the same on every node, after a
 * crash, and when it is fed the log again.  The entry's index is also its time. */
#include "statemachine_fixture.h"
#include "tests/support/test.h"

#include <auth/role_edits.h>
#include <statemachine/statemachine_auth.h>
#include <wire/command/command_auth.h>
#include <wire/command/command_header.h>

static struct blob *role_of(const char *name, enum auth_access access, const char *prefix)
{
    static struct auth_role role;
    role = (struct auth_role){
        .name = slice_text(name),
        .n = 1,
        .permissions = { { .scope = GRANT_PREFIX, .access = access, .key = slice_text(prefix) } }
    };
    return command_encode_role(&role);
}

static struct blob *token_of(uint64_t id, const char *name, const char *role, uint64_t expires_ms)
{
    struct auth_token token = { .id = id,
                                .name = slice_text(name),
                                .n_roles = 1,
                                .roles = { slice_text(role) },
                                .expires_ms = expires_ms };
    memset(token.digest, 7, sizeof token.digest);
    return command_encode_token(&token);
}

static const struct command_result *apply_as(struct machine *m, uint64_t token,
                                             struct blob *command)
{
    struct blob *as = command_encode_as_user(token, 0, blob_slice(command));
    blob_unref(command);
    return machine_apply(m, as);
}

static const struct command_result *ops_as(struct machine *m, uint64_t token,
                                           const struct kv_op *ops, uint32_t n)
{
    return apply_as(m, token, batch_of(ops, n));
}

static enum err as(struct machine *m, uint64_t token, struct kv_op op)
{
    return ops_as(m, token, &op, 1)->err;
}

static void begin(struct machine *m)
{
    machine_init(m);
    set(m, "app/a", "1");
    set(m, "b", "1");
    ck_assert_int_eq(machine_apply(m, role_of("app", ACCESS_WRITE, "app/"))->err, OK);
    ck_assert(m->result.n == 1 && m->result.results[0].created);
    ck_assert_int_eq(machine_apply(m, role_of("look", ACCESS_READ, ""))->err, OK);
    ck_assert_int_eq(machine_apply(m, token_of(1, "one", "app", 0))->err, OK);
    ck_assert_int_eq(machine_apply(m, token_of(2, "two", "look", 0))->err, OK);
}

TEST(each_operation_of_a_batch_is_authorized)
{
    struct machine m;
    begin(&m);
    uint64_t revision = statemachine_revision(m.sm);
    const struct kv_op refused[] = { op_get("b"),
                                     op_set("b", "2"),
                                     op_delete("b"),
                                     op_delete_prefix("app"),
                                     op_delete_prefix(""),
                                     if_revision(op_get("b"), 99),
                                     if_exists(op_set("none", "2")) };
    for (uint32_t i = 0; i < sizeof refused / sizeof refused[0]; i++) {
        const struct kv_op both[] = { op_set("app/a", "2"), refused[i] };
        const struct command_result *result = ops_as(&m, 1, both, 2);
        ck_assert_int_eq(result->err, ERR_FORBIDDEN);
        ck_assert_uint_eq(result->failed_op, 1);
    }
    ck_assert_str_eq(value_of(&m, "app/a"), "1");
    ck_assert_uint_eq(statemachine_revision(m.sm), revision);
    ck_assert_int_eq(as(&m, 2, op_get("b")), OK);
    ck_assert_int_eq(as(&m, 2, op_set("b", "2")), ERR_FORBIDDEN);
    ck_assert_int_eq(as(&m, 1, op_delete_prefix("app/")), OK);
    ck_assert_int_eq(as(&m, 3, op_get("b")), ERR_UNAUTHENTICATED);
    expect_verified(&m);
    machine_fini(&m);
}

TEST(tokens_expire_by_log_entry_timestamps)
{
    struct machine m;
    begin(&m);
    machine_apply(&m, token_of(9, "short", "app", m.last + 4)); /* an entry's time is its index */
    ck_assert_uint_eq(statemachine_next_token_expiry(m.sm), m.last + 3);
    ck_assert_int_eq(as(&m, 9, op_set("app/x", "1")), OK);
    ck_assert_int_eq(as(&m, 9, op_set("app/x", "2")), OK);
    ck_assert_int_eq(as(&m, 9, op_set("app/x", "3")), ERR_UNAUTHENTICATED);
    ck_assert_uint_eq(statemachine_next_token_expiry(m.sm), 0);
    ck_assert_uint_eq(statemachine_token_clock(m.sm), m.last);
    machine_fini(&m);
}

/* A clock that began anew after a restart would let expired tokens write until the next entry. */
TEST(a_crash_changes_no_authorization_result)
{
    for (size_t kept = 0; kept < 3; kept++) {
        struct machine m;
        begin(&m);
        machine_flush(&m);
        machine_apply(&m, token_of(9, "short", "app", m.last + 3));
        as(&m, 9, op_set("app/x", "1"));
        machine_flush(&m);
        machine_apply(&m, command_encode_time());
        machine_apply(&m, command_encode_delete_token(slice_text("0000000000000002")));
        machine_flush(&m);
        as(&m, 9, op_set("app/x", "2"));
        uint64_t digest = statemachine_digest(m.sm), clock = statemachine_token_clock(m.sm);
        machine_crash(&m, kept);
        expect_verified(&m);
        machine_replay(&m);
        ck_assert_uint_eq(statemachine_digest(m.sm), digest);
        ck_assert_uint_eq(statemachine_token_clock(m.sm), clock);
        ck_assert_str_eq(value_of(&m, "app/x"), "1");
        ck_assert_int_eq(as(&m, 2, op_get("b")), ERR_UNAUTHENTICATED);
        machine_fini(&m);
    }
}

TEST(a_deleted_role_is_permanently_revoked_from_its_tokens)
{
    struct machine m;
    begin(&m);
    ck_assert_int_eq(machine_apply(&m, command_encode_delete_role(slice_text("app")))->err, OK);
    ck_assert_int_eq(as(&m, 1, op_get("app/a")), ERR_FORBIDDEN);
    ck_assert_int_eq(machine_apply(&m, role_of("app", ACCESS_WRITE, ""))->err, OK);
    ck_assert_int_eq(as(&m, 1, op_get("app/a")), ERR_FORBIDDEN);
    ck_assert_int_eq(machine_apply(&m, command_encode_delete_role(slice_text("none")))->err,
                     ERR_NO_ROLE);
    expect_verified(&m);
    machine_flush(&m);
    machine_crash(&m, 0);
    ck_assert_int_eq(as(&m, 1, op_get("app/a")), ERR_FORBIDDEN);
    machine_fini(&m);
}

TEST(names_and_ids_are_unique)
{
    struct machine m;
    begin(&m);
    ck_assert_int_eq(machine_apply(&m, token_of(1, "one", "app", 0))->err,
                     OK); /* asked for once more */
    ck_assert_int_eq(machine_apply(&m, token_of(1, "other", "app", 0))->err, ERR_TOKEN_EXISTS);
    ck_assert_int_eq(machine_apply(&m, token_of(5, "one", "app", 0))->err, ERR_TOKEN_EXISTS);
    ck_assert_int_eq(machine_apply(&m, token_of(5, "five", "none", 0))->err, ERR_NO_ROLE);
    ck_assert_int_eq(machine_apply(&m, token_of(5, "five", "root", m.last + 2))->err, OK);
    ck_assert_int_eq(as(&m, 5, op_set("b", "root")), ERR_UNAUTHENTICATED);
    ck_assert_int_eq(machine_apply(&m, token_of(6, "five", "root", 0))->err,
                     OK); /* the old one has expired */
    ck_assert_int_eq(as(&m, 6, op_set("b", "root")), OK);
    ck_assert_int_eq(as(&m, 5, op_set("b", "root")), ERR_UNAUTHENTICATED);
    expect_verified(&m);
    machine_fini(&m);
}

TEST(changing_roles_and_tokens_needs_the_auth_permission)
{
    struct machine m;
    begin(&m);
    ck_assert_int_eq(apply_as(&m, 1, role_of("app", ACCESS_WRITE, ""))->err, ERR_FORBIDDEN);
    ck_assert_int_eq(apply_as(&m, 1, token_of(8, "eight", "root", 0))->err, ERR_FORBIDDEN);
    ck_assert_int_eq(apply_as(&m, 1, command_encode_delete_token(slice_text("two")))->err,
                     ERR_FORBIDDEN);
    machine_apply(&m, token_of(7, "admin", "root", 0));
    ck_assert_int_eq(apply_as(&m, 7, role_of("app", ACCESS_WRITE, ""))->err, OK);
    ck_assert_int_eq(as(&m, 1, op_set("b", "2")), OK);
    machine_fini(&m);
}

TEST(roles_and_tokens_are_limited_and_expired_tokens_are_evicted)
{
    struct machine m;
    char name[24];
    machine_init(&m);
    for (uint32_t i = 0; i < ROLES_MAX; i++) {
        snprintf(name, sizeof name, "role%u", i);
        ck_assert_int_eq(machine_apply(&m, role_of(name, ACCESS_READ, ""))->err, OK);
    }
    ck_assert_int_eq(machine_apply(&m, role_of("more", ACCESS_READ, ""))->err, ERR_TOO_LARGE);
    ck_assert_int_eq(machine_apply(&m, role_of("role7", ACCESS_READ, "x"))->err, OK);
    for (uint32_t i = 1; i <= TOKENS_MAX; i++) {
        snprintf(name, sizeof name, "token%u", i);
        ck_assert_int_eq(machine_apply(&m, token_of(i, name, "role7", i == 77 ? 10000 : 0))->err,
                         OK);
    }
    ck_assert_int_eq(machine_apply(&m, token_of(9999, "more", "role7", 0))->err, ERR_TOO_LARGE);
    while (m.last < 10000)
        machine_apply(&m, NULL);
    ck_assert_int_eq(machine_apply(&m, token_of(9999, "more", "role7", 0))->err, OK);
    ck_assert_int_eq(machine_apply(&m, command_encode_delete_token(slice_text("token77")))->err,
                     ERR_NO_TOKEN);
    expect_verified(&m);
    machine_fini(&m);
}

/* Without a role or a token there is no clock, and nothing enters the digest. */
TEST(no_timestamp_is_persisted_without_roles_or_tokens)
{
    struct machine m;
    machine_init(&m);
    set(&m, "a", "1");
    uint64_t digest = statemachine_digest(m.sm);
    machine_apply(&m, NULL);
    ck_assert_uint_eq(statemachine_token_clock(m.sm), 0);
    ck_assert_uint_eq(statemachine_digest(m.sm), digest);
    machine_fini(&m);
}

static enum err edit(struct machine *m, struct auth_edit change)
{
    return machine_apply(m, command_encode_edit(&change))->err;
}

static enum err as_user(struct machine *m, uint64_t id, uint32_t generation, struct blob *command)
{
    struct blob *tied = command_encode_as_user(id, generation, blob_slice(command));
    blob_unref(command);
    return machine_apply(m, tied)->err;
}

TEST(enabling_auth_refuses_later_unauthenticated_entries)
{
    const struct auth_edit enable = { .kind = EDIT_ENABLE }, disable = { .kind = EDIT_DISABLE };
    const struct kv_op write = op_set("app/a", "2");
    struct machine m;
    begin(&m);
    machine_apply(&m, token_of(9, "root", "root", 0));
    ck_assert_int_eq(edit(&m, enable), OK);
    ck_assert(statemachine_needs_flush_now(m.sm));
    ck_assert_int_eq(machine_apply(&m, batch_of(&write, 1))->err, ERR_UNAUTHENTICATED);
    ck_assert_int_eq(edit(&m, disable), ERR_UNAUTHENTICATED);
    ck_assert_int_eq(as_user(&m, 1, 0, command_encode_edit(&disable)), ERR_FORBIDDEN);
    ck_assert_int_eq(machine_apply(&m, command_encode_time())->err, OK);
    ck_assert_int_eq(as_user(&m, 0, 0, batch_of(&write, 1)), OK);
    expect_verified(&m);
    ck_assert_int_eq(as_user(&m, 9, 0, command_encode_edit(&disable)), OK);
    ck_assert_int_eq(machine_apply(&m, batch_of(&write, 1))->err, OK);
    expect_verified(&m);
    machine_fini(&m);
}

TEST(a_password_change_refuses_later_entries_with_the_old_one)
{
    const struct auth_edit password = { .kind = EDIT_SET_PASSWORD,
                                        .user = slice_text("one"),
                                        .digest = { 1 } };
    const struct kv_op write = op_set("app/a", "2");
    struct machine m;
    begin(&m);
    for (uint32_t old = 0; old < 2; old++) {
        ck_assert_int_eq(edit(&m, password), OK);
        ck_assert_int_eq(as_user(&m, 1, old, batch_of(&write, 1)), ERR_UNAUTHENTICATED);
        ck_assert_int_eq(as_user(&m, 1, old + 1, batch_of(&write, 1)), OK);
        ck_assert_int_eq(as_user(&m, 1, GENERATION_ANY, batch_of(&write, 1)), OK);
    }
    expect_verified(&m);
    machine_fini(&m);
}
