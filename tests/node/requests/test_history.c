/* test_history.c - how much history the nodes keep, when they sweep, and what a delete of many
 * keys does to reads and to memory; real nodes in virtual time. */
#include "tests/node/cluster.h"
#include "tests/support/test.h"

#include <node/apply/flush_policy.h>
#include <node/shared/node_private.h>
#include <statemachine/statemachine_compaction.h>
#include <wire/command/command.h>

#include <stdio.h>
#include <stdlib.h>

enum {
    NODES = 3,
    SWEPT_MS = 10 * 1000, /* after a compaction, unless a read holds the sweep back */
    MINUTE_MS = 60 * 1000,
    VALUE = 500,
    CHANGE_BYTES_MAX = 2 * VALUE, /* that a put of such a value adds to the history */
};

static struct cluster *cluster;
static uint32_t leader;

static void start(struct cluster_options options)
{
    options.n = NODES;
    options.seed = 7;
    options.delay_min_ms = options.delay_max_ms = 1;
    options.disk_min_ms = options.disk_max_ms = 2;
    cluster = cluster_new(&options);
    cluster_run(cluster, 2000);
    ck_assert_int_ge(cluster_leader(cluster), 0);
    leader = (uint32_t)cluster_leader(cluster);
}

static struct statemachine *state_of(uint32_t node)
{
    return node_statemachine(cluster_node(cluster, node));
}

/* ---- requests */

static void on_done(struct op *op)
{
    op->user = NULL;
}

static void submit(uint32_t node, struct op *op)
{
    op->deadline_ms = cluster_now(cluster) + MINUTE_MS;
    op->done = on_done;
    op->user = op;
    node_submit(cluster_node(cluster, node), op);
}

static bool is_done(struct cluster *unused, void *op)
{
    (void)unused;
    return ((struct op *)op)->user == NULL;
}

static enum err finish(struct op *op)
{
    ck_assert(cluster_run_until(cluster, is_done, op, 2 * MINUTE_MS));
    op_clear(op);
    return op->err;
}

static void must_apply(struct blob *command)
{
    struct op op = { .type = OP_WRITE, .write.command = command };
    submit(leader, &op);
    ck_assert_int_eq(finish(&op), OK);
}

/* Returns the last revision. */
static uint64_t overwrite(uint32_t times)
{
    static const char value[VALUE];
    const struct kv_op set = { KV_SET, .key = slice_text("k"), .value = slice_of(value, VALUE) };
    while (times-- > 0)
        must_apply(command_encode_program(&set, 1));
    return statemachine_revision(state_of(leader));
}

static enum err get(uint32_t node, const char *key, struct read_point read)
{
    struct op op = { .type = OP_GET, .get.key = slice_text(key), .read = read };
    submit(node, &op);
    return finish(&op);
}

static enum err new_read(uint32_t node, uint64_t revision)
{
    return get(node, "k", (struct read_point){ .revision = revision });
}

static enum err resumed_read(uint32_t node, uint64_t revision)
{
    return get(node, "k", (struct read_point){ .revision = revision, .resumed = true });
}

static void history_begins_at(uint64_t revision)
{
    for (uint32_t i = 0; i < NODES; i++) {
        ck_assert_int_eq(new_read(i, revision), OK);
        ck_assert_int_eq(new_read(i, revision - 1), ERR_COMPACTED);
    }
}

/* ---- compaction */

TEST(the_history_keeps_its_size_and_little_more)
{
    enum { SIZE = 100 * VALUE };
    start((struct cluster_options){ .history_bytes = SIZE });
    while (statemachine_history_bytes(state_of(leader)) < SIZE)
        overwrite(1);
    cluster_run(cluster, SWEPT_MS);
    ck_assert_uint_eq(statemachine_compacted(state_of(leader)), 0);
    for (int round = 0; round < 40; round++) {
        overwrite(7);
        cluster_run(cluster, 1500);
        ck_assert_uint_ge(statemachine_history_bytes(state_of(leader)), SIZE);
        ck_assert_uint_le(statemachine_history_bytes(state_of(leader)), SIZE + SIZE / 7 + 1);
    }
    cluster_run(cluster, 2 * SWEPT_MS);
    uint64_t compacted = statemachine_compacted(state_of(leader));
    history_begins_at(compacted);
    for (uint32_t i = 0; i < NODES; i++)
        ck_assert_uint_eq(statemachine_horizon(state_of(i)), compacted);
    cluster_free(cluster);
}

TEST(the_state_as_of_the_history_age_stays_readable)
{
    enum { AGE_MS = 40 * 1000 };
    start((struct cluster_options){ .history_age_ms = AGE_MS });
    uint64_t old = overwrite(5);
    cluster_run(cluster, AGE_MS - 1000);
    ck_assert_uint_eq(statemachine_compacted(state_of(leader)), 0);
    uint64_t recent = overwrite(5);
    cluster_run(cluster, AGE_MS / 4);
    history_begins_at(old);
    cluster_run(cluster, AGE_MS);
    history_begins_at(recent);
    cluster_free(cluster);
}

TEST(age_does_not_limit_the_history_by_default)
{
    start((struct cluster_options){ 0 });
    overwrite(5);
    cluster_set_clocks(cluster, UINT64_C(48) * 60 * MINUTE_MS);
    overwrite(5);
    cluster_run(cluster, MINUTE_MS);
    ck_assert_int_eq(new_read(leader, 2), OK);
    cluster_free(cluster);
}

enum { SMALL_MAP = 400 * VALUE };

/* Writes five times as much as these followers can hold. */
static void overwrite_with_small_followers(uint32_t n)
{
    enum { RESERVE = (1024 + 3 * 64) * 4096 }; /* and the steps that a full node keeps free */
    start((struct cluster_options){ 0 });
    for (uint32_t i = 1; i <= n; i++) {
        cluster_crash(cluster, (leader + i) % NODES, 0);
        cluster_set_state_map(cluster, (leader + i) % NODES, RESERVE + SMALL_MAP);
        cluster_restart(cluster, (leader + i) % NODES);
        cluster_run(cluster, 1000);
    }
    overwrite(SMALL_MAP / CHANGE_BYTES_MAX / 4);
    cluster_run(cluster, SWEPT_MS);
    ck_assert_uint_eq(statemachine_compacted(state_of(leader)), 0); /* there is no shortage yet */
    for (int round = 0; round < 100; round++) {
        overwrite(20);
        cluster_run(cluster, 1000);
    }
}

TEST(the_history_shrinks_for_a_majority_that_is_short_of_space_but_not_for_a_minority)
{
    overwrite_with_small_followers(1);
    ck_assert_uint_eq(statemachine_compacted(state_of(leader)), 0);
    cluster_free(cluster);
    overwrite_with_small_followers(2);
    ck_assert_uint_lt(statemachine_history_bytes(state_of(leader)), 3 * SMALL_MAP);
    ck_assert_uint_gt(statemachine_history_bytes(state_of(leader)), SMALL_MAP / 8);
    cluster_free(cluster);
}

/* ---- holds */

/* A follower is reading revision 3, which then is compacted.  Returns that follower. */
static uint32_t compact_under_a_read(void)
{
    start((struct cluster_options){ 0 });
    uint32_t reader = (leader + 1) % NODES;
    uint64_t latest = overwrite(10);
    ck_assert_int_eq(resumed_read(reader, 3), OK);
    must_apply(command_encode_compact(latest));
    history_begins_at(latest);
    return reader;
}

TEST(a_read_that_makes_progress_holds_back_the_sweep_for_five_minutes)
{
    uint32_t reader = compact_under_a_read();
    uint64_t compacted_ms = cluster_now(cluster);
    cluster_run(cluster, SWEPT_MS);
    ck_assert_int_eq(resumed_read(leader, 3), ERR_COMPACTED); /* a hold is local */
    while (resumed_read(reader, 3) == OK) {
        ck_assert_uint_lt(cluster_now(cluster), compacted_ms + 5 * MINUTE_MS + SWEPT_MS);
        cluster_run(cluster, 25 * 1000);
    }
    ck_assert_uint_ge(cluster_now(cluster), compacted_ms + 5 * MINUTE_MS);
    ck_assert_int_eq(resumed_read(reader, 3), ERR_COMPACTED);
    cluster_free(cluster);
}

TEST(a_sweep_that_is_demanded_waits_until_a_read_pauses)
{
    uint32_t reader = compact_under_a_read();
    struct op op = { .type = OP_BARRIER,
                     .read.min_swept_revision = statemachine_compacted(state_of(reader)) };
    submit(reader, &op);
    for (int i = 0; i < 20; i++) {
        cluster_run(cluster, 500);
        ck_assert_int_eq(resumed_read(reader, 3), OK);
    }
    ck_assert(cluster_run_until(cluster, is_done, &op, 2500));
    ck_assert_int_eq(finish(&op), OK);
    cluster_free(cluster);
}

TEST(a_read_that_has_stopped_loses_its_hold_within_a_minute)
{
    uint32_t reader = compact_under_a_read();
    cluster_run(cluster, 29 * 1000);
    ck_assert_uint_le(statemachine_horizon(state_of(reader)), 3);
    cluster_run(cluster, 31 * 1000 + SWEPT_MS);
    ck_assert_int_eq(resumed_read(reader, 3), ERR_COMPACTED);
    cluster_free(cluster);
}

/* Only a snapshot takes the view from a read that is making progress.  Seed 6192 of the simulator
 * has that scene.  Here the view is moved instead, between two steps of the read. */
TEST(a_list_of_the_present_begins_again_if_it_loses_its_view)
{
    uint32_t reader = compact_under_a_read();
    cluster_run(cluster, MINUTE_MS + SWEPT_MS);
    struct op op = { .type = OP_LIST,
                     .read.consistency = CONSISTENCY_SERIALIZABLE,
                     .read.max_stale_ms = UINT64_MAX,
                     .list.query.limit = 1 };
    submit(reader, &op);
    ck_assert(!is_done(cluster, &op));
    op.read.view = kv_view_at(3);
    ck_assert(cluster_run_until(cluster, is_done, &op, 1000));
    ck_assert_uint_eq(op.list.page.n, 1);
    ck_assert_int_eq(finish(&op), OK);
    cluster_free(cluster);
}

/* ---- when a sweep begins */

TEST(a_read_can_wait_for_the_sweep_which_then_begins_at_once)
{
    start((struct cluster_options){ 0 });
    uint64_t latest = overwrite(10), began_ms = cluster_now(cluster);
    uint32_t follower = (leader + 1) % NODES;
    must_apply(command_encode_compact(latest));
    struct op op = { .type = OP_BARRIER, .read.min_swept_revision = latest };
    submit(follower, &op);
    ck_assert_int_eq(finish(&op), OK);
    ck_assert_uint_eq(statemachine_durable_swept(state_of(follower)), latest);
    ck_assert_uint_lt(cluster_now(cluster) - began_ms, 500);
    ck_assert_uint_lt(statemachine_swept(state_of(leader)), latest);
    cluster_free(cluster);
}

TEST(a_large_compaction_is_not_swept_later_because_a_small_one_came_first)
{
    start((struct cluster_options){ 0 });
    uint64_t latest = overwrite(1000);
    cluster_run(cluster, MINUTE_MS);
    must_apply(command_encode_compact(3));
    cluster_run(cluster, 2000);
    ck_assert_uint_eq(statemachine_horizon(state_of(leader)), 0);
    must_apply(command_encode_compact(latest));
    cluster_run(cluster, 2000);
    ck_assert_uint_eq(statemachine_swept(state_of(leader)), latest);
    cluster_free(cluster);
}

/* ---- a delete that is much larger than the cache */

enum { CACHE = 512 * 1024, KEYS = 20 * 1000, BATCH = 500 };

/* It fails by the quota, which a trial does not foresee. */
static struct blob *delete_all(bool fails)
{
    static char value[KEYS * 2 * KEY_OVERHEAD];
    const struct kv_op ops[] = {
        { KV_DELETE, SCOPE_PREFIX, .key = slice_text("many/") },
        { KV_SET, .key = slice_text("v"), .value = slice_of(value, sizeof value) },
    };
    return command_encode_program(ops, fails ? 2 : 1);
}

static void start_with_many_keys(void)
{
    static char names[BATCH][16];
    static struct kv_op sets[BATCH];
    start((struct cluster_options){ .write_buffer_bytes = CACHE });
    overwrite(1);
    for (uint32_t key = 0; key < KEYS; key++) {
        snprintf(names[key % BATCH], sizeof names[0], "many/%05u", key);
        sets[key % BATCH] = (struct kv_op){ KV_SET, .key = slice_text(names[key % BATCH]) };
        if (key % BATCH == BATCH - 1)
            must_apply(command_encode_program(sets, BATCH));
    }
    cluster_run(cluster, 2000);
}

static bool all_are_applying(struct cluster *unused, void *arg)
{
    (void)unused, (void)arg;
    for (uint32_t i = 0; i < NODES; i++)
        if (!statemachine_is_applying(state_of(i)))
            return false;
    return true;
}

static void begin_delete(struct op *op, bool fails)
{
    cluster_node(cluster, leader)->config.quota = fails ? KEYS * 2 * KEY_OVERHEAD : 0;
    *op = (struct op){ .type = OP_WRITE, .write.command = delete_all(fails) };
    submit(leader, op);
    ck_assert(cluster_run_until(cluster, all_are_applying, NULL, 1000));
}

static bool has_lasting_fault(struct cluster *unused, void *node)
{
    (void)unused;
    return ((struct node *)node)->modes.has_lasting_fault;
}

/* The node that holds the request is the former leader, or a follower that has forwarded it. */
LOOP_TEST(a_long_delete_gets_its_result_from_a_node_that_lags_after_a_change_of_leader, 0, 2)
{
    struct op delete = { .type = OP_WRITE, .write.command = delete_all(false) };
    struct client_op transfer;
    start_with_many_keys();
    uint32_t asked = (leader + (uint32_t)_i) % NODES, successor = (leader + 2) % NODES;
    submit(asked, &delete);
    ck_assert(cluster_run_until(cluster, all_are_applying, NULL, 1000));
    cluster_hold_state(cluster, leader, true);
    cluster_hold_state(cluster, asked, true);
    client_transfer(cluster, leader, &transfer, cluster_id(cluster, successor), MINUTE_MS);
    client_wait(&transfer);
    ck_assert_int_eq(transfer.err, OK);
    ck_assert(
        cluster_run_until(cluster, has_lasting_fault, cluster_node(cluster, asked), MINUTE_MS));
    cluster_run(cluster, 1000);
    cluster_hold_state(cluster, asked, false);
    ck_assert_int_eq(finish(&delete), OK);
    cluster_free(cluster);
}

TEST(linearizable_reads_continue_during_a_long_delete)
{
    const struct kv_op set = { KV_SET, .key = slice_text("later") };
    struct op delete,
        later = { .type = OP_WRITE, .write.command = command_encode_program(&set, 1) };
    start_with_many_keys();
    uint64_t before = statemachine_revision(state_of(leader));
    begin_delete(&delete, false);
    submit(leader, &later); /* reads do not wait for this one either */
    cluster_run(cluster, 20);
    for (uint32_t i = 0; i < NODES; i++) {
        ck_assert_int_eq(get(i, "k", (struct read_point){ 0 }), OK);
        ck_assert_int_eq(get(i, "many/19999", (struct read_point){ 0 }), ERR_KEY_NOT_FOUND);
        ck_assert_int_eq(get(i, "many/00000", (struct read_point){ .revision = before }), OK);
    }
    ck_assert(all_are_applying(cluster, NULL));
    ck_assert_int_eq(finish(&delete), OK);
    ck_assert_int_eq(finish(&later), OK);
    ck_assert_uint_eq(statemachine_revision(state_of(leader)), before + 2);
    cluster_free(cluster);
}

TEST(no_read_sees_a_long_delete_that_fails_in_the_end)
{
    const struct read_point stale = { .consistency = CONSISTENCY_STALE,
                                      .max_stale_ms = UINT64_MAX };
    struct op delete;
    start_with_many_keys();
    begin_delete(&delete, true);
    for (uint32_t i = 0; !is_done(cluster, &delete); i++) {
        ck_assert_int_eq(get(i % NODES, "many/00000", stale), OK);
        cluster_run(cluster, 5);
    }
    ck_assert_int_eq(finish(&delete), ERR_CLUSTER_QUOTA);
    ck_assert_uint_eq(statemachine_keys(state_of(leader)), KEYS + 1);
    cluster_free(cluster);
}

static void hold_disks(bool held)
{
    for (uint32_t i = 0; i < NODES; i++)
        cluster_hold_disk(cluster, i, held);
}

/* The client sends its next keepalive only when the last one has been answered. */
TEST(a_lease_does_not_expire_while_a_long_entry_delays_its_keepalives)
{
    const struct lease_info lease = { .id = 7, .ttl_ms = LEASE_TTL_MIN_MS };
    struct op delete, keepalive = { .type = OP_KEEPALIVE, .keepalive.lease = lease.id };
    start_with_many_keys();
    must_apply(command_encode_lease(&lease));
    begin_delete(&delete, true);
    hold_disks(true);
    submit(leader, &keepalive);
    cluster_run(cluster, 3 * lease.ttl_ms);
    ck_assert(!is_done(cluster, &keepalive));
    hold_disks(false);
    ck_assert_int_eq(finish(&keepalive), OK);
    ck_assert_int_eq(finish(&delete), ERR_CLUSTER_QUOTA);
    cluster_run(cluster, 3 * lease.ttl_ms);
    ck_assert_ptr_null(statemachine_lease(state_of(leader), lease.id));
    cluster_free(cluster);
}

enum { SEARCHES = 50 };
static struct watch_cursor cursors[SEARCHES + 1];

static void check_searches_have_only_begun(struct op *op)
{
    for (int i = 0; i < SEARCHES; i++)
        ck_assert_uint_lt(cursors[i].next.revision, op->watch.cursor->next.revision - 1);
    on_done(op);
}

TEST(a_recent_change_is_delivered_before_long_searches_of_the_history_end)
{
    static struct op ops[SEARCHES + 1];
    start_with_many_keys();
    uint64_t latest = overwrite(1);
    for (int i = 0; i <= SEARCHES; i++) {
        /* A pattern makes the search long: no key matches, and no index says so. */
        cursors[i] = (struct watch_cursor){ .match = slice_text("*x"), .no_wait = true };
        if (i == SEARCHES)
            cursors[i] = (struct watch_cursor){ .lower = slice_text("k"), .next.revision = latest };
        ops[i] = (struct op){ .type = OP_WATCH, .watch.cursor = &cursors[i] };
        submit(leader, &ops[i]);
    }
    ops[SEARCHES].done = check_searches_have_only_begun;
    for (int i = 0; i <= SEARCHES; i++)
        ck_assert_int_eq(finish(&ops[i]), OK);
    cluster_free(cluster);
}

enum { CONNECTIONS = 5, WATCHES = 4 * CONNECTIONS };
static uint32_t last_connection, changes_of_connection;

static void count_changes_of_connection(struct op *op)
{
    changes_of_connection += op->watch.connection != last_connection;
    last_connection = op->watch.connection;
    on_done(op);
}

TEST(the_watches_of_one_connection_complete_together)
{
    static struct op ops[WATCHES];
    start((struct cluster_options){ 0 });
    /* The second round shows that the node keeps no pointer to a completed watch. */
    for (int round = 0; round < 2; round++) {
        uint64_t next = overwrite(1) + 1;
        for (uint32_t i = 0; i < WATCHES; i++) {
            cursors[i] = (struct watch_cursor){ .lower = slice_text("k"), .next.revision = next };
            ops[i] = (struct op){ .type = OP_WATCH,
                                  .watch = { &cursors[i], .connection = 1 + i % CONNECTIONS } };
            submit(leader, &ops[i]);
            ops[i].done = count_changes_of_connection;
        }
        last_connection = changes_of_connection = 0;
        overwrite(1);
        for (uint32_t i = 0; i < WATCHES; i++)
            ck_assert_int_eq(finish(&ops[i]), OK);
        ck_assert_uint_eq(changes_of_connection, CONNECTIONS);
    }
    cluster_free(cluster);
}

static size_t largest_buffer;

/* Runs the cluster, and watches its write buffers. */
static void run_measured(uint64_t ms)
{
    for (uint64_t end_ms = cluster_now(cluster) + ms; cluster_step(cluster, end_ms);)
        for (uint32_t i = 0; i < NODES; i++)
            if (statemachine_unsaved_bytes(state_of(i)) > largest_buffer)
                largest_buffer = statemachine_unsaved_bytes(state_of(i));
}

/* With a disk that stalls; through the delete, its rollback after a crash, and its sweep. */
TEST(the_write_buffer_stays_within_its_limit)
{
    struct op delete;
    start_with_many_keys();
    uint32_t follower = (leader + 1) % NODES;
    begin_delete(&delete, false);
    run_measured(100);
    cluster_hold_disk(cluster, follower, true);
    run_measured(100);
    cluster_crash(cluster, follower, 0);
    cluster_hold_disk(cluster, follower, false);
    cluster_restart(cluster, follower);
    ck_assert(statemachine_is_applying(state_of(follower)));
    run_measured(SWEPT_MS);
    ck_assert_int_eq(finish(&delete), OK);
    uint64_t latest = overwrite(1);
    must_apply(command_encode_compact(latest));
    run_measured(2 * SWEPT_MS);
    for (uint32_t i = 0; i < NODES; i++) {
        ck_assert_uint_eq(statemachine_keys(state_of(i)), 1);
        ck_assert_uint_eq(statemachine_horizon(state_of(i)), latest);
        ck_assert(!statemachine_is_sweeping(state_of(i)));
        ck_assert_uint_eq(statemachine_digest(state_of(i)), statemachine_digest(state_of(leader)));
    }
    ck_assert_uint_gt(largest_buffer, CACHE / 8);
    ck_assert_uint_le(largest_buffer, CACHE);
    cluster_free(cluster);
}

/* The flush of a cold state can take seconds. */
TEST(an_urgent_sweep_leaves_space_in_the_write_buffer_for_writes)
{
    start_with_many_keys();
    must_apply(delete_all(false));
    uint64_t latest = overwrite(1);
    cluster_run(cluster, 2000);
    must_apply(command_encode_compact(latest));
    struct op op = { .type = OP_BARRIER, .read.min_swept_revision = latest };
    uint32_t flushing = 0;
    for (submit(leader, &op); op.user != NULL; cluster_step(cluster, cluster_now(cluster) + 1)) {
        ck_assert_uint_gt(flush_limit_work(cluster_node(cluster, leader), 1), 0);
        flushing += statemachine_is_flushing(state_of(leader)) &&
                    statemachine_is_sweeping(state_of(leader));
    }
    ck_assert_int_eq(finish(&op), OK);
    ck_assert_uint_gt(flushing, 0);
    cluster_free(cluster);
}

TEST(a_flush_of_a_cold_state_frees_no_more_than_the_write_buffer_holds)
{
    static const char value[CACHE / 16];
    const struct kv_op set = { KV_SET, .key = slice_text("k"),
                               .value = slice_of(value, sizeof value) };
    start((struct cluster_options){ .write_buffer_bytes = CACHE });
    for (int i = 0; i < 100; i++)
        must_apply(command_encode_program(&set, 1));
    cluster_run(cluster, 2000);
    cluster_state(cluster, leader)->exceeds_memory = true;
    struct op op = { .type = OP_BARRIER,
                     .read.min_swept_revision = statemachine_revision(state_of(leader)) };
    must_apply(command_encode_compact(op.read.min_swept_revision));
    struct buffer_usage open, sealed;
    uint64_t most = 0;
    for (submit(leader, &op); op.user != NULL; cluster_step(cluster, cluster_now(cluster) + 1)) {
        statemachine_buffer_usage(state_of(leader), &open, &sealed);
        most = max_u64(most, sealed.freed_bytes);
    }
    ck_assert_int_eq(finish(&op), OK);
    ck_assert(most > CACHE / 2 && most <= CACHE);
    cluster_free(cluster);
}
