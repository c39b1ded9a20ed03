/* test_idempotency.c - idempotency keys: repetitions, windows, bounds, crashes. */
#include "statemachine_fixture.h"
#include "tests/support/test.h"

#include <wire/checksum.h>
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
