/* test_priority.c - --leader-priority: which node leads, and when it takes over. */
#include "tests/node/cluster.h"
#include "tests/raft/raft_fixture.h"
#include "tests/support/test.h"

#include <base/log.h>
#include <node/health/probation.h>
#include <node/shared/node_private.h>
#include <storage/memory/memory_disk.h>

static struct cluster *cluster;
static uint32_t a, b, c; /* a leads at first */

static void set_priority(uint32_t i, uint8_t priority)
{
    struct node_config config = cluster_node(cluster, i)->config;
    config.leader_priority = priority;
    node_reconfigure(cluster_node(cluster, i), &config);
}

static void set_up_nodes(uint32_t n, uint8_t of_a, uint8_t of_b, uint8_t of_c)
{
    cluster = cluster_new(&(struct cluster_options){ .n = n,
                                                     .seed = 1,
                                                     .delay_min_ms = 1,
                                                     .delay_max_ms = 2,
                                                     .disk_min_ms = 1,
                                                     .disk_max_ms = 3 });
    a = (uint32_t)cluster_await_leader(cluster);
    b = (a + 1) % n;
    c = (a + 2) % n;
    set_priority(a, of_a);
    set_priority(b, of_b);
    set_priority(c, of_c);
}

static void set_up(uint8_t of_a, uint8_t of_b, uint8_t of_c)
{
    set_up_nodes(3, of_a, of_b, of_c);
}

static uint32_t leader_after(uint64_t ms)
{
    cluster_run(cluster, ms);
    return (uint32_t)cluster_leader(cluster);
}

static void transfer(raft_id to)
{
    struct client_op op;
    client_transfer(cluster, a, &op, to, 5000);
    client_wait(&op);
    ck_assert_int_eq(op.err, OK);
}

TEST_SETTINGS(.before_all = test_log_errors_only);

TEST(a_higher_priority_takes_over_after_ten_seconds_and_an_equal_one_never)
{
    set_up(1, 5, 1);
    raft_term term = cluster_node(cluster, a)->term;
    ck_assert_uint_eq(leader_after(9500), a);
    ck_assert_uint_eq(leader_after(2000), b);
    set_priority(c, 5);
    ck_assert_uint_eq(leader_after(30000), b);
    ck_assert_uint_eq(cluster_node(cluster, b)->term, term + 1);
    cluster_free(cluster);
}

TEST(a_node_that_keeps_failing_does_not_take_over)
{
    set_up(1, 5, 1);
    for (int i = 0; i < 4; i++) {
        ck_assert_uint_eq(leader_after(8000), a);
        cluster_pause(cluster, b, 1500);
    }
    ck_assert_uint_eq(leader_after(13000), b);
    cluster_free(cluster);
}

TEST(with_priority_0_a_node_leads_only_until_another_can)
{
    set_up(0, 0, 0);
    ck_assert_uint_eq(leader_after(2000), a);
    set_priority(c, 1);
    ck_assert_uint_eq(leader_after(2000), c);
    cluster_crash(cluster, c, 0);
    ck_assert_uint_lt(leader_after(2000), 3);
    cluster_free(cluster);
}

TEST(a_stopping_leader_chooses_the_highest_priority)
{
    for (uint8_t of_b = 1; of_b <= 3; of_b += 2) {
        set_up(9, of_b, 2);
        cluster_run(cluster, 2000);
        node_stop(cluster_node(cluster, a), 5000);
        ck_assert_uint_eq(leader_after(100), of_b > 2 ? b : c);
        cluster_free(cluster);
    }
}

TEST(a_transfer_overrides_the_priorities_until_that_node_loses_the_leadership)
{
    set_up(1, 0, 5);
    transfer(cluster_id(cluster, a));
    ck_assert_uint_eq(leader_after(30000), a);
    transfer(cluster_id(cluster, b));
    ck_assert_uint_eq(leader_after(30000), b);
    cluster_pause(cluster, b, 2000);
    ck_assert_uint_eq(leader_after(15000), c);
    cluster_free(cluster);
}

static void link_b_to_followers(bool up)
{
    for (uint32_t i = 2; i < 5; i++) {
        cluster_link(cluster, b, (a + i) % 5, up);
        cluster_link(cluster, (a + i) % 5, b, up);
    }
}

TEST(a_node_takes_over_only_when_it_reaches_a_majority)
{
    set_up_nodes(5, 2, 5, 1);
    raft_term term = cluster_node(cluster, a)->term;
    link_b_to_followers(false);
    ck_assert_uint_eq(leader_after(30000), a);
    ck_assert_uint_eq(cluster_node(cluster, a)->term, term);
    link_b_to_followers(true);
    ck_assert_uint_eq(leader_after(5000), b);
    cluster_free(cluster);
}

TEST(a_stopping_leader_prefers_a_node_that_reaches_a_majority)
{
    set_up_nodes(5, 9, 5, 2);
    link_b_to_followers(false);
    cluster_run(cluster, 6000);
    node_stop(cluster_node(cluster, a), 5000);
    ck_assert_uint_eq(leader_after(100), c);
    cluster_free(cluster);
}

/* No client writes after the stall, so only the node's own test writes can show the recovery. */
TEST(a_node_whose_disk_stalled_takes_over_only_after_quick_test_writes)
{
    struct client_op op;
    set_up(1, 5, 1);
    cluster_run(cluster, 1000);
    cluster_hold_disk(cluster, b, true);
    client_put(cluster, a, &op, "k", "v", 5000);
    cluster_run(cluster, 5000);
    cluster_hold_disk(cluster, b, false);
    ck_assert_uint_eq(leader_after(PREFERRED_AFTER_MS - 1000), a);
    ck_assert_int_eq(cluster_node(cluster, b)->best_reportable_health, HEALTH_SLOW);
    ck_assert_uint_eq(leader_after(PREFERRED_AFTER_MS - 1000), a);
    ck_assert_uint_eq(leader_after(PREFERRED_AFTER_MS), b);
    cluster_free(cluster);
}

TEST(a_node_that_lacked_space_takes_over_only_when_it_has_enough)
{
    const uint64_t needed = UINT64_C(1) << 30;
    set_up(1, 5, 1);
    cluster_disk(cluster, b)->free_bytes = needed / 2;
    cluster_run(cluster, 3000);
    probation_require_space(cluster_node(cluster, b), needed);
    ck_assert_uint_eq(leader_after(30000), a);
    ck_assert_int_eq(cluster_node(cluster, b)->best_reportable_health, HEALTH_FULL);
    cluster_disk(cluster, b)->free_bytes = UINT64_MAX;
    ck_assert_uint_eq(leader_after(15000), b);
    cluster_free(cluster);
}
