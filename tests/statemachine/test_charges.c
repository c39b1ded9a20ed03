/* test_charges.c - both sides of each rule of the charge limit and the quota. */
#include "statemachine_fixture.h"
#include "tests/support/test.h"

#include <auth/role_edits.h>
#include <statemachine/statemachine_charges.h>
#include <statemachine/statemachine_leases.h>
#include <wire/command/command_auth.h>
#include <wire/command/command_header.h>

enum {
    RESULT_OVERDRAFT = 512 * 1024,
    DELETE_OVERDRAFT = 768 * 1024,
    CLAIM_OVERDRAFT = 256 * 1024,
    RESULTS_ALWAYS_STORED = 256 * 1024,
    RESULT_RESERVE_MAX = 6 * 1024 * 1024,
    ONE_KEY = KEY_OVERHEAD + 2,
};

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
    return command_encode_lease(&(struct lease_info){ .id = id, .ttl_ms = 60000 });
}

static struct blob *revert(uint64_t to)
{
    return program_of((struct kv_op){ KV_REVERT, SCOPE_PREFIX, .as_of = to });
}

static struct blob *keyed(const char *key, struct blob *command /* takes */)
{
    const struct idempotency idempotency = { .key = slice_text(key), .window_ms = 60000 };
    struct blob *out = command_encode_idempotent(&idempotency, blob_slice(command));
    blob_unref(command);
    return out;
}

static struct blob *import(enum import_action action, uint64_t revision,
                           struct encoded_items *items)
{
    struct blob *command = command_encode_import(
        &(struct import_step){ action, 1, 1, revision, encoded_items_slice(items) });
    encoded_items_clear(items);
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

TEST(a_command_needs_exactly_its_charge)
{
    struct kv_op ops[] = { op_set("b", "1"), op_set("c", "2"), op_set("d", "3") };
    ops[1].lease = 7;
    ops[2].lease = 8;
    ops[2].ttl_ms = 60000;
    machine_init(&m);
    expect_predicted_charge(put("a", "1"));
    expect_predicted_charge(grant(7));
    expect_predicted_charge(batch_of(ops, 3));
    expect_predicted_charge(command_encode_role(&(struct auth_role){ .name = slice_text("r") }));
    expect(command_encode_delete_role(slice_text("r")), OK);
    machine_fini(&m);
    machine_init(&m); /* after the first role, each entry changes the digest */
    expect_predicted_charge(
        command_encode_edit(&(struct auth_edit){ EDIT_ADD_ROLE, .role = slice_text("s") }));
    machine_fini(&m);
}

TEST(a_step_of_an_import_needs_exactly_its_charge)
{
    static char value[500];
    struct encoded_items items = { 0 };
    struct kv_item item = { .key = slice_text("a"),
                            .value = { value, sizeof value },
                            .revision = 2,
                            .value_size = sizeof value,
                            .create_revision = 2,
                            .version = 1 };
    machine_init(&m);
    leave_room(0);
    expect(import(IMPORT_BEGIN, 5, &items), OK);
    encoded_items_add(&items, &item);
    expect_predicted_charge(import(IMPORT_LOAD, 5, &items));
    item.key = slice_text("b");
    item.revision = item.create_revision = 6;
    encoded_items_add(&items, &item);
    expect_predicted_charge(import(IMPORT_APPEND, 5, &items));
    for (uint64_t id = 1; id <= 2; id++)
        import_add_lease(&items, &(struct lease_info){ .id = id, .ttl_ms = 60000 });
    expect_predicted_charge(import(IMPORT_SET_LEASES, 0, &items));
    machine_fini(&m);
}

TEST(a_value_is_charged_even_if_the_command_does_not_carry_it)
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

TEST(whatever_frees_space_works_beyond_the_charge_limit_and_the_quota)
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

TEST(the_quota_limits_live_data)
{
    machine_init(&m);
    set_quota(2 * ONE_KEY);
    expect(put("a", "1"), OK);
    expect(put("b", "12"), ERR_CLUSTER_QUOTA);
    ck_assert_uint_eq(m.result.needed_bytes, 0); /* no charge limit would help */
    expect(put("b", "1"), OK);
    expect(grant(7), OK);
    expect(program_of(op_delete("a")), OK);
    expect(put("c", "1"), OK);
    set_quota(0);
    expect(put("d", "1"), OK);
    machine_fini(&m);
}

TEST(above_the_quota_data_may_be_replaced_with_no_more)
{
    machine_init(&m);
    expect(put("a", "1"), OK);
    set_quota(1);
    expect(put("a", "12"), ERR_CLUSTER_QUOTA);
    expect(put("a", "2"), OK);
    struct kv_op ops[] = { op_delete_prefix("a"), op_set("b", "12") };
    expect(batch_of(ops, 2), ERR_CLUSTER_QUOTA);
    ck_assert_str_eq(value_of(&m, "a"), "2");
    ops[1] = op_set("b", "1");
    expect(batch_of(ops, 2), OK);
    expect(revert(2), OK);
    expect(put("a", ""), OK);
    expect(revert(2), ERR_CLUSTER_QUOTA);
    machine_fini(&m);
}

static int64_t result_reserve(void)
{
    if (statemachine_has_unflushed(m.sm))
        machine_flush(&m);
    return (int64_t)statemachine_account(m.sm).durable.result_reserve;
}

/* Stores a result of a little more than `size` bytes. */
static const struct command_result *store_result(const char *idempotency_key, size_t size)
{
    static char value[RESULTS_ALWAYS_STORED];
    struct state_account before = statemachine_account(m.sm);
    expect(command_encode_limits(CHARGE_LIMIT_UNSET, 0), OK);
    expect(
        program_of((struct kv_op){ KV_SET, .key = slice_text("large"), .value = { value, size } }),
        OK);
    expect(command_encode_limits(before.charge_limit, 0), OK);
    return machine_apply(&m, keyed(idempotency_key, program_of(op_get("large"))));
}

/* The command's result is stored only if it fits into the overdraft. */
static void expect_overdraft(struct blob *command /* takes */, int64_t overdraft, enum err err)
{
    leave_room(-overdraft);
    uint64_t before = charged(), revision = statemachine_revision(m.sm);
    expect(blob_ref(command), ERR_IDEMPOTENCY_FULL);
    int64_t needed = (int64_t)m.result.needed_bytes;
    leave_room(needed - overdraft - 1);
    expect(blob_ref(command), ERR_IDEMPOTENCY_FULL);
    ck_assert_uint_eq(statemachine_revision(m.sm), revision);
    leave_room(needed - overdraft);
    expect(blob_ref(command), err);
    uint64_t after = charged();
    ck_assert(!m.result.replayed && after > before && after <= before + (uint64_t)needed);
    leave_room(-overdraft);
    expect(command, err);
    ck_assert(m.result.replayed && charged() == after);
}

TEST(results_of_deletes_have_a_larger_overdraft_than_others)
{
    struct kv_op deletes[100];
    for (int i = 0; i < 100; i++)
        deletes[i] = op_delete("k0000001");
    machine_init(&m);
    set_many(&m, "k", 300);
    for (int i = 0; i < 3; i++) /* so that the charge limit can be set far enough below the total */
        store_result("first", RESULTS_ALWAYS_STORED);
    expect(grant(7), OK);
    ck_assert_uint_gt(charged(), DELETE_OVERDRAFT + (uint64_t)result_reserve());

    expect_overdraft(keyed("value", program_of(op_get("k0000000"))), RESULT_OVERDRAFT, OK);
    expect_overdraft(keyed("nothing", program_of(op_delete("absent"))), RESULT_OVERDRAFT, OK);
    expect_overdraft(keyed("failure", program_of(if_exists(op_delete("absent")))), RESULT_OVERDRAFT,
                     ERR_CONDITION_FAILED);
    expect_overdraft(keyed("one", program_of(op_delete("k0000000"))),
                     DELETE_OVERDRAFT + result_reserve(), OK);
    expect_overdraft(keyed("long", batch_of(deletes, 100)), DELETE_OVERDRAFT + result_reserve(),
                     OK);
    expect_overdraft(keyed("lease", command_encode_end_lease(7)),
                     DELETE_OVERDRAFT + result_reserve(), OK);
    expect_overdraft(keyed("prefix", program_of(op_delete_prefix("k"))),
                     DELETE_OVERDRAFT + result_reserve(), OK);

    leave_room(0);
    expect(keyed("put", put("a", "1")), ERR_NO_SPACE);
    machine_fini(&m);
}

TEST(a_few_results_are_stored_at_any_charge_limit)
{
    machine_init(&m);
    set_many(&m, "k", 5000);
    expect(command_encode_limits(0, 0), OK);
    ck_assert_int_eq(store_result("first", RESULTS_ALWAYS_STORED - 2000)->err, OK);
    machine_flush(&m);
    machine_crash(&m, 0);
    ck_assert_int_eq(store_result("second", 2000)->err, ERR_IDEMPOTENCY_FULL);
    ck_assert_int_eq(store_result("second", 1000)->err, OK);
    machine_fini(&m);
}

TEST(the_reserve_for_results_grows_with_the_keys_up_to_a_limit)
{
    machine_init(&m);
    ck_assert_int_eq(result_reserve(), 0);
    set_many(&m, "k", 100);
    int64_t reserve = result_reserve();
    uint64_t before = charged();
    expect(keyed("once", program_of(op_delete("k0000000"))), OK);
    ck_assert_int_ge(reserve - result_reserve(), (int64_t)(charged() - before));
    set_many(&m, "k", 20000);
    ck_assert_int_eq(result_reserve(), RESULT_RESERVE_MAX);
    machine_fini(&m);
}

TEST(a_claim_may_exceed_the_quota_and_the_charge_limit_a_little)
{
    const struct kv_op claim = { KV_POP, SCOPE_PREFIX, .key = slice_text("j"),
                                 .to = slice_text("c"), .lease = 7 };
    machine_init(&m);
    set_many(&m, "j", 5000);
    for (int i = 0; i < 8; i++) /* so that the charge limit can be set far enough below the total */
        store_result("first", RESULTS_ALWAYS_STORED);
    expect(grant(7), OK);
    static char value[CLAIM_OVERDRAFT];
    struct kv_op large = claim;
    large.value = slice_of(value, CLAIM_OVERDRAFT - KEY_OVERHEAD - strlen("cj0000000") + 1);
    set_quota(statemachine_account(m.sm).data_bytes);
    expect(program_of(large), ERR_CLUSTER_QUOTA);
    large.value.size--;
    expect(program_of(large), OK);

    int64_t overdraft = DELETE_OVERDRAFT + result_reserve() + CLAIM_OVERDRAFT;
    ck_assert_uint_gt(charged(), (uint64_t)overdraft);
    leave_room(-overdraft);
    expect(program_of(claim), ERR_NO_SPACE);
    leave_room((int64_t)m.result.needed_bytes - overdraft);
    expect(program_of(claim), OK);
    machine_fini(&m);
}

static uint64_t expected_charge_of(const struct kv_op *ops, uint32_t n)
{
    struct blob *command = batch_of(ops, n);
    uint64_t charge = expected_charge(command);
    blob_unref(command);
    return charge;
}

TEST(a_transaction_that_may_only_delete_is_expected_to_need_no_space)
{
    struct kv_op txn[] = {
        { KV_GUARD, .key = slice_text("a"), .aspect = ASPECT_VERSION, .relation = RELATION_GT,
          .skip = 2 },
        op_delete("a"),
        { KV_SKIP, .skip = 1 },
        op_set("a", "1"),
    };
    machine_init(&m);
    ck_assert_uint_eq(expected_charge_of(txn, 4), 0);
    txn[1] = op_set("a", "1");
    txn[3] = op_delete("a");
    ck_assert_uint_eq(expected_charge_of(txn, 4), 0);
    txn[3] = op_get("a");
    ck_assert_uint_gt(expected_charge_of(txn, 4), 0);
    ck_assert_uint_gt(expected_charge_of((struct kv_op[]){ op_delete("a"), op_set("b", "1") }, 2),
                      0);
    machine_fini(&m);
}

TEST(the_retry_of_an_applied_write_needs_no_space)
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

TEST(a_refusal_is_the_same_after_a_crash_at_any_point)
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
                statemachine_apply_part(m.sm, &entry, &(uint64_t){ 1 }, &m.result, &done), OK);
        machine_flush(&m);
        machine_crash(&m, 0);
        if (!done)
            expect(blob_ref(command), ERR_CLUSTER_QUOTA);
        ck_assert_uint_eq(charged(), before);
        ck_assert_ptr_null(statemachine_next_lease(m.sm, 0));
        blob_unref(command);
        machine_fini(&m);
    }
}
