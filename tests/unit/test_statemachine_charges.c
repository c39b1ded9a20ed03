/* test_statemachine_charges.c - both sides of each rule of the charge limit and the quota. */
#include "test_statemachine_support.h"

enum { OVERDRAFT = 512 * 1024, SHORT_OPS = 8, ONE_KEY = KEY_OVERHEAD + 2 };

static struct machine m;

#define expect(command, wanted) ck_assert_int_eq(machine_apply(&m, command)->err, wanted)

static uint64_t charged(void)
{
    return statemachine_account(m.sm).charged;
}

static void leave_room(int64_t bytes)
{
    expect(command_encode_limits(charged() + (uint64_t)bytes, 0), OK);
}

static void set_quota(uint64_t bytes)
{
    expect(command_encode_limits(CHARGE_LIMIT_UNSET, bytes), OK);
}

static struct blob *put(const char *key, const char *value)
{
    return program_of(op_set(key, value));
}

static struct blob *grant(uint64_t id)
{
    return command_encode_lease(&(struct lease_info) { .id = id, .ttl_ms = 60000 });
}

static struct blob *revert(uint64_t to)
{
    return program_of((struct kv_op) { KV_REVERT, SCOPE_PREFIX, .as_of = to });
}

static struct blob *keyed(const char *key, struct blob *command /* takes */)
{
    const struct idempotency idempotency = { .key = slice_text(key), .window_ms = 60000 };
    struct blob *out = command_encode_idempotent(&idempotency, blob_slice(command));
    blob_unref(command);
    return out;
}

static struct blob *import(enum import_action action, uint64_t revision, struct kv_page *items)
{
    struct blob *command = command_encode_import(
        &(struct import_step) { action, 1, 1, revision, kv_page_slice(items) });
    kv_page_clear(items);
    return command;
}

static uint64_t expected_charge(const struct blob *command)
{
    static struct kv_op ops[PROGRAM_OPS_MAX];
    struct command decoded;
    ck_assert_int_eq(command_decode(blob_slice(command), ops, &decoded), OK);
    return statemachine_expected_charge(m.sm, &decoded);
}

/* With one byte less it changes nothing. */
static void expect_charge(struct blob *command /* takes */, uint64_t charge)
{
    ck_assert_uint_gt(charge, 0);
    leave_room((int64_t)charge - 1);
    uint64_t before = charged(), digest = statemachine_digest(m.sm);
    expect(blob_ref(command), ERR_NO_SPACE);
    ck_assert_uint_eq(m.result.needed_bytes, charge);
    ck_assert_uint_eq(charged(), before);
    ck_assert_uint_eq(statemachine_digest(m.sm), digest);
    leave_room((int64_t)charge);
    expect(command, OK);
    ck_assert_uint_eq(charged(), before + charge);
    expect_verified(&m);
}

static void expect_predicted_charge(struct blob *command /* takes */)
{
    expect_charge(command, expected_charge(command));
}

START_TEST(a_command_needs_exactly_its_charge)
{
    struct kv_op ops[] = { op_set("b", "1"), op_set("c", "2"), op_set("d", "3") };
    ops[1].lease = 7;
    ops[2].lease = 8;
    ops[2].ttl_ms = 60000;
    machine_init(&m);
    expect_predicted_charge(put("a", "1"));
    expect_predicted_charge(grant(7));
    expect_predicted_charge(batch_of(ops, 3));
    expect_predicted_charge(command_encode_role(&(struct auth_role) { .name = slice_text("r") }));
    expect(command_encode_delete_role(slice_text("r")), OK);
    machine_fini(&m);
    machine_init(&m); /* after the first role, each entry changes the digest */
    expect_predicted_charge(
        command_encode_edit(&(struct auth_edit) { EDIT_ADD_ROLE, .role = slice_text("s") }));
    machine_fini(&m);
}
END_TEST

START_TEST(a_step_of_an_import_needs_exactly_its_charge)
{
    static char value[500];
    struct kv_page items = { 0 };
    struct kv_item item = { .key = slice_text("a"),
                            .value = { value, sizeof value },
                            .revision = 2,
                            .value_size = sizeof value,
                            .create_revision = 2,
                            .version = 1 };
    machine_init(&m);
    leave_room(0);
    expect(import(IMPORT_BEGIN, 5, &items), OK);
    kv_page_add(&items, &item);
    expect_predicted_charge(import(IMPORT_LOAD, 5, &items));
    item.key = slice_text("b");
    item.revision = item.create_revision = 6;
    kv_page_add(&items, &item);
    expect_predicted_charge(import(IMPORT_APPEND, 5, &items));
    for (uint64_t id = 1; id <= 2; id++)
        import_add_lease(&items, &(struct lease_info) { .id = id, .ttl_ms = 60000 });
    expect_predicted_charge(import(IMPORT_SET_LEASES, 0, &items));
    machine_fini(&m);
}
END_TEST

START_TEST(a_value_is_charged_even_if_the_command_does_not_carry_it)
{
    const char *value = "a value that is written three more times";
    struct kv_op keep = if_exists(op_set("a", ""));
    keep.keep_value = true;
    machine_init(&m);
    expect(put("a", value), OK);
    uint64_t to_create = charged();
    expect(put("a", value), OK);
    uint64_t to_replace = charged() - to_create;
    ck_assert_uint_lt(to_replace, to_create);
    expect_charge(program_of(keep), to_replace);
    expect(program_of(op_delete("a")), OK);
    expect_charge(revert(2), to_create);
    machine_fini(&m);
}
END_TEST

START_TEST(whatever_frees_space_works_beyond_the_charge_limit_and_the_quota)
{
    struct kv_op leased = op_set("a", "1");
    leased.lease = 7;
    machine_init(&m);
    expect(grant(7), OK);
    expect(program_of(leased), OK);
    set_many(&m, "b", 3);
    set_many(&m, "c", 3);
    expect(command_encode_limits(0, 1), OK);
    uint64_t before = charged();
    expect(revert(3), OK);
    expect(program_of(op_delete("b0000000")), OK);
    expect(command_encode_end_lease(7), OK);
    expect(program_of(op_delete_prefix("b")), OK);
    machine_compact(&m, m.result.revision);
    machine_flush(&m);
    machine_crash(&m, 0);
    struct state_account account = statemachine_account(m.sm);
    ck_assert(account.charged == before && account.charge_limit == 0 && account.quota == 1);
    ck_assert(account.data_bytes == 0 && account.durable.prepaid == 0);
    machine_fini(&m);
}
END_TEST

START_TEST(the_quota_limits_live_data)
{
    machine_init(&m);
    set_quota(2 * ONE_KEY);
    expect(put("a", "1"), OK);
    expect(put("b", "12"), ERR_NO_SPACE);
    ck_assert_uint_eq(m.result.needed_bytes, 0); /* no charge limit would help */
    expect(put("b", "1"), OK);
    expect(grant(7), OK);
    expect(program_of(op_delete("a")), OK);
    expect(put("c", "1"), OK);
    set_quota(0);
    expect(put("d", "1"), OK);
    machine_fini(&m);
}
END_TEST

START_TEST(above_the_quota_data_may_be_replaced_with_no_more)
{
    machine_init(&m);
    expect(put("a", "1"), OK);
    set_quota(1);
    expect(put("a", "12"), ERR_NO_SPACE);
    expect(put("a", "2"), OK);
    struct kv_op ops[] = { op_delete_prefix("a"), op_set("b", "12") };
    expect(batch_of(ops, 2), ERR_NO_SPACE);
    ck_assert_str_eq(value_of(&m, "a"), "2");
    ops[1] = op_set("b", "1");
    expect(batch_of(ops, 2), OK);
    expect(revert(2), OK);
    expect(put("a", ""), OK);
    expect(revert(2), ERR_NO_SPACE);
    machine_fini(&m);
}
END_TEST

/* Its result is stored only if it fits into the overdraft. */
static void expect_overdraft(struct blob *command /* takes */, enum err err)
{
    leave_room(-OVERDRAFT);
    uint64_t before = charged();
    expect(blob_ref(command), ERR_NO_SPACE);
    int64_t needed = (int64_t)m.result.needed_bytes;
    leave_room(needed - OVERDRAFT - 1);
    expect(blob_ref(command), ERR_NO_SPACE);
    leave_room(needed - OVERDRAFT);
    expect(blob_ref(command), err);
    uint64_t after = charged();
    ck_assert(!m.result.replayed && after > before && after <= before + (uint64_t)needed);
    leave_room(-OVERDRAFT);
    expect(command, err);
    ck_assert(m.result.replayed && charged() == after);
}

START_TEST(stored_results_have_an_overdraft_and_short_deletes_need_none)
{
    struct kv_op deletes[SHORT_OPS + 1];
    for (int i = 0; i <= SHORT_OPS; i++)
        deletes[i] = op_delete("k0000001");
    machine_init(&m);
    set_many(&m, "k", 3000);
    ck_assert_uint_gt(charged(), OVERDRAFT);
    expect_overdraft(keyed("value", program_of(op_get("k0000000"))), OK);
    expect_overdraft(keyed("nothing", program_of(op_delete("absent"))), OK);
    expect_overdraft(keyed("failure", program_of(if_exists(op_delete("absent")))),
                     ERR_CONDITION_FAILED);
    expect_overdraft(keyed("long", batch_of(deletes, SHORT_OPS + 1)), OK);
    expect(batch_of(deletes, SHORT_OPS + 1), OK);
    deletes[0] = op_delete("k0000002");
    expect(keyed("short", batch_of(deletes, SHORT_OPS)), OK);
    machine_fini(&m);
}
END_TEST

START_TEST(the_retry_of_an_applied_write_needs_no_space)
{
    struct blob *command = keyed("once", put("a", "1"));
    machine_init(&m);
    ck_assert_uint_gt(expected_charge(command), 0);
    expect(blob_ref(command), OK);
    leave_room(0);
    ck_assert_uint_eq(expected_charge(command), 0);
    expect(command, OK);
    ck_assert(m.result.replayed);
    machine_fini(&m);
}
END_TEST

START_TEST(a_refusal_is_the_same_after_a_crash_at_any_point)
{
    struct kv_op ops[] = { op_set("a", "1"), op_set("b", "1"), op_set("c", "1") };
    for (uint64_t i = 0; i < 3; i++) {
        ops[i].lease = 7 + i;
        ops[i].ttl_ms = 60000;
    }
    bool done = false;
    for (int steps = 1; !done; steps++) {
        struct blob *command = keyed("once", batch_of(ops, 3));
        machine_init(&m);
        m.part = 1;
        set_quota(2 * ONE_KEY);
        uint64_t before = charged();
        const struct record entry = {
            .index = 2, .term = 1, .kind = RAFT_DATA, .payload = blob_slice(command)
        };
        for (int i = 0; i < steps && !done; i++)
            ck_assert_int_eq(
                statemachine_apply_part(m.sm, &entry, &(uint64_t) { 1 }, &m.result, &done), OK);
        machine_flush(&m);
        machine_crash(&m, 0);
        if (!done)
            expect(blob_ref(command), ERR_NO_SPACE);
        ck_assert_uint_eq(charged(), before);
        ck_assert_ptr_null(statemachine_next_lease(m.sm, 0));
        blob_unref(command);
        machine_fini(&m);
    }
}
END_TEST

int main(void)
{
    const TTest *tests[] = { a_command_needs_exactly_its_charge,
                             a_step_of_an_import_needs_exactly_its_charge,
                             a_value_is_charged_even_if_the_command_does_not_carry_it,
                             whatever_frees_space_works_beyond_the_charge_limit_and_the_quota,
                             the_quota_limits_live_data,
                             the_retry_of_an_applied_write_needs_no_space,
                             a_refusal_is_the_same_after_a_crash_at_any_point,
                             above_the_quota_data_may_be_replaced_with_no_more,
                             stored_results_have_an_overdraft_and_short_deletes_need_none };
    return run_tests("charges", tests, sizeof tests / sizeof tests[0], 60);
}
