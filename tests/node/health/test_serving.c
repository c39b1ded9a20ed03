/* test_serving.c - a node without an obstacle serves reads, and one that fails them has an
 * obstacle; real nodes in virtual time. */
#include "tests/node/cluster.h"
#include "tests/support/test.h"

#include <holdfast/log.h>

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
