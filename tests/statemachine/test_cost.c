/* test_cost.c - what reads and large entries cost, in units of work, rows read from
 * the store and bytes of the write buffer.  None of these depends on the speed of the machine. */
#include "statemachine_fixture.h"
#include "tests/statemachine/counting_store.h"
#include "tests/statemachine/model/kv_check.h"
#include "tests/support/test.h"

#include <statemachine/statemachine_charges.h>

#include <sys/param.h>

enum {
    MANY = 300 * 1000,
    CHAIN_ROWS_MAX = 80, /* to find any version of a key */
    CHAIN_WORK_MAX = 2000,
};

static struct counting_store counted;

/* Flushes, and continues with a new state machine whose reads are counted. */
static void restart_counted(struct machine *m)
{
    machine_flush_if_needed(m);
    statemachine_free(m->sm);
    counted = counting_store_of(m->store);
    ck_assert_int_eq(statemachine_new(&counted.base, &m->sm), OK);
}

/* Outside the machine's log, which would keep the command. */
static void apply_unlogged(struct machine *m, struct kv_op op)
{
    struct blob *command = command_encode_program(&op, 1);
    struct record entry = { statemachine_applied(m->sm) + 1, 1, RAFT_DATA, 0,
                            .payload = blob_slice(command) };
    EXPECT(statemachine_apply(m->sm, &entry, &m->result) == OK && m->result.err == OK);
    blob_unref(command);
}

struct cost {
    uint64_t calls, work;
    uint64_t n, first_revision; /* of the result */
};

static struct cost list_cost(struct machine *m, uint64_t revision, struct list_query query)
{
    struct list_result result = { 0 };
    struct kv_item first = { 0 };
    uint64_t work = UINT64_MAX;
    counted = counting_store_of(m->store);
    ck_assert_int_eq(statemachine_list(m->sm, kv_view_at(revision), &query, &result, &work), OK);
    ck_assert(result.complete);
    encoded_items_next(&result.items, &(size_t){ 0 }, &first);
    struct cost cost = { counted.calls, UINT64_MAX - work, result.n, first.revision };
    list_result_clear(&result);
    return cost;
}

/* The key was set in `revision`.  Reads it there, alone and in a list; returns the higher cost. */
static struct cost read_cost(struct machine *m, const char *key, uint64_t revision)
{
    struct kv_item item;
    struct cost cost = list_cost(m, revision, (struct list_query){ .prefix = slice_text(key) });
    ck_assert(cost.n == 1 && cost.first_revision == revision);
    counted.calls = 0;
    ck_assert_int_eq(try_get(m->sm, kv_view_at(revision), key, &item), OK);
    ck_assert_uint_eq(item.revision, revision);
    cost.calls = MAX(cost.calls, counted.calls);
    return cost;
}

/* One page of ten changes, up to this revision. */
static struct cost history_cost(struct machine *m, struct history_query query, uint64_t revision)
{
    struct history_result result = { 0 };
    struct kv_change first = { 0 };
    uint64_t work = UINT64_MAX;
    query.before = kv_view_at(revision);
    query.limit = 10;
    counted = counting_store_of(m->store);
    ck_assert_int_eq(statemachine_history(m->sm, &query, &result, &work), OK);
    ck_assert(result.complete);
    encoded_items_next_change(&result.changes, &(size_t){ 0 }, &first);
    struct cost cost = { counted.calls, UINT64_MAX - work, result.n, first.item.revision };
    history_result_clear(&result);
    return cost;
}

/* The key was set in every even revision.  The cost is bounded in the buffer and in the store. */
static void expect_cheap_versions(struct machine *m)
{
    for (int flushed = 0; flushed < 2; flushed++) {
        for (uint64_t revision = 2; revision < MANY; revision += revision < 300 ? 2 : 9998) {
            struct cost cost = read_cost(m, "hot", revision);
            ck_assert_uint_le(cost.calls, CHAIN_ROWS_MAX);
            ck_assert_uint_le(cost.work, CHAIN_WORK_MAX);
            cost = history_cost(m, (struct history_query){ .key = slice_text("hot") }, revision);
            ck_assert_uint_eq(cost.first_revision, revision);
            ck_assert_uint_le(cost.calls, CHAIN_ROWS_MAX);
            ck_assert_uint_le(cost.work, CHAIN_WORK_MAX);
        }
        restart_counted(m);
    }
}

TEST(old_versions_of_a_hot_key_are_found_without_walking_its_history)
{
    struct machine m;
    machine_init(&m);
    restart_counted(&m);
    for (int i = 0; i < MANY; i++)
        apply_unlogged(&m, op_set("hot", "1"));
    expect_cheap_versions(&m);
    machine_fini(&m);
}

TEST(the_same_holds_for_a_key_that_is_deleted_after_each_put)
{
    struct machine m;
    machine_init(&m);
    restart_counted(&m);
    for (int i = 0; i < MANY; i++)
        apply_unlogged(&m, i % 2 == 0 ? op_set("hot", "1") : op_delete("hot"));
    expect_cheap_versions(&m);
    machine_fini(&m);
}

TEST(a_read_of_the_past_does_not_depend_on_changes_to_other_keys)
{
    struct machine m;
    struct cost costs[2];
    machine_init(&m);
    apply_unlogged(&m, op_set("key", "old"));
    apply_unlogged(&m, op_set("key", "new"));
    for (int round = 0; round < 2; round++) {
        for (int i = 0; i < (round == 0 ? 1000 : MANY); i++)
            apply_unlogged(&m, op_set((char[]){ (char)('A' + i % 50), '\0' }, "1"));
        restart_counted(&m);
        costs[round] = read_cost(&m, "key", 2);
    }
    ck_assert_uint_le(costs[1].calls, costs[0].calls);
    ck_assert_uint_le(costs[1].work, costs[0].work);
    machine_fini(&m);
}

static void expect_cheap_head(struct machine *m)
{
    struct list_query head = { .prefix = slice_text("queue/"), .limit = 1 };
    struct cost cost = list_cost(m, statemachine_revision(m->sm), head);
    ck_assert_uint_eq(cost.n, 1);
    ck_assert_uint_le(cost.calls, 10);
    ck_assert_uint_le(cost.work, 100);
}

TEST(the_head_of_a_queue_is_not_behind_its_deleted_keys)
{
    struct machine m;
    char key[32];
    machine_init(&m);
    restart_counted(&m);
    for (int i = 0; i < MANY; i++) {
        snprintf(key, sizeof key, "queue/%07d", i);
        apply_unlogged(&m, op_set(key, "1"));
        snprintf(key, sizeof key, "queue/%07d", i - 10);
        apply_unlogged(&m, op_delete(key));
    }
    expect_cheap_head(&m); /* all of it is in the write buffer */
    restart_counted(&m);
    expect_cheap_head(&m);
    machine_fini(&m);
}

/* Puts and deletes split and join the gaps (key_gaps.h) between the flushes. */
TEST(a_run_of_unflushed_deletes_is_walked_once_and_hides_no_new_key)
{
    enum { KEYS = 2000, ROUNDS = 2000, HEAD_WORK_MAX = 100 };
    uint64_t random = 1;
    uint64_t revisions[KEYS]; /* 0: the key is deleted */
    char key[16];
    struct machine m;
    machine_init(&m);
    for (int i = 0; i < KEYS; i++) {
        sprintf(key, "k%07d", i);
        revisions[i] = set(&m, key, "1")->revision;
    }
    restart_counted(&m);
    ck_assert_uint_eq(apply_one(&m, op_delete_prefix("k"))->results[0].deleted, KEYS);
    memset(revisions, 0, sizeof revisions);
    for (int round = 0, put = 0; round < ROUNDS; round++) {
        if (round % 3 == 0)
            put = (int)(next_random(&random) % KEYS);
        sprintf(key, "k%07d", put);
        if (round % 3 == 0)
            revisions[put] = set(&m, key, "1")->revision;
        if (round % 3 == 1 && next_random(&random) % 16 != 0 &&
            apply_one(&m, op_delete(key))->err == OK)
            revisions[put] = 0;
        bool descending = next_random(&random) % 2 == 0;
        int from = (int)(next_random(&random) % KEYS), head = descending ? from - 1 : from;
        while (head >= 0 && head < KEYS && revisions[head] == 0)
            head += descending ? -1 : 1;
        sprintf(key, "k%07d", from);
        struct list_query query = { .limit = 1, .keys_only = true, .descending = descending };
        *(descending ? &query.end : &query.start) = slice_text(key);
        for (int again = 0; again < 2; again++) {
            struct cost cost = list_cost(&m, statemachine_revision(m.sm), query);
            EXPECT_EQ(cost.first_revision, head >= 0 && head < KEYS ? revisions[head] : 0);
            EXPECT(!again || cost.work <= HEAD_WORK_MAX);
        }
    }
    machine_fini(&m);
}

TEST(counts_and_lists_of_keys_read_only_the_index)
{
    enum { KEYS = 20000 };
    const struct list_query queries[] = { { .count_only = true }, { .keys_only = true } };
    struct machine m;
    machine_init(&m);
    set_many(&m, "k", KEYS);
    set_many(&m, "gone", KEYS);
    apply_one(&m, op_delete_prefix("gone"));
    restart_counted(&m);
    for (int i = 0; i < 2; i++) {
        struct cost cost = list_cost(&m, statemachine_revision(m.sm), queries[i]);
        /* A count opens a second cursor after its first turn (src/statemachine/mvcc/counts.c). */
        uint64_t cursors = queries[i].count_only ? 2 : 1;
        ck_assert_uint_eq(cost.n, KEYS);
        ck_assert_uint_le(counted.rows[TABLE_KEYS], KEYS + 1 + cursors);
        ck_assert_uint_le(cost.calls, counted.rows[TABLE_KEYS] + cursors);
        ck_assert_uint_ge(cost.work, KEYS);
        ck_assert_uint_le(cost.work, (queries[i].count_only ? 2 : 6) * KEYS);
    }
    machine_fini(&m);
}

/* Counts the keys behind each page of a list at `revision`, as etcd's API does, and returns the
 * work.  The node serves only every `stride`th page.  Other clients write and count meanwhile. */
static uint64_t paged_counts_work(struct machine *m, uint64_t revision, uint64_t keys,
                                  uint64_t stride, bool descending)
{
    enum { PAGE_KEYS = 100 };
    uint64_t work = 0;
    for (uint64_t listed = PAGE_KEYS; listed < keys; listed += stride * PAGE_KEYS) {
        char last[32];
        snprintf(last, sizeof last, "k%07u", (unsigned)(descending ? keys - listed : listed - 1));
        struct list_query query = { .prefix = slice_text("k"),
                                    .after = slice_text(last),
                                    .descending = descending,
                                    .count_only = true };
        struct cost cost = list_cost(m, revision, query);
        ck_assert_uint_eq(cost.n, keys - listed);
        work += cost.work;
        apply_unlogged(m, op_delete(last));
        apply_unlogged(m, op_set(last, "again"));
        cost =
            list_cost(m, statemachine_revision(m->sm), (struct list_query){ .count_only = true });
        ck_assert_uint_eq(cost.n, keys);
    }
    return work;
}

TEST(the_counts_of_a_paged_list_take_linear_work_during_writes)
{
    /* The first page scans the range.  Each key is then counted once more by a derivation, and the
     * competing scans spend as much again.  Without derivations, a key costs 400 units. */
    enum { KEYS = 20000, WORK_PER_KEY_MAX = 20 };
    struct machine m;
    machine_init(&m);
    set_many(&m, "k", KEYS);
    restart_counted(&m);
    for (int i = 0; i < 4; i++) {
        uint64_t revision = statemachine_revision(m.sm);
        ck_assert_uint_le(paged_counts_work(&m, revision, KEYS, i < 2 ? 1 : 3, i % 2 == 1),
                          WORK_PER_KEY_MAX * KEYS);
    }
    machine_fini(&m);
}

TEST(a_count_that_is_repeated_among_writes_reads_only_the_new_changes)
{
    enum { KEYS = 20000, REPEATED_WORK_MAX = 400 };
    const struct list_query all = { .prefix = slice_text("k"), .count_only = true };
    struct machine m;
    machine_init(&m);
    set_many(&m, "k", KEYS);
    ck_assert_uint_ge(list_cost(&m, statemachine_revision(m.sm), all).work, KEYS);
    for (unsigned i = 1; i <= 100; i++) {
        char key[32];
        snprintf(key, sizeof key, "k-%u", i);
        apply_unlogged(&m, op_set(key, "1"));
        apply_unlogged(&m, op_set("other", "1"));
        struct cost cost = list_cost(&m, statemachine_revision(m.sm), all);
        ck_assert_uint_eq(cost.n, KEYS + i);
        ck_assert_uint_le(cost.work, REPEATED_WORK_MAX);
    }
    machine_fini(&m);
}

TEST(a_distant_cached_count_does_not_make_a_count_much_slower_than_a_scan)
{
    enum { KEYS = 2000, OTHER_CHANGES = 20000 };
    const struct list_query all = { .prefix = slice_text("k"), .count_only = true };
    struct machine m;
    machine_init(&m);
    set_many(&m, "k", KEYS);
    uint64_t scan_work = list_cost(&m, statemachine_revision(m.sm), all).work;
    set_many(&m, "other", OTHER_CHANGES);
    struct cost cost = list_cost(&m, statemachine_revision(m.sm), all);
    ck_assert_uint_eq(cost.n, KEYS);
    ck_assert_uint_le(cost.work, 3 * scan_work);
    machine_fini(&m);
}

/* The store needs several searches for each fragment of such a key. */
TEST(a_slice_of_work_passes_few_long_keys)
{
    enum { KEYS = 100 };
    static char key[KEY_SIZE_MAX + 1];
    struct machine m;
    machine_init(&m);
    for (int i = 0; i < KEYS; i++) {
        snprintf(key, sizeof key, "%-*d", KEY_SIZE_MAX, i);
        set(&m, key, "1");
    }
    struct cost cost =
        list_cost(&m, statemachine_revision(m.sm), (struct list_query){ .count_only = true });
    ck_assert_uint_eq(cost.n, KEYS);
    ck_assert_uint_gt(cost.work, 3 * WORK_SLICE);
    machine_fini(&m);
}

TEST(loading_a_state_reads_none_of_its_keys)
{
    struct machine m;
    struct kv_op leased = op_set("", "1");
    uint64_t calls[2];
    machine_init(&m);
    leased.lease = 7;
    machine_apply(&m, command_encode_lease(&(struct lease_info){ .id = 7, .ttl_ms = 5000 }));
    for (int round = 0; round < 2; round++) {
        apply_to_many(&m, leased, "k", round == 0 ? 10 : 20000);
        apply_one(&m, op_delete_prefix("k0000001"));
        restart_counted(&m);
        calls[round] = counted.calls;
    }
    ck_assert_uint_eq(calls[1], calls[0]);
    machine_fini(&m);
}

/* ---- large entries */

enum { LARGE = 200 * 1000, SLICE_BYTES_MAX = WORK_SLICE * WORK_BUFFER_BYTES };

static uint64_t slices;

/* The caller bounds the buffer by flushing between slices, so one slice must add little. */
static void flush_slice(struct machine *m)
{
    slices++;
    EXPECT(statemachine_unsaved_bytes(m->sm) <= SLICE_BYTES_MAX + SLICE_BYTES_MAX / 4);
    machine_flush_if_needed(m);
}

static void begin_large(struct machine *m)
{
    machine_init(m);
    set_many(m, "k", LARGE);
    machine_flush(m);
    m->part = WORK_SLICE;
    m->between = flush_slice;
    slices = 0;
}

static void expect_keys(struct machine *m, uint64_t revision, uint64_t n)
{
    ck_assert_uint_eq(list_cost(m, revision, (struct list_query){ .count_only = true }).n, n);
}

/* Reads see the whole delete as soon as it has begun. */
static void read_and_flush_slice(struct machine *m)
{
    ck_assert_uint_eq(statemachine_readable_index(m->sm), m->last);
    ck_assert_ptr_null(value_of(m, "k0199999"));
    flush_slice(m);
}

TEST(a_large_delete_and_its_sweep_need_a_bounded_write_buffer)
{
    struct machine m;
    begin_large(&m);
    m.between = read_and_flush_slice;
    uint64_t before = statemachine_revision(m.sm);
    uint64_t reserved = statemachine_account(m.sm).durable.prepaid;
    struct state_stats stats[2];
    m.store->ops->stats(m.store, &stats[0]);
    ck_assert_uint_eq(apply_one(&m, op_delete_prefix("k"))->results[0].deleted, LARGE);
    ck_assert_uint_eq(m.result.revision, before + 1);
    flush_slice(&m);
    ck_assert_uint_gt(slices, 10);
    m.store->ops->stats(m.store, &stats[1]);
    ck_assert_uint_le(stats[1].used_bytes, stats[0].used_bytes + reserved);
    expect_keys(&m, before, LARGE);
    expect_keys(&m, before + 1, 0);

    uint64_t revision = set(&m, "last", "1")->revision;
    machine_apply(&m, command_encode_compact(revision));
    for (statemachine_begin_sweep(m.sm, revision); statemachine_is_sweeping(m.sm); flush_slice(&m))
        ck_assert_int_eq(statemachine_sweep(m.sm, &(uint64_t){ WORK_SLICE }), OK);
    ck_assert_uint_eq(count_rows(m.store, TABLE_REVISIONS), 1);
    ck_assert_uint_eq(count_rows(m.store, TABLE_DELETED), 0);
    machine_fini(&m);
}

/* The trial puts the value, which cannot be divided. */
static void flush_trial_and_slices(struct machine *m)
{
    if (slices == 0)
        machine_flush(m);
    flush_slice(m);
}

TEST(rolling_back_a_large_delete_needs_a_bounded_write_buffer)
{
    struct machine m;
    begin_large(&m);
    static char value[VALUE_SIZE_MAX];
    memset(value, 'v', sizeof value - 1);
    machine_apply(&m, command_encode_limits(CHARGE_LIMIT_UNSET, 1));
    uint64_t digest = statemachine_digest(m.sm);
    /* The one failure that a trial does not foresee: the quota. */
    const struct kv_op ops[] = { op_delete_prefix("k00"), op_set("v", value) };
    m.between = flush_trial_and_slices;
    ck_assert_int_eq(apply_ops(&m, ops, 2)->err, ERR_CLUSTER_QUOTA);
    ck_assert_uint_gt(slices, 10);
    flush_slice(&m);
    ck_assert_uint_eq(statemachine_digest(m.sm), digest);
    ck_assert_uint_eq(count_rows(m.store, TABLE_KEYS), LARGE);
    ck_assert_uint_eq(count_rows(m.store, TABLE_REVISIONS), LARGE);
    ck_assert_uint_eq(count_rows(m.store, TABLE_DELETED), 0);
    machine_fini(&m);
}

TEST(a_large_delete_is_not_begun_if_a_later_condition_fails)
{
    struct machine m;
    machine_init(&m);
    set_many(&m, "k", 10 * 1000);
    set(&m, "key", "1");
    restart_counted(&m);
    counted.calls = 0;
    const struct kv_op ops[] = { op_delete_prefix("k"), if_exists(op_get("key")) };
    ck_assert_int_eq(apply_ops(&m, ops, 2)->err, ERR_CONDITION_FAILED);
    ck_assert_uint_le(counted.calls, 20);
    machine_fini(&m);
}

TEST(a_page_of_the_history_is_cheap_however_many_other_changes_there_are)
{
    struct machine m;
    machine_init(&m);
    set(&m, "rare", "1");
    set_many(&m, "k", 10 * 1000);
    apply_one(&m, op_delete("rare"));
    set_many(&m, "k", 10 * 1000);
    restart_counted(&m);
    uint64_t latest = statemachine_revision(m.sm);
    const struct history_query of_key = { .key = slice_text("rare") };
    struct cost cost = history_cost(&m, of_key, latest);
    ck_assert(cost.n == 2 && cost.calls < 10);
    const struct history_query query = { .prefix = slice_text("rare"), .examined_max = 10 * 1000 };
    cost = history_cost(&m, query, latest);
    ck_assert(cost.n == 0 && cost.calls < 200);
    machine_fini(&m);
}

/* A budget for reads that each take a millisecond.  The slice before must have made only a few. */
static uint64_t *cold_slice(void)
{
    static uint64_t work;
    ck_assert_uint_lt(counted.calls, 20);
    counted.calls = 0;
    counted.wait_us = 1000;
    work = WORK_SLICE;
    return &work;
}

TEST(waiting_for_the_disk_ends_a_slice)
{
    struct machine m;
    machine_init(&m);
    for (int i = 0; i < 1000; i++)
        set(&m, (char[]){ 'k', (char)('0' + i % 70), '\0' }, "value");
    machine_apply(&m, command_encode_compact(500));
    restart_counted(&m);
    counted.calls = 0;

    struct list_result count = { 0 }, list = { 0 };
    EXPECT_EQ(statemachine_list(m.sm, latest_view(&m), &(struct list_query){ .count_only = true },
                                &count, cold_slice()),
              OK);
    EXPECT_EQ(
        statemachine_list(m.sm, latest_view(&m), &(struct list_query){ 0 }, &list, cold_slice()),
        OK);
    struct changes_query query = { .bytes_max = SIZE_MAX, .revision_bytes_max = SIZE_MAX };
    struct encoded_items changes = { 0 };
    EXPECT_EQ(
        statemachine_changes(m.sm, &query, &(struct kv_position){ 600, 0 }, &changes, cold_slice()),
        OK);
    statemachine_begin_sweep(m.sm, 500);
    EXPECT_EQ(statemachine_sweep(m.sm, cold_slice()), OK);

    struct kv_op ops[100];
    for (int i = 0; i < 100; i++)
        ops[i] = op_set(&"abcdefghij"[i % 10], "value");
    struct blob *command = batch_of(ops, 100);
    struct record entry = { statemachine_applied(m.sm) + 1, 1, RAFT_DATA, 0,
                            .payload = blob_slice(command) };
    bool done;
    EXPECT(statemachine_apply_part(m.sm, &entry, cold_slice(), &m.result, &done) == OK && !done);
    cold_slice();
    blob_unref(command);
    encoded_items_clear(&changes);
    list_result_clear(&count);
    list_result_clear(&list);
    machine_fini(&m);
}
