/* test_flush.c - when applied changes go to the state store, and that work on many keys is done in
 * parts; one node in virtual time. */
#include "tests/node/cluster.h"
#include "tests/support/test.h"

#include <base/limits.h>
#include <node/shared/node_private.h>

#include <stdio.h>
#include <stdlib.h>

enum {
    FLUSH_MS = 1000,        /* of the nodes of tests/node/cluster.c */
    CACHE_ROWS = 80 * 1000, /* small rows for which the nodes' 8 MiB do not suffice... */
    FEW_ROWS = 2 * 1000,    /* ...and for which they do */
    SOON_MS = FLUSH_MS / 20,
};

static void submit(struct cluster *cluster, const struct kv_op *ops, uint32_t n,
                   void (*done)(struct op *), uint32_t *count)
{
    struct op *op = malloc(sizeof *op);
    *op = (struct op){
        .type = OP_WRITE, .deadline_ms = cluster_now(cluster) + 5000, .done = done, .user = count
    };
    op->write.command = command_encode_program(ops, n);
    node_submit(cluster_node(cluster, 0), op);
}

static void written(struct op *op)
{
    ck_assert_int_eq(op->err, OK);
    ++*(uint32_t *)op->user;
    op_clear(op);
    free(op);
}

/* Sets `n` new keys; done when this returns. */
static void set_keys(struct cluster *cluster, uint32_t *next, uint32_t n)
{
    static char names[BATCH_OPS_ORDINARY][16];
    static struct kv_op ops[BATCH_OPS_ORDINARY];
    uint32_t batches = 0, done = 0;
    while (n > 0) {
        uint32_t size = n < BATCH_OPS_ORDINARY ? n : BATCH_OPS_ORDINARY;
        for (uint32_t i = 0; i < size; i++) {
            snprintf(names[i], sizeof names[i], "%08u", (*next)++);
            ops[i] = (struct kv_op){ .type = KV_SET,
                                     .key = slice_text(names[i]),
                                     .value = slice_text("v") };
        }
        submit(cluster, ops, size, written, &done);
        batches++;
        n -= size;
    }
    uint64_t end = cluster_now(cluster) + SOON_MS;
    while (done < batches)
        ck_assert(cluster_step(cluster, end));
}

static struct node_status status(struct cluster *cluster)
{
    struct node_status now;
    node_status(cluster_node(cluster, 0), &now);
    return now;
}

static struct cluster *flushed_node(void)
{
    struct cluster *cluster = cluster_new(
        &(struct cluster_options){ .n = 1, .seed = 3, .disk_min_ms = 1, .disk_max_ms = 1 });
    ck_assert_int_eq(cluster_await_leader(cluster), 0);
    cluster_run(cluster, 2 * FLUSH_MS);
    ck_assert_uint_eq(status(cluster).durable, status(cluster).applied);
    return cluster;
}

TEST(memory_pressure_triggers_an_early_flush)
{
    struct cluster *cluster = flushed_node();
    uint32_t next = 0;
    uint64_t before = status(cluster).durable;
    set_keys(cluster, &next, FEW_ROWS);
    cluster_run(cluster, SOON_MS);
    ck_assert_uint_eq(status(cluster).durable, before);
    set_keys(cluster, &next, CACHE_ROWS);
    cluster_run(cluster, SOON_MS);
    ck_assert_uint_gt(status(cluster).durable, before);
    cluster_free(cluster);
}

TEST(an_idle_node_flushes_early)
{
    struct cluster *cluster = flushed_node();
    uint32_t next = 0;
    set_keys(cluster, &next, 1);
    ck_assert_uint_lt(status(cluster).durable, status(cluster).applied);
    cluster_run(cluster, FLUSH_MS / 10 + SOON_MS);
    ck_assert_uint_eq(status(cluster).durable, status(cluster).applied);
    cluster_free(cluster);
}

TEST(lone_small_writes_share_a_flush_and_large_ones_do_not_wait)
{
    enum { INTERVALS = 20, WRITES_PER_INTERVAL = 5, BURST = 4 };
    struct cluster *cluster = flushed_node();
    uint32_t next = 0, flushes = 0;
    for (uint32_t i = 0; i < INTERVALS * WRITES_PER_INTERVAL; i++) {
        uint64_t before = status(cluster).durable;
        set_keys(cluster, &next, 1);
        cluster_run(cluster, FLUSH_MS / WRITES_PER_INTERVAL);
        flushes += status(cluster).durable > before;
    }
    ck_assert_uint_ge(flushes, INTERVALS);
    ck_assert_uint_le(flushes, INTERVALS + BURST);
    for (uint32_t i = 0; i < 2 * BURST; i++) {
        set_keys(cluster, &next, FEW_ROWS);
        raft_index written_index = status(cluster).applied; /* a new charge limit may follow it */
        cluster_run(cluster, FLUSH_MS / 10 + SOON_MS);
        ck_assert_uint_ge(status(cluster).durable, written_index);
    }
    cluster_free(cluster);
}

/* ---- work on many keys */

static void ended(struct op *op)
{
    ++*(uint32_t *)op->user;
}

static void ended_first(struct op *op)
{
    ck_assert_uint_eq(*(uint32_t *)op->user, 0);
    ck_assert_uint_eq(op->list.page.n, 10);
    op_clear(op);
}

TEST(a_large_count_does_not_block_other_requests)
{
    struct cluster *cluster = flushed_node();
    uint32_t next = 0, counted = 0;
    set_keys(cluster, &next, 50000);
    struct op quick = { .type = OP_LIST,
                        .list.query = { .prefix = slice_text("0"), .count_only = true },
                        .done = ended,
                        .user = &counted,
                        .deadline_ms = cluster_now(cluster) + 1000 };
    struct op ops[] = { quick, quick };
    node_submit(cluster_node(cluster, 0), &ops[0]);
    node_submit(cluster_node(cluster, 0), &ops[1]);
    quick.list.query.prefix = slice_text("0000000");
    quick.done = ended_first;
    node_submit(cluster_node(cluster, 0), &quick);
    while (counted < 2)
        ck_assert(cluster_step(cluster, quick.deadline_ms));
    ck_assert_ptr_null(quick.list.query.prefix.data); /* ended_first has run */
    for (int i = 0; i < 2; i++) {
        ck_assert_int_eq(ops[i].err, OK);
        ck_assert_uint_eq(ops[i].list.page.n, 50000);
        op_clear(&ops[i]);
    }
    cluster_free(cluster);
}

static void refused(struct op *op)
{
    ck_assert_int_eq(op->err, ERR_CONDITION_FAILED);
    ended(op);
    op_clear(op);
    free(op);
}

TEST(expensive_deletes_do_not_starve_other_writes)
{
    enum { DELETES = 5 };
    struct cluster *cluster = flushed_node();
    const struct kv_op ops[] = {
        { .type = KV_DELETE, .scope = SCOPE_PREFIX, .key = slice_text("0") },
        { .type = KV_DELETE, .key = slice_text("0"), .condition = CONDITION_EXISTS },
    };
    uint32_t next = 0, failed = 0;
    set_keys(cluster, &next, 20000);
    for (int i = 0; i < DELETES; i++)
        submit(cluster, ops, 2, refused, &failed);
    set_keys(cluster, &next, 1);
    ck_assert_uint_le(failed, 1);
    while (failed < DELETES)
        ck_assert(cluster_step(cluster, cluster_now(cluster) + 1000));
    ck_assert_uint_eq(status(cluster).keys, 20001);
    cluster_free(cluster);
}

/* A delete of this many keys is more than moderately expensive. */
enum { EXPENSIVE_DELETE_KEYS = 5000 };

static const struct kv_op failing_delete[] = {
    { .type = KV_DELETE, .scope = SCOPE_PREFIX, .key = { "0", 1 } },
    { .type = KV_DELETE, .key = { "0", 1 }, .condition = CONDITION_EXISTS },
};

/* Makes a program go through the log. */
static const struct kv_op no_change = { .type = KV_DELETE, .key = { "absent", 6 } };

static uint32_t outcomes[ERR_COUNT];

static void count_outcome(struct op *op)
{
    outcomes[op->err]++;
    op_clear(op);
    free(op);
}

static void transfer(struct cluster *cluster, uint32_t to)
{
    struct client_op op;
    client_transfer(cluster, (uint32_t)cluster_await_leader(cluster), &op, cluster_id(cluster, to),
                    2000);
    client_wait(&op);
    ck_assert_int_eq(cluster_await_leader(cluster), (int)to);
}

/* Node 0 follows node 1, and forwards `n` expensive deletes. */
static struct cluster *cluster_with_expensive_deletes(uint32_t n)
{
    struct cluster *cluster = cluster_new(&(struct cluster_options){ .n = 3,
                                                                     .seed = 3,
                                                                     .delay_min_ms = 1,
                                                                     .delay_max_ms = 1,
                                                                     .disk_min_ms = 1,
                                                                     .disk_max_ms = 1 });
    uint32_t next = 0;
    cluster_run(cluster, 2000);
    transfer(cluster, 1);
    set_keys(cluster, &next, EXPENSIVE_DELETE_KEYS);
    memset(outcomes, 0, sizeof outcomes);
    for (uint32_t i = 0; i < n; i++)
        submit(cluster, failing_delete, 2, count_outcome, NULL);
    cluster_run(cluster, 5);
    return cluster;
}

TEST(a_new_leader_throttles_the_expensive_writes_that_it_had_forwarded)
{
    struct cluster *cluster = cluster_with_expensive_deletes(100);
    transfer(cluster, 0);
    cluster_run(cluster, 100);
    ck_assert_uint_lt(outcomes[ERR_CONDITION_FAILED], 20);
    cluster_run(cluster, 4000);
    ck_assert_uint_eq(outcomes[ERR_CONDITION_FAILED], 100);
    cluster_free(cluster);
}

TEST(a_stopping_leader_leaves_expensive_writes_to_its_successor)
{
    struct cluster *cluster = cluster_with_expensive_deletes(100);
    node_stop(cluster_node(cluster, 1), 5000);
    cluster_run(cluster, 50);
    ck_assert_int_ne(cluster_leader(cluster), 1);
    cluster_run(cluster, 4000);
    ck_assert_uint_eq(outcomes[ERR_CONDITION_FAILED], 100);
    cluster_free(cluster);
}

TEST(a_flood_of_expensive_deletes_does_not_starve_other_writes)
{
    static char value[PAGE_BYTES_MAX];
    const struct kv_op large[] = {
        { .type = KV_SET, .key = slice_text("k"), .value = slice_of(value, sizeof value) },
        { .type = KV_GET, .key = slice_text("k") }
    };
    struct cluster *cluster = flushed_node();
    uint32_t next = 0, answers = 0;
    set_keys(cluster, &next, EXPENSIVE_DELETE_KEYS);
    memset(outcomes, 0, sizeof outcomes);
    for (uint32_t i = 0; i < EXPENSIVE_WRITES_MAX * 2 / 3 + 10; i++) /* the rest is for others */
        submit(cluster, failing_delete, 2, count_outcome, NULL);
    /* Wait until all deletes have been tried as moderately expensive, and wait in their last queue.
     */
    while (outcomes[ERR_CONDITION_FAILED] < EXPENSIVE_WRITES_MAX / MODERATE_GROUP_MAX)
        ck_assert(cluster_step(cluster, cluster_now(cluster) + 1000));
    ck_assert_uint_eq(outcomes[ERR_OVERLOADED], 10);
    outcomes[ERR_CONDITION_FAILED] = 0;
    submit(cluster, large, 2, written, &answers);
    set_keys(cluster, &next, 1);
    while (answers == 0)
        ck_assert(cluster_step(cluster, cluster_now(cluster) + 1000));
    ck_assert_uint_le(outcomes[ERR_CONDITION_FAILED], 2);
    cluster_free(cluster);
}

static struct state_store_ops warm_store;

/* Its pages are evicted as soon as they arrive. */
static enum err cold_get(struct state_store *store, enum state_table table, struct slice key,
                         struct slice *value)
{
    store->pages_requested += store->no_wait;
    return store->no_wait ? ERR_OVERLOADED : warm_store.get(store, table, key, value);
}

static void note_end(struct op *op)
{
    op->user = op;
}

LOOP_TEST(a_cold_get_waits_for_pages_until_its_deadline_or_eight_times, 0, 2)
{
    struct cluster *cluster = flushed_node();
    struct node *node = cluster_node(cluster, 0);
    struct op get = { .type = OP_GET,
                      .get.key = slice_text("absent"),
                      .deadline_ms = cluster_now(cluster) + 1000,
                      .done = note_end };
    struct state_store_ops cold_store = warm_store = *node->state->ops;
    cold_store.get = cold_get;
    node->state->ops = &cold_store;
    node_submit(node, &get);
    for (int i = 0; i < 200; i++) {
        cluster_run(cluster, 10);
        node->state->pages_fetched = _i ? node->state->pages_requested : 0;
        node_on_storage(node);
    }
    ck_assert_ptr_nonnull(get.user);
    ck_assert_int_eq(get.err, _i ? ERR_KEY_NOT_FOUND : ERR_TIMEOUT);
    ck_assert_uint_eq(node->state->pages_requested, _i ? 8 : 1);
    op_clear(&get);
    cluster_free(cluster);
}

TEST(long_programs_do_not_starve_other_writes)
{
    enum { OPS = BATCH_OPS_MODERATE + 2 };
    static struct kv_op ops[OPS];
    struct cluster *cluster = flushed_node();
    uint32_t next = 0, applied = 0;
    for (int i = 0; i < OPS; i++)
        ops[i] = (struct kv_op){ .type = KV_SET, .key = slice_text("k") };
    for (int i = 0; i < 5; i++)
        submit(cluster, ops, OPS, written, &applied);
    set_keys(cluster, &next, 1);
    ck_assert_uint_le(applied, 2);
    cluster_run(cluster, 1000);
    ck_assert_uint_eq(applied, 5);
    cluster_free(cluster);
}

LOOP_TEST(comparisons_on_a_large_value_do_not_starve_other_writes, 0, 2)
{
    static char value[600 * 1000];
    const struct kv_op set = { .type = KV_SET,
                               .key = slice_text("k"),
                               .value = slice_of(value, sizeof value) };
    const struct kv_op ops[] = {
        { .type = KV_GUARD,
          .scope = _i ? SCOPE_PREFIX : SCOPE_KEY,
          .key = set.key,
          .aspect = ASPECT_VALUE,
          .relation = RELATION_NE },
        { .type = KV_GUARD, .key = set.key, .aspect = ASPECT_VALUE, .relation = RELATION_NE },
        { .type = KV_DELETE, .key = set.key, .condition = CONDITION_REVISION },
    };
    struct cluster *cluster = flushed_node();
    uint32_t next = 0, stored = 0, failed = 0;
    submit(cluster, &set, 1, written, &stored);
    cluster_run(cluster, SOON_MS);
    for (int i = 0; i < 5; i++)
        submit(cluster, ops, 3, refused, &failed);
    set_keys(cluster, &next, 1);
    ck_assert_uint_le(failed, 1);
    cluster_run(cluster, 1000);
    ck_assert_uint_eq(failed, 5);
    cluster_free(cluster);
}

/* How long `n` expensive deletes take.  Time passes while the node works. */
static uint64_t expensive_deletes_ms(uint32_t n, bool others_write)
{
    struct cluster *cluster =
        cluster_new(&(struct cluster_options){ .n = 1,
                                               .seed = 3,
                                               .disk_min_ms = 1,
                                               .disk_max_ms = 1,
                                               .slow_turns = 20,
                                               .write_buffer_bytes = 256 << 20 });
    uint32_t next = 0, failed = 0;
    ck_assert_int_eq(cluster_await_leader(cluster), 0);
    while (next < 30000)
        set_keys(cluster, &next, 1000);
    enum { GUARDS = 16 }; /* the cost lies in these: a trial foresees that the delete fails */
    struct kv_op ops[GUARDS + 2] = { [GUARDS] = failing_delete[0], failing_delete[1] };
    for (int i = 0; i < GUARDS; i++)
        ops[i] = (struct kv_op){ KV_GUARD, SCOPE_PREFIX, .key = failing_delete[0].key,
                                 .aspect = ASPECT_VERSION, .relation = RELATION_NE };
    uint64_t began = cluster_now(cluster);
    for (uint32_t i = 0; i < n; i++)
        submit(cluster, ops, GUARDS + 2, refused, &failed);
    while (failed < n) {
        if (others_write)
            set_keys(cluster, &next, 1);
        cluster_run(cluster, 1);
    }
    uint64_t took = cluster_now(cluster) - began;
    cluster_free(cluster);
    return took;
}

TEST(other_writes_delay_expensive_deletes_but_the_delays_do_not_add_up)
{
    ck_assert_uint_gt(expensive_deletes_ms(3, true), 2 * expensive_deletes_ms(3, false));
    ck_assert_uint_lt(expensive_deletes_ms(20, true), expensive_deletes_ms(20, false) + 1500);
}

/* A set that is submitted behind them is not applied behind them. */
TEST(gets_of_large_values_in_batches_do_not_starve_other_writes)
{
    enum { GETS = 20, SIZE = 64 * 1024 };
    static char value[SIZE];
    struct cluster *cluster = flushed_node();
    const struct kv_op set = { .type = KV_SET,
                               .key = slice_text("large"),
                               .value = slice_of(value, SIZE) };
    const struct kv_op get = { .type = KV_GET, .key = slice_text("large") };
    const struct kv_op stored[] = { no_change, get, get }, own[] = { set, get, get };
    uint32_t next = 0, stores = 0, answers = 0;
    submit(cluster, &set, 1, written, &stores);
    while (stores == 0)
        ck_assert(cluster_step(cluster, cluster_now(cluster) + 1000));
    for (int i = 0; i < GETS; i++)
        submit(cluster, i % 2 ? stored : own, 3, written, &answers);
    set_keys(cluster, &next, 1);
    ck_assert_uint_le(answers, 1);
    while (answers < GETS)
        ck_assert(cluster_step(cluster, cluster_now(cluster) + 1000));
    cluster_free(cluster);
}

TEST(transactions_over_many_keys_do_not_starve_other_writes)
{
    enum { EACH = 5 };
    static char value[1000];
    struct cluster *cluster = flushed_node();
    const struct kv_op compare[] = { { .type = KV_GUARD,
                                       .scope = SCOPE_PREFIX,
                                       .key = slice_text("0"),
                                       .aspect = ASPECT_VERSION,
                                       .relation = RELATION_EQ,
                                       .number = 1 },
                                     no_change };
    const struct kv_op list[] = { { KV_GET, SCOPE_PREFIX, slice_text("large"), .number = 100 },
                                  no_change };
    const struct kv_op few[] = { { KV_GET, SCOPE_PREFIX, slice_text("0"), .number = 3 },
                                 no_change };
    uint32_t next = 0, answers = 0, quick = 0, stored = 0;
    char names[100][16];
    struct kv_op sets[100];
    set_keys(cluster, &next, 5000);
    for (int i = 0; i < 100; i++) {
        snprintf(names[i], sizeof names[i], "large%d", i);
        sets[i] = (struct kv_op){ .type = KV_SET,
                                  .key = slice_text(names[i]),
                                  .value = slice_of(value, sizeof value) };
    }
    submit(cluster, sets, 100, written, &stored);
    while (stored == 0)
        ck_assert(cluster_step(cluster, cluster_now(cluster) + 1000));
    for (int i = 0; i < 2 * EACH; i++)
        submit(cluster, i % 2 ? compare : list, 2, written, &answers);
    submit(cluster, few, 2, written, &quick); /* though there are many keys */
    while (quick == 0)
        ck_assert(cluster_step(cluster, cluster_now(cluster) + 1000));
    ck_assert_uint_le(answers, 2); /* one of each kind */
    while (answers < 2 * EACH)
        ck_assert(cluster_step(cluster, cluster_now(cluster) + 1000));
    cluster_free(cluster);
}
