/* test_serving.c - a node without an obstacle serves reads, and one that fails them has an
 * obstacle; real nodes in virtual time. */
#include "tests/node/cluster.h"
#include "tests/support/test.h"

#include <base/log.h>
#include <wire/command/command_header.h>
#include <wire/command/command_program.h>

#include <stdio.h>
#include <stdlib.h>

enum { NOTICE_MS = 8000 }; /* the lag that a node tolerates, and a little more */

static struct cluster *cluster;
static uint32_t leader, follower;

static void start(struct cluster_options options)
{
    options.seed = 5;
    options.disk_min_ms = options.delay_min_ms = 1;
    options.disk_max_ms = options.delay_max_ms = 2;
    cluster = cluster_new(&options);
    ck_assert_int_ge(cluster_await_leader(cluster), 0);
    leader = (uint32_t)cluster_leader(cluster);
    follower = (leader + 1) % options.n;
    cluster_run(cluster, 1000);
}

static void finish(void)
{
    cluster_free(cluster);
}

/* The code of the node's first obstacle, or "". */
static const char *obstacle_of(uint32_t node)
{
    struct node_status status;
    node_status(cluster_node(cluster, node), &status);
    return obstacles_allow_serving(&status.obstacles) ? "" : status.obstacles.at[0]->code;
}

/* The obstacle is taken first, because a read would refresh the node's knowledge of the leader. */
static void expect(uint32_t node, const char *obstacle)
{
    struct client_op op;
    const char *found = obstacle_of(node);
    client_get(cluster, node, &op, "key", CONSISTENCY_LINEARIZABLE, 1000);
    client_wait(&op);
    ck_assert_msg((op.err == OK || op.err == ERR_NOT_FOUND) == (found[0] == '\0'),
                  "a read with the obstacle \"%s\" ended with %s", found, err_name(op.err));
    ck_assert_str_eq(found, obstacle);
}

static void put_large_values(uint32_t n)
{
    static char value[20000];
    memset(value, 'v', sizeof value - 1);
    for (uint32_t i = 0; i < n; i++) {
        struct client_op op;
        char key[16];
        snprintf(key, sizeof key, "k%u", i);
        client_put(cluster, leader, &op, key, value, 5000);
        client_wait(&op);
        ck_assert_int_eq(op.err, OK);
    }
}

TEST_SETTINGS(.tear_down = finish, .before_all = test_log_errors_only);

LOOP_TEST(an_idle_node_stays_ready, 0, 2)
{
    static const uint32_t sizes[] = { 1, 3 };
    start((struct cluster_options){ .n = sizes[_i] });
    for (uint64_t end_ms = cluster_now(cluster) + 4 * NOTICE_MS; cluster_step(cluster, end_ms);) {
        ck_assert_str_eq(obstacle_of(leader), "");
        ck_assert_str_eq(obstacle_of(follower), "");
    }
}

static void restart_follower(uint64_t state_map_bytes)
{
    cluster_crash(cluster, follower, 0);
    cluster_set_state_map(cluster, follower, state_map_bytes);
    cluster_restart(cluster, follower);
    ck_assert_str_ne(obstacle_of(follower), "");
    cluster_run(cluster, NOTICE_MS);
}

TEST(a_follower_without_space_for_committed_writes_is_not_ready)
{
    start((struct cluster_options){ .n = 3 });
    restart_follower(5 << 20);
    expect(follower, "");
    put_large_values(600); /* 12 MB */
    cluster_run(cluster, 3000);
    expect(follower, "no_space");
    expect(leader, "");
    restart_follower(1 << 30);
    expect(follower, "");
}

/* No row of the table names this fault. */
TEST(a_follower_that_hears_the_leader_but_cannot_answer_is_not_ready)
{
    start((struct cluster_options){ .n = 3 });
    cluster_link(cluster, follower, leader, false);
    cluster_run(cluster, NOTICE_MS);
    expect(follower, "lagging");
    expect(leader, "");
    cluster_link(cluster, follower, leader, true);
    cluster_run(cluster, 1000);
    expect(follower, "");
}

TEST(a_follower_that_returns_from_a_partition_is_not_ready_before_it_has_caught_up)
{
    start((struct cluster_options){
        .n = 3, .log_keep = 5, .snapshot_chunk = 4096, .snapshot_rate = 200 * 1000 });
    cluster_isolate(cluster, follower, true);
    put_large_values(100);
    cluster_run(cluster, NOTICE_MS);
    expect(follower, "no_leader");
    cluster_isolate(cluster, follower, false);
    cluster_run(cluster, 1000);
    expect(follower, "lagging"); /* its snapshot takes ten seconds */
    cluster_run(cluster, 20 * 1000);
    expect(follower, "");
}

/* ---- clients that wait on a node */

enum { HOUR_MS = 3600 * 1000, ATTEMPT_MS = 1000 };
enum { WATCH, POP, FUTURE_READ, WAITS };

static struct wait {
    struct op op;
    bool has_ended;
} waits[WAITS];

static void on_wait_ended(struct op *op)
{
    ((struct wait *)op->user)->has_ended = true;
    op_clear(op);
}

/* Submits one request of each kind that waits for a write, which never comes. */
static void begin_waits(uint32_t node)
{
    static struct watch_cursor cursor;
    const struct kv_op pop = { KV_POP, SCOPE_PREFIX, .key = slice_text("jobs/") };
    struct blob *command = command_encode_program(&pop, 1);
    uint64_t end_ms = cluster_now(cluster) + HOUR_MS;
    cursor = (struct watch_cursor){ .lower = slice_text("x"),
                                    .upper = slice_text("y"),
                                    .next.revision = UINT32_MAX };
    waits[WATCH].op = (struct op){ .type = OP_WATCH, .watch.cursor = &cursor };
    waits[POP].op =
        (struct op){ .type = OP_WRITE,
                     .write = { .command = command_encode_must_be_ready(blob_slice(command), true),
                                .wait_until_ms = end_ms,
                                .attempt_ms = ATTEMPT_MS } };
    waits[FUTURE_READ].op =
        (struct op){ .type = OP_BARRIER,
                     .read = { .consistency = CONSISTENCY_STALE, .min_revision = UINT32_MAX } };
    blob_unref(command);
    for (struct wait *wait = waits; wait != waits + WAITS; wait++) {
        wait->has_ended = false;
        wait->op.deadline_ms = wait == &waits[POP] ? cluster_now(cluster) + ATTEMPT_MS : end_ms;
        wait->op.done = on_wait_ended;
        wait->op.user = wait;
        node_submit(cluster_node(cluster, node), &wait->op);
    }
    cluster_run(cluster, 100);
}

static int ended_waits(void)
{
    int n = 0;
    for (struct wait *wait = waits; wait != waits + WAITS; wait++) {
        ck_assert(!wait->has_ended || err_retryable(wait->op.err) || wait->op.err == ERR_NO_SPACE);
        n += wait->has_ended;
    }
    return n;
}

enum fault { NO_SPACE, STALLED_DISK, MUTE, SLOW_SNAPSHOT, FAULTS };

static void inflict(enum fault fault)
{
    if (fault == STALLED_DISK)
        cluster_hold_disk(cluster, follower, true);
    else if (fault == MUTE)
        cluster_link(cluster, follower, leader, false);
    else if (fault == SLOW_SNAPSHOT)
        cluster_isolate(cluster, follower, true);
    put_large_values(fault == NO_SPACE ? 600 : 100);
    if (fault == SLOW_SNAPSHOT) {
        cluster_run(cluster, NOTICE_MS);
        cluster_isolate(cluster, follower, false);
    }
}

static void repair(enum fault fault)
{
    cluster_hold_disk(cluster, follower, false);
    cluster_link(cluster, follower, leader, true);
    if (fault == NO_SPACE)
        restart_follower(1 << 30);
    cluster_run(cluster, 60 * 1000);
}

LOOP_TEST(a_lasting_fault_sends_waiting_clients_away, 0, FAULTS)
{
    start((struct cluster_options){ .n = 3,
                                    .log_keep = _i == SLOW_SNAPSHOT ? 5 : 0,
                                    .snapshot_chunk = 4096,
                                    .snapshot_rate = 100 * 1000 });
    restart_follower(_i == NO_SPACE ? 5 << 20 : 1 << 30);
    begin_waits(follower);
    ck_assert_int_eq(ended_waits(), 0);
    inflict((enum fault)_i);
    cluster_run(cluster, NOTICE_MS + 3000);
    ck_assert_int_eq(ended_waits(), WAITS);
    begin_waits(follower);
    ck_assert(waits[WATCH].has_ended && waits[FUTURE_READ].has_ended);
    cluster_run(cluster, ATTEMPT_MS);
    ck_assert_int_eq(ended_waits(), WAITS);
    repair((enum fault)_i);
    begin_waits(follower);
    ck_assert_int_eq(ended_waits(), 0);
}

TEST(a_pause_or_an_election_sends_nobody_away)
{
    start((struct cluster_options){ .n = 3 });
    begin_waits(follower);
    cluster_pause(cluster, follower, 60 * 1000);
    put_large_values(100);
    cluster_run(cluster, 70 * 1000);
    ck_assert_int_eq(cluster_leader(cluster), (int)leader);
    cluster_crash(cluster, leader, 0);
    cluster_run(cluster, 2 * NOTICE_MS);
    ck_assert_int_eq(ended_waits(), 0);
}

/* Only a client that asks for it (`needs_leader`) is sent away, as the waiting pop does. */
TEST(a_watch_outlasts_the_lack_of_a_leader)
{
    start((struct cluster_options){ .n = 3 });
    begin_waits(follower);
    cluster_isolate(cluster, follower, true);
    cluster_run(cluster, 4 * NOTICE_MS);
    ck_assert(!waits[WATCH].has_ended && waits[POP].has_ended);
}
