/* test_expensive_requests.c - the most expensive requests of each kind ("Testing the units" in
 * docs/internals/PROCESS.md).  Their work is counted in the store, so that a read which the node
 * forgets to charge still shows. */
#include "tests/node/one_node.h"
#include "tests/statemachine/statemachine_fixture.h"
#include "tests/support/test.h"

#include <node/apply/apply_log.h>
#include <node/shared/node_private.h>
#include <statemachine/statemachine_auth.h>
#include <wire/command/command_auth.h>
#include <wire/command/command_header.h>

#include <stdlib.h>
#include <time.h>

enum {
    KEYS = 50 * BATCH_OPS_ORDINARY,
    RANGES = PROGRAM_RANGES_MAX - 1,
    LEASE = 7,
    TOKEN = 9,
    SEARCH = 16, /* units of work */
    /* A write that reads too much is first tried as moderately expensive. */
    MODERATE_ATTEMPT = PROGRAM_READ_MAX / MODERATE_GROUP_MAX,
    PER_KEY = 16 * SEARCH, /* for a request that may take time in proportion to its range */
};

static struct cluster *cluster;
static struct node *node;
static const struct state_store_ops *store;
static uint64_t work, pending;
static struct kv_op ops[BATCH_OPS_MAX];

static enum err count(enum err err, uint64_t units, const struct slice *row)
{
    work += units + (err == OK && row != NULL ? row->size / 256 : 0);
    return err;
}

static enum err get(struct state_store *s, enum state_table t, struct slice key, struct slice *row)
{
    return count(store->get(s, t, key, row), SEARCH, row);
}

static enum err seek(struct state_cursor *c, struct slice from, bool backward, struct slice *key,
                     struct slice *row)
{
    return count(store->seek(c, from, backward, key, row), SEARCH, row);
}

static enum err move(struct state_cursor *c, bool backward, struct slice *key, struct slice *row)
{
    return count(store->move(c, backward, key, row), 1, row);
}

static void iterate(void)
{
    uint64_t before = work;
    cluster_skip_time(cluster, 1);
    node_on_storage(node);
    node_run(node);
    if (work - before > WORK_PER_ITERATION)
        ck_abort_msg("one iteration has read %llu units", (unsigned long long)(work - before));
}

static void flush(void)
{
    apply_demand_flush(node, statemachine_applied(node->sm), 0);
    while (statemachine_has_unflushed(node->sm))
        iterate();
}

static void start(void)
{
    static struct state_store_ops counting;
    cluster = one_node_new(NULL);
    node = cluster_node(cluster, 0);
    node->config.history_bytes = node->config.flush_ms = INT32_MAX;
    counting = *(store = node->state->ops);
    counting.get = get;
    counting.seek = seek;
    counting.move = move;
    node->state->ops = &counting;
}

static void on_done(struct op *op)
{
    (void)op;
    pending--;
}

static void submit(struct op *op)
{
    op->deadline_ms = node_now(node) + INT32_MAX;
    op->done = on_done;
    pending++;
    node_submit(node, op);
}

#define EXPECT_WRITE(command, err, work_max)                                                       \
    do {                                                                                           \
        ck_assert_int_eq(run(command), err);                                                       \
        ck_assert_uint_le(work, work_max);                                                         \
    } while (0)

static enum err run(struct blob *command)
{
    struct op op = { .type = OP_WRITE, .write.command = command };
    work = 0;
    for (submit(&op); pending > 0;)
        iterate();
    op_clear(&op);
    return op.err;
}

static struct slice key_of(uint32_t i)
{
    static char keys[BATCH_OPS_ORDINARY][16];
    sprintf(keys[i % BATCH_OPS_ORDINARY], "k%07u", i);
    return slice_text(keys[i % BATCH_OPS_ORDINARY]);
}

static void fill(uint32_t n, uint64_t lease)
{
    if (lease != 0)
        run(command_encode_lease(&(struct lease_info){ .id = lease, .ttl_ms = INT32_MAX }));
    for (uint32_t i = 0; i < n; i++) {
        ops[i % BATCH_OPS_ORDINARY] =
            (struct kv_op){ KV_SET, .key = key_of(i), .value = { "0", 1 }, .lease = lease };
        if ((i + 1) % BATCH_OPS_ORDINARY == 0)
            ck_assert_int_eq(run(batch_of(ops, BATCH_OPS_ORDINARY)), OK);
    }
    flush();
}

static struct blob *repeat(struct kv_op first, struct kv_op op, uint32_t n)
{
    for (uint32_t i = 0; i <= n; i++)
        ops[i] = i == 0 ? first : op;
    return batch_of(ops, n + 1);
}

/* Holds for every key. */
static struct kv_op guard(enum kv_scope scope, enum kv_aspect aspect)
{
    return (struct kv_op){ KV_GUARD, scope, slice_text("k"), .aspect = aspect,
                           .relation = RELATION_GTE };
}

static struct kv_op list(uint32_t limit)
{
    return (struct kv_op){ KV_GET, SCOPE_PREFIX, slice_text("k"), .number = limit };
}

TEST(comparisons_and_lists_of_many_keys_end_at_a_limit)
{
    const struct kv_op reads[] = { guard(SCOPE_PREFIX, ASPECT_VERSION),
                                   guard(SCOPE_PREFIX, ASPECT_VALUE), list(PAGE_KEYS_MAX) };
    start();
    fill(KEYS, 0);
    for (int i = 0; i < 3; i++)
        EXPECT_WRITE(repeat(op_set("x", ""), reads[i], RANGES), ERR_TOO_LARGE, PROGRAM_READ_MAX);
    EXPECT_WRITE(repeat(op_get("x"), reads[0], RANGES), ERR_TOO_LARGE, PROGRAM_READ_MAX);
    cluster_free(cluster);
}

TEST(counts_numbers_and_claims_end_at_the_limit)
{
    struct kv_op count = guard(SCOPE_PREFIX, ASPECT_COUNT);
    struct kv_op claim = { KV_POP, SCOPE_PREFIX, slice_text("k"), .to = slice_text("c"),
                           .lease = LEASE };
    start();
    fill(KEYS, LEASE);
    EXPECT_WRITE(repeat(op_set("x", ""), count, 1), OK, KEYS / 8); /* decided by the first key */
    count.number = KEYS;
    EXPECT_WRITE(repeat(op_set("x", ""), count, RANGES), ERR_TOO_LARGE, PROGRAM_READ_MAX);
    EXPECT_WRITE(repeat(op_set("x", ""), guard(SCOPE_PREFIX, ASPECT_NUMBER), RANGES), ERR_TOO_LARGE,
                 PROGRAM_READ_MAX);
    EXPECT_WRITE(program_of(claim), OK, PER_KEY);
    for (uint32_t i = 0; i < 4 * BATCH_OPS_ORDINARY; i++) {
        static char names[4 * BATCH_OPS_ORDINARY][16];
        sprintf(names[i], "ck%07u", i);
        ops[i] = op_set(names[i], "");
    }
    ck_assert_int_eq(run(batch_of(ops, 4 * BATCH_OPS_ORDINARY)), OK);
    flush();
    EXPECT_WRITE(repeat(claim, claim, RANGES), ERR_TOO_LARGE, PROGRAM_READ_MAX);
    cluster_free(cluster);
}

/* An ordinary entry may count little, so it must not read more than it counts. */
TEST(a_comparison_reads_no_key_after_the_one_that_decides_it)
{
    struct kv_op guards[] = { guard(SCOPE_PREFIX, ASPECT_COUNT),
                              guard(SCOPE_PREFIX, ASPECT_VERSION),
                              guard(SCOPE_PREFIX, ASPECT_VALUE) };
    guards[1].relation = guards[2].relation = RELATION_LT;
    start();
    fill(BATCH_OPS_ORDINARY, 0);
    for (int i = 0; i < 3; i++) /* one search for the key, and one for its value */
        EXPECT_WRITE(repeat(op_set("x", ""), guards[i], RANGES), OK, (RANGES + 2) * 2 * SEARCH);
    cluster_free(cluster);
}

TEST(the_longest_programs_cost_in_proportion_to_their_operations)
{
    const struct kv_op append = { KV_APPEND, SCOPE_PREFIX, .key = slice_text("q") };
    const struct kv_op add = { KV_ADD, .key = slice_text("n"), .number = 1, .has_max = true,
                               .max = BATCH_OPS_MAX - 1 };
    start();
    EXPECT_WRITE(repeat(append, append, BATCH_OPS_MAX - 1), OK, BATCH_OPS_MAX * PER_KEY);
    EXPECT_WRITE(repeat(add, add, BATCH_OPS_MAX - 1), ERR_OUT_OF_RANGE, BATCH_OPS_MAX * PER_KEY);
    ck_assert_uint_eq(statemachine_keys(node->sm), BATCH_OPS_MAX);
    /* In the trial, each delete searches for each key that the program names. */
    for (uint32_t i = 0; i < BATCH_OPS_MAX; i++)
        ops[i] = i < RANGES ? op_delete_prefix("k") : op_get("k");
    EXPECT_WRITE(batch_of(ops, BATCH_OPS_MAX), ERR_TOO_LARGE, 2 * PROGRAM_READ_MAX);
    cluster_free(cluster);
}

TEST(comparisons_of_the_largest_value_end_at_the_limit)
{
    static char value[VALUE_SIZE_MAX + 1];
    start();
    ck_assert_int_eq(run(program_of(op_set("k", memset(value, 'v', VALUE_SIZE_MAX)))), OK);
    flush();
    EXPECT_WRITE(repeat(op_set("x", ""), guard(SCOPE_KEY, ASPECT_VALUE), BATCH_OPS_ORDINARY - 1),
                 ERR_TOO_LARGE, PROGRAM_READ_MAX + MODERATE_ATTEMPT + WORK_SLICE);
    cluster_free(cluster);
}

TEST(deleted_keys_are_not_visited_for_each_range)
{
    start();
    fill(KEYS, 0);
    run(program_of(op_set("x", "")));
    EXPECT_WRITE(program_of(op_delete_prefix("k")), OK, KEYS * PER_KEY);
    EXPECT_WRITE(repeat(op_set("x", ""), list(1), RANGES), OK, PROGRAM_READ_MAX / 4);
    flush();
    EXPECT_WRITE(repeat(op_delete("x"), guard(SCOPE_PREFIX, ASPECT_VERSION), RANGES), OK, KEYS);
    cluster_free(cluster);
}

TEST(reverts_and_revocations_cost_in_proportion_to_their_keys)
{
    struct kv_op revert = { KV_REVERT, .scope = SCOPE_PREFIX };
    start();
    fill(KEYS, 0);
    revert.as_of = statemachine_revision(node->sm);
    EXPECT_WRITE(program_of(revert), OK, 3 * KEYS);
    fill(KEYS, LEASE);
    EXPECT_WRITE(command_encode_end_lease(LEASE), OK, KEYS * PER_KEY);
    flush();
    EXPECT_WRITE(program_of(revert), OK, KEYS * PER_KEY);
    ck_assert_uint_eq(statemachine_keys(node->sm), KEYS);
    cluster_free(cluster);
}

TEST(touches_and_kept_leases_cost_in_proportion_to_their_operations)
{
    start();
    for (int round = 0; round < 3; round++) {
        for (uint32_t i = 0; i < BATCH_OPS_MAX; i++)
            ops[i] =
                (struct kv_op){ round == 1 ? KV_TOUCH : KV_SET, .key = key_of(i),
                                .lease = round == 0 ? 100 + i : 0,
                                .ttl_ms = round < 2 ? INT32_MAX : 0, .keep_lease = round == 2 };
        EXPECT_WRITE(batch_of(ops, BATCH_OPS_MAX), OK, BATCH_OPS_MAX * 4 * SEARCH);
        flush();
    }
    cluster_free(cluster);
}

/* Gives "user" the most permissions, each for one of the first keys. */
static void permit_each_key(void)
{
    static struct auth_role role = { .n = ROLE_PERMISSIONS_MAX };
    struct auth_token token = { TOKEN, slice_text("user"), .certificate = true,
                                .n_roles = TOKEN_ROLES_MAX };
    for (uint32_t i = 0; i < TOKEN_ROLES_MAX; i++) {
        role.name = token.roles[i] = key_of(i);
        for (uint32_t j = 0; j < role.n; j++)
            role.permissions[j] =
                (struct auth_permission){ GRANT_KEY, ACCESS_WRITE, .key = key_of(i * role.n + j) };
        ck_assert_int_eq(run(command_encode_role(&role)), OK);
    }
    ck_assert_int_eq(run(command_encode_token(&token)), OK);
}

/* The least processor time in which the longest program on one key is authorized. */
static clock_t time_to_authorize(uint32_t key)
{
    struct command command = { .type = COMMAND_PROGRAM,
                               .as = TOKEN,
                               .generation = GENERATION_ANY,
                               .n = BATCH_OPS_MAX,
                               .ops = ops };
    clock_t least = 0;
    ops[0] = (struct kv_op){ KV_ADD, .key = key_of(key) };
    for (uint32_t i = 1; i < BATCH_OPS_MAX; i++)
        ops[i] = ops[0];
    for (int round = 0; round < 5; round++) {
        clock_t begun = clock();
        ck_assert(statemachine_permits(node->sm, &command));
        clock_t taken = clock() - begun;
        least = round == 0 || taken < least ? taken : least;
    }
    ops[BATCH_OPS_MAX - 1].key = slice_text("k");
    ck_assert(!statemachine_permits(node->sm, &command));
    return least;
}

/* Permissions are in memory, so the store cannot count this.  A scan for each operation makes the
 * factor several hundred. */
TEST(the_longest_program_finds_the_last_permission_as_fast_as_the_first)
{
    start();
    permit_each_key();
    clock_t first = time_to_authorize(0),
            last = time_to_authorize(TOKEN_ROLES_MAX * ROLE_PERMISSIONS_MAX - 1);
    printf("authorizing the longest program took %ld and %ld us\n", (long)first, (long)last);
    ck_assert_int_le(last, 20 * first + CLOCKS_PER_SEC / 100);
    cluster_free(cluster);
}

TEST(a_program_authorizes_a_lease_once)
{
    start();
    fill(BATCH_OPS_ORDINARY, LEASE);
    permit_each_key();
    struct blob *puts = batch_of(ops, BATCH_OPS_ORDINARY);
    EXPECT_WRITE(command_encode_as_user(TOKEN, 0, blob_slice(puts)), OK,
                 BATCH_OPS_ORDINARY * PER_KEY);
    blob_unref(puts);
    cluster_free(cluster);
}

static struct blob *put_megabyte(const char *key)
{
    static char value[1000 * 1000 + 1];
    return program_of(op_set(key, memset(value, 'v', sizeof value - 1)));
}

TEST(a_program_that_fails_late_has_changed_little)
{
    const struct kv_op copy = { KV_SET, .key = slice_text("kz"), .condition = CONDITION_EXISTS,
                                .keep_value = true };
    start();
    fill(KEYS, 0);
    run(put_megabyte("kz")); /* the lists reach it only after the delete */
    flush();
    EXPECT_WRITE(repeat(op_delete_prefix("k0"), list(1), 40), ERR_TOO_LARGE, 16 * KEYS);
    ck_assert_int_eq(run(repeat(copy, copy, 160)), ERR_TOO_LARGE);
    EXPECT_WRITE(repeat(op_delete_prefix("k"), list(1), 20), OK, KEYS * PER_KEY);
    cluster_free(cluster);
}

TEST(writes_behind_a_put_in_flight_are_measured_and_applied_once)
{
    enum { TXNS = 8 };
    static struct op writes[TXNS + 2];
    start();
    writes[0].write.command = put_megabyte("k");
    struct blob *txn = repeat(op_set("x", ""), guard(SCOPE_PREFIX, ASPECT_VALUE), 20);
    for (uint32_t i = 1; i <= TXNS; i++) /* each key twice */
        writes[i].write.command = command_encode_idempotent(
            &(struct idempotency){ key_of(i % (TXNS / 2)), .window_ms = 60000 }, blob_slice(txn));
    writes[TXNS + 1].write.command = program_of(op_set("bystander", ""));
    uint64_t before = statemachine_revision(node->sm);
    for (int i = 0; i < TXNS + 2; i++) {
        writes[i].type = OP_WRITE;
        submit(&writes[i]);
    }
    while (pending > 0)
        iterate();
    ck_assert_uint_eq(writes[TXNS + 1].write.result->revision, before + 2);
    ck_assert_uint_eq(statemachine_revision(node->sm), before + 2 + TXNS / 2);
    for (int i = 0; i < TXNS + 2; i++) {
        ck_assert_int_eq(writes[i].err, OK);
        op_clear(&writes[i]);
    }
    blob_unref(txn);
    cluster_free(cluster);
}

TEST(all_kinds_of_work_together_share_one_budget)
{
    enum { EACH = 16 };
    static struct op reads[EACH][5];
    static struct watch_cursor cursors[EACH];
    start();
    fill(KEYS, 0);
    fill(KEYS, LEASE);
    uint64_t revision = statemachine_revision(node->sm) - KEYS / BATCH_OPS_ORDINARY / 2;
    ck_assert_int_eq(run(command_encode_compact(revision)), OK);
    apply_demand_flush(node, 0, revision);
    for (int i = 0; i < EACH; i++) {
        struct op *op = reads[i];
        cursors[i] =
            (struct watch_cursor){ slice_text("z"), .next = kv_view_at(revision), .no_wait = true };
        op[0] = (struct op){ .type = OP_WATCH, .watch.cursor = &cursors[i] };
        op[1] = (struct op){ .type = OP_LIST, .list.query.count_only = true };
        op[2] = (struct op){ .type = OP_LIST, .read.revision = revision };
        op[3] = (struct op){ .type = OP_LEASE_GET, .lease.id = LEASE };
        op[4] = (struct op){
            .type = OP_HISTORY,
            .history.query = { .prefix = slice_text("z"), .limit = 1, .examined_max = UINT64_MAX }
        };
        for (int j = 0; j < 5; j++)
            submit(&op[j]);
    }
    ck_assert_int_eq(run(repeat(op_set("x", ""), guard(SCOPE_PREFIX, ASPECT_VALUE), 4)), OK);
    ck_assert_uint_eq(statemachine_swept(node->sm), revision);
    for (int i = 0; i < 5 * EACH; i++) {
        ck_assert_int_eq(reads[i / 5][i % 5].err, OK);
        op_clear(&reads[i / 5][i % 5]);
    }
    cluster_free(cluster);
}

/* ---- levels and patterns */

/* Returns the iterations that it took.  The caller clears the op. */
static uint64_t read_all(struct op *op)
{
    uint64_t iterations = 0;
    work = 0;
    for (submit(op); pending > 0; iterations++)
        iterate();
    ck_assert_int_eq(op->err, OK);
    return iterations;
}

static void expect_level(struct list_query query, uint64_t revision, uint64_t n, uint64_t work_max)
{
    struct op op = { .type = OP_LIST, .list.query = query, .read.revision = revision };
    op.list.query.delimiter = slice_text("/");
    read_all(&op);
    printf("a level of %llu entries took %llu units\n", (unsigned long long)n,
           (unsigned long long)work);
    ck_assert_uint_eq(op.list.page.n, n);
    ck_assert_uint_le(work, work_max);
    op_clear(&op);
}

/* HOLDFAST_TREE_KEYS sets the size of the tree. */
TEST(one_level_of_ten_folders_costs_about_ten_gets)
{
    enum { FOLDERS = 10, BATCH = 1000 };
    static char keys[BATCH][24];
    uint32_t n = (uint32_t)test_setting("HOLDFAST_TREE_KEYS", 20 * BATCH);
    start();
    for (uint32_t i = 0; i < n; i++) {
        sprintf(keys[i % BATCH], "%u/%u%07u", i / (n / FOLDERS), i % 2, i);
        ops[i % BATCH] = op_set(keys[i % BATCH], "");
        if ((i + 1) % BATCH == 0)
            ck_assert_int_eq(run(batch_of(ops, BATCH)), OK);
    }
    flush();
    struct op one_get = { .type = OP_GET, .get.key = slice_text(keys[0]) };
    read_all(&one_get);
    op_clear(&one_get);
    uint64_t gets = FOLDERS * work;
    printf("%u keys: ten gets took %llu units\n", n, (unsigned long long)gets);
    expect_level((struct list_query){ 0 }, 0, FOLDERS, gets);
    expect_level((struct list_query){ .descending = true }, 0, FOLDERS, gets);
    expect_level((struct list_query){ .count_only = true }, 0, FOLDERS, gets);
    expect_level((struct list_query){ .after = slice_text("4/") }, 0, FOLDERS / 2, gets);

    /* Deleted keys lie in front of the live ones of a folder, as in a queue. */
    run(program_of(op_delete_prefix("3/0")));
    uint64_t past = statemachine_revision(node->sm);
    run(program_of(op_delete_prefix("5/")));
    flush();
    expect_level((struct list_query){ 0 }, 0, FOLDERS - 1, gets);
    expect_level((struct list_query){ 0 }, past, FOLDERS, 2 * gets);
    cluster_free(cluster);
}

/* Matching reads nothing from the store, so the iterations show whether it is charged. */
TEST(the_slowest_pattern_is_matched_in_slices)
{
    enum { LONG_KEYS = 128, UNITS = LONG_KEYS * KEY_SIZE_MAX / 16 * (PATTERN_SIZE_MAX / 64) };
    static char keys[LONG_KEYS][KEY_SIZE_MAX + 1], text[PATTERN_SIZE_MAX];
    start();
    for (int i = 0; i < LONG_KEYS; i++) {
        sprintf((char *)memset(keys[i], 'a', KEY_SIZE_MAX) + KEY_SIZE_MAX - 3, "%03d", i);
        ops[i] = op_set(keys[i], "");
    }
    ck_assert_int_eq(run(batch_of(ops, LONG_KEYS)), OK);
    flush();
    for (int i = 0; i < PATTERN_SIZE_MAX; i++)
        text[i] = "*a"[i % 2];
    struct slice match = slice_of(text, sizeof text);
    struct watch_cursor cursor = { .match = match, .next = { 1, 0 }, .no_wait = true };
    struct op reads[] = {
        { .type = OP_LIST, .list.query = { .match = match } },
        { .type = OP_LIST, .list.query = { .match = match, .count_only = true } },
        { .type = OP_LIST, .list.query = { .match = match, .delimiter = slice_text("aa") } },
        { .type = OP_WATCH, .watch.cursor = &cursor },
    };
    for (int i = 0; i < 4; i++) {
        ck_assert_uint_ge(read_all(&reads[i]), UNITS / WORK_PER_ITERATION);
        ck_assert_uint_eq(i < 3 ? reads[i].list.page.n : reads[i].watch.changes.size, 0);
        op_clear(&reads[i]);
    }
    cluster_free(cluster);
}

/* Each permission is a leap. */
TEST(a_level_visits_only_what_the_most_permissions_allow)
{
    enum { PERMISSIONS = TOKEN_ROLES_MAX * ROLE_PERMISSIONS_MAX };
    start();
    fill(4 * BATCH_OPS_MAX, 0);
    permit_each_key();
    struct op op = { .type = OP_LIST,
                     .credential = { CREDENTIAL_CERTIFICATE, .name = "user" },
                     .list.query = { .delimiter = slice_text("/"), .count_only = true } };
    read_all(&op);
    ck_assert_uint_eq(op.list.page.n, PERMISSIONS);
    ck_assert_uint_le(work, PERMISSIONS * 3 * SEARCH);
    op_clear(&op);
    cluster_free(cluster);
}

/* More watches are woken than an iteration serves, so scans find most of them awake. */
TEST(watches_end_on_time_while_their_pattern_rejects_every_change)
{
    enum { WATCHES = 2000, WRITES_MAX = 100 };
    static struct op watches[WATCHES];
    static struct watch_cursor cursors[WATCHES];
    start();
    read_all(&(struct op){ .type = OP_BARRIER }); /* the node has caught up */
    uint64_t first = statemachine_revision(node->sm) + 1;
    for (int i = 0; i < WATCHES; i++) {
        cursors[i] = (struct watch_cursor){ .match = slice_text("*z"), .next = { first, 0 } };
        watches[i] = (struct op){ .type = OP_WATCH, .watch.cursor = &cursors[i] };
        submit(&watches[i]);
    }
    for (int i = 0; i < WRITES_MAX && pending > 0; i++) {
        struct op put = { .type = OP_WRITE, .write.command = program_of(op_set("k", "")) };
        for (submit(&put); put.write.result == NULL;)
            iterate();
        op_clear(&put);
        for (int j = 0; j < WATCHES && i == 1; j++) /* the first change is dispatched */
            watches[j].deadline_ms = node_now(node);
    }
    ck_assert_uint_eq(pending, 0);
    for (int i = 0; i < WATCHES; i++) {
        ck_assert(watches[i].err == OK && watches[i].watch.changes.size == 0);
        ck_assert_uint_gt(cursors[i].next.revision, first);
        op_clear(&watches[i]);
    }
    cluster_free(cluster);
}
