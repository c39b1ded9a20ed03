/* test_quotas.c - both sides of each limit of the quotas, and what the model test does not reach:
 * long first counts, locks, large deletes and imports. */
#include "statemachine_fixture.h"
#include "tests/support/test.h"

#include <statemachine/statemachine_charges.h>
#include <statemachine/statemachine_quotas.h>
#include <wire/command/command_auth.h>
#include <wire/command/command_header.h>
#include <wire/command/command_quota.h>
#include <wire/configuration.h>

#include <inttypes.h>

enum {
    KIB = 1024,
    STEP_KEYS = 4096,
    MANY_KEY_BYTES = KEY_OVERHEAD + sizeof "a/0000000" - 1 + 1, /* of set_many(&m, "a/", n) */
    LEASE = 7,
};

static struct machine m;
static char filler[1024 * KIB];

#define expect(command, wanted) ck_assert_int_eq(machine_apply(&m, command)->err, wanted)

static struct blob *quota(const char *prefix, uint64_t max_bytes, uint64_t max_keys)
{
    return command_encode_quota(slice_text(prefix), max_bytes, max_keys);
}

static struct blob *cluster_quota(uint64_t bytes)
{
    return command_encode_limits(CHARGE_LIMIT_UNSET, bytes);
}

static struct blob *put(const char *key, const char *value)
{
    return program_of(op_set(key, value));
}

static void expect_use(uint32_t i, uint64_t bytes, uint64_t keys)
{
    struct quota_info info = statemachine_quota(m.sm, i);
    ck_assert(!info.is_counting);
    ck_assert_uint_eq(info.bytes, bytes);
    ck_assert_uint_eq(info.keys, keys);
    expect_verified(&m);
}

static void finish_counts(void)
{
    while (statemachine_is_counting_quota(m.sm))
        expect(command_encode_count_quota(), OK);
}

static void restart(void)
{
    uint64_t digest = statemachine_digest(m.sm);
    machine_flush_if_needed(&m);
    machine_crash(&m, 0);
    ck_assert_uint_eq(statemachine_digest(m.sm), digest);
    expect_verified(&m);
}

TEST(a_quota_is_exact_and_its_error_describes_it)
{
    static struct kv_result results[PROGRAM_OPS_MAX];
    struct command_result decoded;
    enum { ONE = KEY_OVERHEAD + 4 };
    machine_init(&m);
    expect(put("a/1", "1"), OK);
    expect(quota("a/", 2 * ONE, 0), OK);
    expect(quota("b/", 0, 1), OK);
    expect(put("a/2", "12"), ERR_QUOTA_EXCEEDED);
    struct blob *encoded = result_encode(&m.result);
    ck_assert_int_eq(result_decode(blob_slice(encoded), results, &decoded), OK);
    ck_assert(slice_equal(decoded.failed_quota.prefix, slice_text("a/")));
    ck_assert(decoded.failed_quota.bytes == ONE && decoded.failed_quota.max_bytes == 2 * ONE);
    ck_assert_uint_eq(decoded.failed_quota.needed, ONE + 1);
    ck_assert(decoded.failed_quota.keys == 1 && !decoded.has_too_many_keys);
    blob_unref(encoded);
    expect(put("a/2", "1"), OK);
    expect(put("a", "outside"), OK);
    expect(put("a0", "outside"), OK);
    expect(put("b/1", "1"), OK);
    expect(put("b/1", "longer"), OK);
    expect(put("b/2", ""), ERR_QUOTA_EXCEEDED);
    ck_assert(m.result.has_too_many_keys);
    expect(command_encode_delete_quota(slice_text("b/2")), ERR_NO_QUOTA);
    expect(command_encode_delete_quota(slice_text("b/")), OK);
    expect(put("b/2", ""), OK);
    restart();
    ck_assert_uint_eq(statemachine_n_quotas(m.sm), 1);
    expect_use(0, 2 * ONE, 2);
    machine_fini(&m);
}

TEST(a_rename_works_above_either_quota_in_either_order)
{
    for (int i = 0; i < 2; i++) {
        machine_init(&m);
        expect(put("a/1", "1"), OK);
        expect(i == 0 ? quota("a/", 1, 1) : cluster_quota(1), OK);
        expect(batch_of((struct kv_op[]){ op_set("a/2", "1"), op_delete("a/1") }, 2), OK);
        expect(batch_of((struct kv_op[]){ op_delete("a/2"), op_set("a/3", "1") }, 2), OK);
        expect(batch_of((struct kv_op[]){ op_set("a/4", "12"), op_delete("a/3") }, 2),
               i == 0 ? ERR_QUOTA_EXCEEDED : ERR_CLUSTER_QUOTA);
        ck_assert_str_eq(value_of(&m, "a/3"), "1");
        machine_fini(&m);
    }
}

TEST(there_can_be_a_thousand_prefixes_that_do_not_overlap)
{
    char prefix[QUOTA_PREFIX_MAX + 2] = "";
    machine_init(&m);
    ck_assert_ptr_null(quota("", 1, 1));
    memset(prefix, 'x', QUOTA_PREFIX_MAX + 1);
    ck_assert_ptr_null(quota(prefix, 1, 1));
    prefix[QUOTA_PREFIX_MAX] = '\0';
    expect(quota(prefix, 1, 1), OK);
    for (int i = 1; i < QUOTAS_MAX; i++) {
        snprintf(prefix, sizeof prefix, "%d/", i);
        expect(quota(prefix, 0, 1), OK);
    }
    expect(quota("more/", 0, 1), ERR_TOO_LARGE);
    expect(quota("7/", 0, 1), OK);
    expect(quota("7/a", 0, 1), ERR_QUOTA_OVERLAP);
    expect(quota("99", 0, 1), ERR_QUOTA_OVERLAP);
    ck_assert(slice_equal(m.result.failed_quota.prefix, slice_text("99/")));
    restart();
    for (int i = 2; i < 2 * QUOTAS_MAX; i++) {
        snprintf(prefix, sizeof prefix, "%d/%d", i / 2, i);
        expect(put(prefix, ""), i % 2 == 0 ? OK : ERR_QUOTA_EXCEEDED);
    }
    expect(command_encode_delete_quota(slice_text("7/")), OK);
    expect(quota("more/", 0, 1), OK);
    restart();
    ck_assert_uint_eq(statemachine_n_quotas(m.sm), QUOTAS_MAX);
    machine_fini(&m);
}

/* ---- the first count */

TEST(one_entry_counts_a_limited_number_of_keys)
{
    machine_init(&m);
    set_many(&m, "a/", STEP_KEYS);
    set_many(&m, "b/", STEP_KEYS + 1);
    expect(quota("a/", 0, 1), OK);
    ck_assert(!statemachine_is_counting_quota(m.sm));
    expect(quota("b/", 0, 1), OK);
    ck_assert(statemachine_quota(m.sm, 1).is_counting);
    expect(put("b/new", ""), ERR_QUOTA_EXCEEDED);
    expect(command_encode_count_quota(), OK);
    expect_use(1, (uint64_t)(STEP_KEYS + 1) * MANY_KEY_BYTES, STEP_KEYS + 1);
    machine_fini(&m);
}

static void flush_part(struct machine *machine)
{
    machine_flush_if_needed(machine);
}

/* The keys are long, so that the count has many steps, and a cursor of the largest size. */
TEST(a_count_is_exact_despite_writes_and_restarts_between_its_steps)
{
    enum { KEYS = 300 };
    static char key[KEY_SIZE_MAX + 1];
    uint64_t random = 1, steps = 0;
    machine_init(&m);
    m.part = 500;
    m.between = flush_part;
    memset(key, 'x', KEY_SIZE_MAX);
    for (int i = 0; i < KEYS || statemachine_is_counting_quota(m.sm); i++) {
        uint64_t number = i < KEYS ? (uint64_t)i : next_random(&random) % KEYS;
        key[sprintf(key, "a/%03u", (unsigned)number)] = 'x';
        const struct kv_op fails[] = { op_delete(key), if_exists(op_set("absent", "")) };
        if (i >= KEYS && i % 3 == 0)
            apply_ops(&m, fails, 1 + (uint32_t)i % 2);
        else
            expect(put(key, &"12345"[i % 5]), OK);
        if (i == KEYS - 1)
            expect(quota("a/", 0, 1000), OK);
        if (i < KEYS || i % 20 != 0)
            continue;
        restart();
        expect(command_encode_count_quota(), OK);
        steps++;
    }
    ck_assert_uint_gt(steps, 5);
    expect_use(0, statemachine_account(m.sm).data_bytes, statemachine_keys(m.sm));
    machine_fini(&m);
}

TEST(verifying_finds_a_wrong_count)
{
    const struct state_change wrong = { TABLE_META, slice_text("quota.0"),
                                        slice_text("0 5 85 1 0 0 612f") };
    raft_index applied;
    machine_init(&m);
    expect(quota("a/", 0, 5), OK);
    expect(put("a/1", "1"), OK);
    struct state_job *job = statemachine_seal(m.sm, &applied);
    for (size_t i = 0; i < job->n; i++)
        if (job->changes[i].table == TABLE_META && slice_equal(job->changes[i].key, wrong.key))
            job->changes[i] = wrong;
    m.store->ops->submit(m.store, job);
    machine_drain(&m);
    uint64_t digest = statemachine_digest(m.sm);
    machine_crash(&m, 0);
    ck_assert_int_eq(statemachine_verify(m.sm), ERR_CORRUPT);
    expect(NULL, OK);
    ck_assert_uint_ne(statemachine_digest(m.sm), digest);
    machine_fini(&m);
}

/* ---- large deletes */

static unsigned parts;

static void expect_old_keys(struct machine *machine)
{
    parts++;
    ck_assert_str_eq(value_of(machine, "a/0000000"), "1");
}

TEST(a_refused_transaction_does_not_show_its_large_delete)
{
    machine_init(&m);
    set_many(&m, "a/", 900);
    expect(quota("a/", 1, 0), OK);
    expect(quota("b/", 1, 0), OK);
    m.part = 100;
    m.between = expect_old_keys;
    struct kv_op large = op_set("a/large", "");
    large.value = slice_of(filler, sizeof filler);
    expect(batch_of((struct kv_op[]){ large, op_delete_prefix("a/0") }, 2), ERR_QUOTA_EXCEEDED);
    /* A delete that cannot help is not even begun. */
    const struct kv_op ops[] = { op_set("b/1", ""), op_delete_prefix("a/"), op_set("b/1", "") };
    unsigned with_rollback = parts;
    for (int first = 0; first < 2; first++) {
        parts = 0;
        expect(batch_of(ops + first, 2), ERR_QUOTA_EXCEEDED);
        ck_assert_uint_lt(parts, with_rollback / 4);
    }
    expect_use(0, 900 * (uint64_t)MANY_KEY_BYTES, 900);
    machine_fini(&m);
}

/* ---- allowances */

static void grant(void)
{
    expect(command_encode_lease(&(struct lease_info){ .id = LEASE, .ttl_ms = 60000 }), OK);
}

/* Returns the put of a lock's key that counts as `bytes`.  It is valid until the next call. */
static struct kv_op lock(const char *prefix, uint64_t number, size_t bytes)
{
    static char key[32];
    snprintf(key, sizeof key, "%s%05u/%x", prefix, (unsigned)number, LEASE);
    return (struct kv_op){ .type = KV_SET,
                           .key = slice_text(key),
                           .value = { filler, bytes - KEY_OVERHEAD - strlen(key) },
                           .lease = LEASE };
}

static struct kv_op claim(size_t bytes)
{
    return (struct kv_op){ .type = KV_POP,
                           .scope = SCOPE_PREFIX,
                           .key = slice_text("a/j"),
                           .to = slice_text("a/c"),
                           .value = { filler, bytes - KEY_OVERHEAD - strlen("a/ca/j0000000") },
                           .lease = LEASE };
}

/* Takes locks of `bytes` each until one is refused with `refusal`, and returns their number. */
static uint64_t take_all_locks(const char *prefix, size_t bytes, enum err refusal)
{
    uint64_t n = 0;
    while (apply_one(&m, lock(prefix, n, bytes))->err == OK)
        n++;
    ck_assert_int_eq(m.result.err, refusal);
    return n;
}

TEST(claims_and_then_locks_have_an_allowance_at_a_quota_far_below_the_use)
{
    for (int i = 0; i < 2; i++) {
        enum err refusal = i == 0 ? ERR_QUOTA_EXCEEDED : ERR_CLUSTER_QUOTA;
        machine_init(&m);
        grant();
        set_many(&m, "a/j", 20000);
        expect(i == 0 ? quota("a/", 1, 0) : cluster_quota(1), OK);
        finish_counts();
        restart();
        expect(program_of(claim(256 * KIB + 1)), refusal);
        expect(program_of(claim(256 * KIB)), OK);
        expect(i == 0 ? quota("a/", 1, 0) : cluster_quota(1), OK);
        expect(program_of(claim(100)), refusal);
        expect(program_of(lock("a/l", 0, KEY_OVERHEAD + KIB + 1)), refusal);
        expect(batch_of((struct kv_op[]){ lock("a/l", 0, 100), op_set("a/x", "") }, 2), refusal);
        expect(program_of(lock("a/l", 0, KEY_OVERHEAD + KIB)), OK);
        ck_assert_uint_eq(take_all_locks("a/l", KIB, refusal), (i == 0 ? 1024 : 8192) - 256);
        machine_fini(&m);
    }
}

TEST(the_allowances_limit_the_number_of_keys_too)
{
    machine_init(&m);
    grant();
    set_many(&m, "a/j", 2000);
    expect(quota("a/", 0, 2000), OK);
    for (int i = 0; i < 1024; i++)
        expect(program_of(claim(100)), OK);
    expect(program_of(claim(100)), ERR_QUOTA_EXCEEDED);
    ck_assert_uint_eq(take_all_locks("a/l", 100, ERR_QUOTA_EXCEEDED), 4096 - 1024);
    machine_fini(&m);
}

TEST(a_team_that_uses_up_its_allowance_in_a_full_cluster_leaves_others_their_locks)
{
    machine_init(&m);
    grant();
    expect(quota("a/", 1, 0), OK);
    expect(cluster_quota(1), OK);
    take_all_locks("a/", KIB, ERR_QUOTA_EXCEEDED);
    expect(program_of(lock("b/", 0, 100)), OK);
    struct kv_op no_lock = lock("b/", 1, 100);
    no_lock.key.size--;
    expect(program_of(no_lock), ERR_CLUSTER_QUOTA);
    machine_fini(&m);
}

static struct blob *as_token(uint64_t token, struct blob *command /* takes */)
{
    struct blob *as = command_encode_as_user(token, 0, blob_slice(command));
    blob_unref(command);
    return as;
}

static void add_token(uint64_t id, const char *name)
{
    const struct auth_token token = { .id = id,
                                      .name = slice_text(name),
                                      .digest = { 1 },
                                      .n_roles = 1,
                                      .roles = { slice_text(AUTH_ROOT) } };
    expect(command_encode_token(&token), OK);
}

/* Takes locks of 1 KiB, `per_lease` with each new lease, until the cluster's quota refuses one.
 * Returns their number. */
static uint64_t take_locks_as(uint64_t token, uint64_t per_lease)
{
    char key[48];
    for (uint64_t n = 0;; n++) {
        const struct lease_info lease = { .id = token << 32 | n / per_lease, .ttl_ms = 60000 };
        if (n % per_lease == 0)
            expect(as_token(token, command_encode_lease(&lease)), OK);
        size_t size = (size_t)snprintf(key, sizeof key, "%" PRIu64 "/%" PRIx64, n, lease.id);
        const struct kv_op op = { .type = KV_SET,
                                  .key = slice_of(key, size),
                                  .value = { filler, KIB - KEY_OVERHEAD - size },
                                  .lease = lease.id };
        if (machine_apply(&m, as_token(token, program_of(op)))->err != OK) {
            ck_assert_int_eq(m.result.err, ERR_CLUSTER_QUOTA);
            return n;
        }
    }
}

static const uint64_t LOCKS_PER_LEASE[] = { 1, 64, UINT32_MAX };

LOOP_TEST(a_flood_of_locks_in_a_full_cluster_leaves_a_reserve_to_clients_with_few, 0, 3)
{
    char name[16];
    machine_init(&m);
    for (unsigned token = 1; token <= 10; token++) {
        snprintf(name, sizeof name, "t%u", token);
        add_token(token, name);
    }
    expect(cluster_quota(KIB), OK);
    /* The 129th lease counts as few locks until its fourth key, and so gets two of the reserve. */
    uint64_t from_reserve = LOCKS_PER_LEASE[_i] == 64 ? 2 : 0;
    ck_assert_uint_eq(take_locks_as(1, LOCKS_PER_LEASE[_i]), 1 + 8192 + from_reserve);
    restart();
    /* The reserve has 4 MiB, and ends for each client at 512 locks. */
    for (uint64_t token = 2; token < 10; token++)
        ck_assert_uint_eq(take_locks_as(token, token % 2 == 0 ? 1 : UINT32_MAX),
                          token < 9 ? 512 : 512 - from_reserve);
    ck_assert_uint_eq(take_locks_as(10, 1), 0);
    machine_fini(&m);
}

static void set_version(uint16_t version)
{
    const struct configuration configuration = {
        .members = { .n = 1,
                     .at = { { .id = 1, .voter = true, .incarnation = 9 } },
                     .version = version },
        .raft_addr = { "host:9001" }
    };
    struct blob *payload = configuration_encode(&configuration);
    const struct record entry = { m.last + 1, 1, RAFT_MEMBERS, m.last + 1,
                                  .payload = blob_slice(payload) };
    ck_assert_int_eq(statemachine_apply(m.sm, &entry, &m.result), OK);
    machine_append(&m, NULL);
    blob_unref(payload);
}

TEST(locks_and_claims_work_at_a_quota_that_was_lowered_before_the_upgrade)
{
    struct kv_op large = op_set("large", "");
    large.value = slice_of(filler, sizeof filler);
    machine_init(&m);
    set_version(2);
    grant();
    set_many(&m, "a/j", 1);
    for (size_t i = 0; i < 13; i++) {
        large.key = slice_of("xxxxxxxxxxxxx", i + 1);
        expect(program_of(large), OK);
    }
    expect(cluster_quota(1), OK);
    expect(program_of(lock("a/l", 0, 100)), ERR_CLUSTER_QUOTA);
    set_version(3);
    restart();
    expect(program_of(claim(256 * KIB + 1)), ERR_CLUSTER_QUOTA);
    expect(program_of(claim(256 * KIB)), OK);
    expect(program_of(lock("a/l", 0, 100)), OK);
    machine_fini(&m);
}

/* ---- imports */

enum { IMPORTED_KEYS = 6, IMPORT_MAX_BYTES = 300, IMPORT_MAX_KEYS = 2 };

/* The bytes that the keys "a/0" to "a/2" and "b/3" to "b/5" count as, or 0 if they are absent. */
struct imported {
    uint64_t bytes[IMPORTED_KEYS];
};

static struct quota_info use_under_a(const struct imported *keys)
{
    struct quota_info use = { 0 };
    for (int i = 0; i < IMPORTED_KEYS / 2; i++) {
        use.bytes += keys->bytes[i];
        use.keys += keys->bytes[i] > 0 ? 1 : 0;
    }
    return use;
}

/* Draws a step that may change a key several times, and applies it to `keys`. */
static struct blob *random_step(uint64_t *random, struct imported *keys)
{
    static const char *const names[] = { "a/0", "a/1", "a/2", "b/3", "b/4", "b/5" };
    struct encoded_items items = { 0 };
    bool loads = next_random(random) % 2 == 0;
    uint64_t revision = statemachine_revision(m.sm), n = 1 + next_random(random) % 5;
    for (uint64_t i = 1; i <= n; i++) {
        uint64_t key = next_random(random) % IMPORTED_KEYS;
        struct kv_item item = { .key = slice_text(names[key]),
                                .revision = loads ? revision : revision + i };
        keys->bytes[key] = 0;
        if (next_random(random) % 3 != 0) {
            item.value_size = (uint32_t)(next_random(random) % 100);
            item.value = slice_of(filler, item.value_size);
            item.create_revision = item.revision;
            item.version = 1;
            keys->bytes[key] = KEY_OVERHEAD + item.key.size + item.value.size;
        }
        encoded_items_add(&items, &item);
    }
    struct blob *command = command_encode_import(&(struct import_step){
        loads ? IMPORT_LOAD : IMPORT_APPEND, 1, 1, revision, encoded_items_slice(&items) });
    encoded_items_clear(&items);
    ck_assert_ptr_nonnull(command);
    return command;
}

TEST(a_step_of_an_import_is_judged_by_its_net_effect)
{
    struct imported keys = { 0 };
    uint64_t random = 1, refused = 0;
    machine_init(&m);
    expect(quota("a/", IMPORT_MAX_BYTES, IMPORT_MAX_KEYS), OK);
    expect(command_encode_import(&(struct import_step){ IMPORT_BEGIN, 1, 1, .revision = 1 }), OK);
    for (int i = 0; i < 1000; i++) {
        struct imported after = keys;
        struct blob *step = random_step(&random, &after);
        struct quota_info use = use_under_a(&after);
        bool fits = use.bytes <= IMPORT_MAX_BYTES && use.keys <= IMPORT_MAX_KEYS;
        expect(step, fits ? OK : ERR_QUOTA_EXCEEDED);
        if (fits)
            keys = after;
        refused += fits ? 0 : 1;
        if (i % 50 == 0)
            restart();
        expect_use(0, use_under_a(&keys).bytes, use_under_a(&keys).keys);
    }
    ck_assert_uint_gt(refused, 50);
    expect(command_encode_import(&(struct import_step){ .action = IMPORT_CLEAR, .session = 1 }),
           OK);
    expect_use(0, 0, 0);
    machine_fini(&m);
}
