/* test_idempotency.c - idempotency keys: repetitions, windows, bounds, crashes. */
#include "statemachine_fixture.h"
#include "tests/support/test.h"

#include <auth/role_edits.h>
#include <statemachine/statemachine_private.h>
#include <wire/checksum.h>
#include <wire/command/command_auth.h>
#include <wire/command/command_header.h>

enum { WINDOW_MS = 10 * 1000, HOUR_MS = 3600 * 1000, MIB = 1024 * 1024 };

static struct blob *keyed(const char *key, const char *done, uint32_t window_ms, struct kv_op op)
{
    struct blob *plain = batch_of(&op, 1);
    struct idempotency idempotency = { slice_text(key), slice_text(done),
                                       checksum(0, blob_slice(plain)), window_ms };
    struct blob *command = command_encode_idempotent(&idempotency, blob_slice(plain));
    blob_unref(plain);
    return command;
}

static const struct command_result *apply_keyed(struct machine *m, const char *key,
                                                const char *done)
{
    return machine_apply(m, keyed(key, done, HOUR_MS, op_set("a", "1")));
}

/* Outside of the machine's log, for a term and a time of its own. */
static bool is_replayed_at(struct machine *m, raft_term term, uint64_t time_ms, uint32_t window_ms)
{
    struct blob *command = keyed("k", "", window_ms, op_set("a", "1"));
    struct record entry = { statemachine_applied(m->sm) + 1, term, RAFT_DATA, time_ms,
                            .payload = blob_slice(command) };
    ck_assert_int_eq(statemachine_apply(m->sm, &entry, &m->result), OK);
    blob_unref(command);
    return m->result.replayed;
}

static void restart(struct machine *m)
{
    uint64_t before = statemachine_digest(m->sm);
    machine_flush(m);
    machine_crash(m, 0);
    expect_verified(m);
    ck_assert_uint_eq(statemachine_digest(m->sm), before);
}

TEST(a_retry_gets_the_first_result)
{
    struct machine m;
    machine_init(&m);
    ck_assert(!apply_keyed(&m, "k", "")->replayed);
    set(&m, "a", "later");
    restart(&m);
    ck_assert(apply_keyed(&m, "k", "k")->replayed && m.result.results[0].created);
    ck_assert_uint_eq(m.result.revision, 2);
    ck_assert_int_eq(machine_apply(&m, keyed("k", "", 1, op_delete("a")))->err, ERR_KEY_REUSED);
    ck_assert_str_eq(value_of(&m, "a"), "later");
    machine_fini(&m);
}

TEST(a_retry_gets_the_value_that_was_read_though_it_is_compacted)
{
    struct machine m;
    machine_init(&m);
    set(&m, "a", "first");
    machine_apply(&m, keyed("k", "", HOUR_MS, op_get("a")));
    set(&m, "a", "second");
    machine_compact(&m, set(&m, "a", "third")->revision);
    restart(&m);
    ck_assert(machine_apply(&m, keyed("k", "", HOUR_MS, op_get("a")))->replayed);
    ck_assert(slice_equal(item_in(&m.result.results[0]).value, slice_text("first")));
    machine_fini(&m);
}

TEST(acknowledged_idempotency_keys_leave_no_rows_regardless_of_flush_timing)
{
    struct machine m;
    uint64_t seed = 1;
    bool stored[4] = { false };
    machine_init(&m);
    for (int i = 0; i < 3000; i++) {
        char key[] = { (char)('a' + next_random(&seed) % 4), 0 };
        char done[] = { (char)('a' + next_random(&seed) % 4), 0 };
        ck_assert(apply_keyed(&m, key, done)->replayed == stored[key[0] - 'a']);
        stored[done[0] - 'a'] = false;
        stored[key[0] - 'a'] = true;
        uint64_t choice = next_random(&seed) % 12;
        if (statemachine_is_flushing(m.sm))
            machine_drain(&m);
        else if (choice == 0)
            restart(&m);
        else if (choice == 1)
            machine_submit(&m);
    }
    apply_keyed(&m, "", "a b c d");
    ck_assert_uint_eq(statemachine_idempotency_keys(m.sm), 0);
    machine_fini(&m);
}

TEST(a_new_leaders_clock_expires_no_idempotency_key)
{
    struct machine m;
    machine_init(&m);
    ck_assert(!is_replayed_at(&m, 1, HOUR_MS, WINDOW_MS));
    ck_assert(is_replayed_at(&m, 1, HOUR_MS + 4000, WINDOW_MS));
    ck_assert(is_replayed_at(&m, 2, 2 * HOUR_MS, WINDOW_MS));
    restart(&m);
    ck_assert(is_replayed_at(&m, 3, 0, WINDOW_MS));
    ck_assert(is_replayed_at(&m, 3, 6000, WINDOW_MS));
    ck_assert(!is_replayed_at(&m, 3, 6001, WINDOW_MS));
    ck_assert(is_replayed_at(&m, 3, 7000, HOUR_MS)); /* asks for more */
    ck_assert(is_replayed_at(&m, 3, HOUR_MS, WINDOW_MS));
    struct record idle = { statemachine_applied(m.sm) + 1, 3, RAFT_NOOP, 2 * HOUR_MS,
                           .payload = { 0 } };
    ck_assert_int_eq(statemachine_apply(m.sm, &idle, &m.result), OK);
    ck_assert_uint_eq(statemachine_idempotency_keys(m.sm), 0);
    restart(&m);
    machine_fini(&m);
}

/* Stores results of about this size until one is refused. */
static void fill(size_t size, uint64_t expected)
{
    static char value[MIB];
    struct machine m;
    struct kv_op large = op_set("large", "");
    char key[24];
    machine_init(&m);
    large.value = slice_of(value, size);
    apply_one(&m, large);
    for (unsigned i = 0; m.result.err == OK && i <= expected; i++) {
        snprintf(key, sizeof key, "%u", i);
        machine_apply(&m, keyed(key, "", HOUR_MS, op_get("large")));
    }
    ck_assert_uint_eq(statemachine_idempotency_keys(m.sm), expected);
    ck_assert(machine_apply(&m, keyed("0", "", HOUR_MS, op_get("large")))->replayed);
    ck_assert_uint_eq(item_in(&m.result.results[0]).value.size, size);
    const struct kv_op pop = { KV_POP, SCOPE_PREFIX, .key = large.key };
    ck_assert_int_eq(machine_apply(&m, keyed("new", "1", HOUR_MS, pop))->err, ERR_IDEMPOTENCY_FULL);
    ck_assert_uint_eq(item_of(&m, "large").value_size, size);
    ck_assert(machine_apply(&m, keyed("new", "", HOUR_MS, pop))->err == OK && !m.result.replayed);
    machine_fini(&m);
}

TEST(at_the_limit_new_idempotency_keys_are_refused_and_none_is_dropped)
{
    fill(1, IDEMPOTENCY_KEYS_MAX);
    fill(MIB, IDEMPOTENCY_BYTES_MAX / MIB);
}

TEST(a_flush_during_an_entry_does_not_store_its_idempotency_key)
{
    struct machine m;
    machine_init(&m);
    apply_keyed(&m, "old", "");
    set(&m, "b", "1");
    set(&m, "c", "1");
    m.part = 1;
    m.between = machine_flush_if_needed;
    machine_apply(&m, keyed("k", "old", HOUR_MS, op_delete_prefix("")));
    uint64_t digest = statemachine_digest(m.sm);
    machine_crash(&m, 0);
    ck_assert_uint_eq(statemachine_applied(m.sm), 3);
    machine_replay(&m);
    ck_assert(!m.result.replayed && m.result.results[0].deleted == 3);
    ck_assert_uint_eq(statemachine_digest(m.sm), digest);
    machine_fini(&m);
}

TEST(results_with_much_data_leave_room_for_those_with_little)
{
    static char value[MIB];
    const size_t small_size = IDEMPOTENCY_SMALL_DATA_MAX - KV_ITEM_OVERHEAD - strlen("v");
    struct kv_op put = { KV_SET, .key = slice_text("v"), .value = slice_of(value, MIB) };
    struct machine m;
    char key[24];
    machine_init(&m);
    apply_one(&m, put);
    for (unsigned i = 0; m.result.err == OK; i++) {
        snprintf(key, sizeof key, "%u", i);
        machine_apply(&m, keyed(key, "", HOUR_MS, op_get("v")));
    }
    restart(&m);
    ck_assert_int_eq(apply_keyed(&m, "put", "")->err, OK);
    for (put.value.size = small_size; put.value.size <= small_size + 1; put.value.size++) {
        snprintf(key, sizeof key, "get%zu", put.value.size);
        apply_one(&m, put);
        ck_assert_int_eq(machine_apply(&m, keyed(key, "", HOUR_MS, op_get("v")))->err,
                         put.value.size == small_size ? OK : ERR_IDEMPOTENCY_FULL);
    }
    machine_fini(&m);
}

/* ---- teams */

enum { ROOT_TOKEN, FIRST, SECOND, OTHER_TEAM, LARGER_TEAM, NO_ROLES };
static const char *const token_names[] = { "", "first", "second", "other", "larger", "none" };

static void set_role(struct machine *m, const char *name, const char *prefix)
{
    static struct auth_role role;
    role = (struct auth_role){ .name = slice_text(name), .n = 1 };
    role.permissions[0] =
        (struct auth_permission){ GRANT_PREFIX, ACCESS_WRITE, .key = slice_text(prefix) };
    ck_assert_int_eq(machine_apply(m, command_encode_role(&role))->err, OK);
}

static void grant_role(struct machine *m, uint64_t token, const char *role)
{
    const struct auth_edit edit = { .kind = EDIT_GRANT_ROLE,
                                    .user = slice_text(token_names[token]),
                                    .role = slice_text(role) };
    ck_assert_int_eq(machine_apply(m, command_encode_edit(&edit))->err, OK);
}

static void set_version(struct machine *m, uint16_t version)
{
    m->sm->configuration.members.version = version;
}

static void init_teams(struct machine *m, uint16_t version)
{
    machine_init(m);
    set_version(m, version);
    set_role(m, "shop", "");
    set_role(m, "bank", "");
    for (uint64_t id = FIRST; id <= NO_ROLES; id++) {
        const struct auth_token token = { .id = id,
                                          .name = slice_text(token_names[id]),
                                          .digest = { 1 } };
        ck_assert_int_eq(machine_apply(m, command_encode_token(&token))->err, OK);
    }
    grant_role(m, FIRST, "shop");
    grant_role(m, SECOND, "shop");
    grant_role(m, OTHER_TEAM, "bank");
    grant_role(m, LARGER_TEAM, "shop");
    grant_role(m, LARGER_TEAM, "bank");
}

static const struct command_result *apply_as(struct machine *m, uint64_t token,
                                             struct blob *command)
{
    struct blob *with_token = command_encode_as_user(token, 0, blob_slice(command));
    blob_unref(command);
    return machine_apply(m, with_token);
}

static const struct command_result *pay(struct machine *m, uint64_t token, const char *key,
                                        const char *done)
{
    const struct kv_op add = { KV_ADD, .key = slice_text("balance"), .number = 1 };
    return apply_as(m, token, keyed(key, done, HOUR_MS, add));
}

TEST(only_an_identity_with_the_same_roles_repeats_a_write)
{
    struct machine m;
    init_teams(&m, 4);
    uint64_t revision = pay(&m, FIRST, "k", "")->revision;
    machine_apply(&m, command_encode_delete_token(slice_text("first")));
    restart(&m);
    set_version(&m, 4);
    ck_assert(pay(&m, SECOND, "k", "")->replayed && m.result.revision == revision);
    ck_assert_uint_eq(statemachine_idempotency_keys(m.sm), 1);
    ck_assert_int_eq(apply_as(&m, SECOND, keyed("k", "", HOUR_MS, op_set("a", "1")))->err,
                     ERR_KEY_REUSED);
    ck_assert_int_eq(pay(&m, FIRST, "k", "")->err, ERR_UNAUTHENTICATED);
    ck_assert_int_eq(pay(&m, NO_ROLES, "k", "")->err, ERR_FORBIDDEN);
    ck_assert_str_eq(value_of(&m, "balance"), "1");
    pay(&m, OTHER_TEAM, "k", "");
    pay(&m, LARGER_TEAM, "k", "");
    pay(&m, ROOT_TOKEN, "k", "");
    ck_assert_str_eq(value_of(&m, "balance"), "4");
    restart(&m);
    machine_fini(&m);
}

TEST(another_identity_needs_the_permission_now_and_inherits_no_refusal)
{
    struct machine m;
    init_teams(&m, 4);
    pay(&m, FIRST, "k", "");
    set_role(&m, "shop", "elsewhere/");
    ck_assert(pay(&m, SECOND, "k", "")->err == ERR_FORBIDDEN && !m.result.replayed);
    ck_assert_int_eq(pay(&m, FIRST, "refused", "")->err, ERR_FORBIDDEN);
    set_role(&m, "shop", "bal");
    ck_assert(pay(&m, SECOND, "refused", "")->err == OK && !m.result.replayed);
    ck_assert_str_eq(value_of(&m, "balance"), "2");
    machine_fini(&m);
}

TEST(a_team_that_gets_another_role_keeps_its_idempotency_keys)
{
    struct machine m;
    init_teams(&m, 4);
    pay(&m, FIRST, "k", "");
    grant_role(&m, FIRST, "bank");
    ck_assert(pay(&m, FIRST, "k", "")->replayed && pay(&m, SECOND, "k", "")->replayed);
    grant_role(&m, SECOND, "bank");
    ck_assert(pay(&m, SECOND, "k", "")->replayed);
    machine_fini(&m);
}

TEST(keys_from_before_version_4_are_shared_only_afterwards)
{
    struct machine m;
    init_teams(&m, 3);
    pay(&m, FIRST, "both", "");
    ck_assert(!pay(&m, SECOND, "both", "")->replayed);
    pay(&m, FIRST, "k", "");
    set_version(&m, 4);
    ck_assert(pay(&m, FIRST, "k", "")->replayed && pay(&m, SECOND, "k", "")->replayed);
    ck_assert(!pay(&m, OTHER_TEAM, "k", "")->replayed);
    restart(&m);
    machine_fini(&m);
}

LOOP_TEST(a_key_outlasts_its_token_whichever_version_has_stored_it, 3, 5)
{
    struct machine m;
    init_teams(&m, (uint16_t)_i);
    pay(&m, FIRST, "k", "");
    set_version(&m, 4);
    ck_assert_int_eq(machine_apply(&m, command_encode_delete_token(slice_text("first")))->err, OK);
    ck_assert(pay(&m, SECOND, "k", "")->replayed);
    ck_assert_int_eq(pay(&m, NO_ROLES, "k", "")->err, ERR_FORBIDDEN);
    if (_i == 4)
        ck_assert(!pay(&m, OTHER_TEAM, "k", "")->replayed);
    machine_fini(&m);
}

TEST(a_key_that_ends_in_a_long_number_is_not_taken_for_a_lock)
{
    const struct slice key = slice_text("todo/20270109154300");
    const struct kv_op ops[] = {
        { KV_GUARD, .key = key, .aspect = ASPECT_EXISTS, .relation = RELATION_EQ, .number = 1 },
        { KV_DELETE, .key = key },
    };
    const struct idempotency once = { .key = slice_text("k"), .window_ms = HOUR_MS };
    struct machine m;
    init_teams(&m, 4);
    for (uint64_t token = FIRST; token <= SECOND; token++) {
        struct blob *txn = command_encode_txn(ops, 1, 1, 0);
        struct blob *command = command_encode_idempotent(&once, blob_slice(txn));
        ck_assert_int_eq(apply_as(&m, token, command)->replayed, token == SECOND);
        blob_unref(txn);
    }
    machine_fini(&m);
}

TEST(no_identity_frees_a_result_that_another_may_need)
{
    struct machine m;
    init_teams(&m, 4);
    pay(&m, FIRST, "alone", "");
    pay(&m, FIRST, "shared", "");
    pay(&m, SECOND, "shared", "alone");
    ck_assert_uint_eq(statemachine_idempotency_keys(m.sm), 2);
    restart(&m);
    set_version(&m, 4);
    pay(&m, FIRST, "", "alone shared");
    ck_assert_uint_eq(statemachine_idempotency_keys(m.sm), 1);
    ck_assert(pay(&m, SECOND, "shared", "")->replayed);
    machine_fini(&m);
}
