/* test_node_latency.c - slow disks, long distances and hung disks, with the default timeouts;
 * several nodes in one process. */
#include "tests/support/cluster.h"

#include <check.h>
#include <stdlib.h>

enum { TOLERATED_MS = 900, HUNG_MS = 10000, LONG_MS = 120000 };

static const struct {
    uint32_t n, write_ms, one_way_ms;
} machines[] = { { 1, 2000, 1 }, { 3, 320, 1 }, { 3, 2000, 1 }, { 3, 1, 150 }, { 5, 2000, 150 } };

static struct node_status status_of(struct cluster *cluster, uint32_t i)
{
    struct node_status status;
    node_status(cluster_node(cluster, i), &status);
    return status;
}

static void must_put(struct cluster *cluster, uint32_t node, uint64_t timeout_ms)
{
    struct client_op op;
    client_put(cluster, node, &op, "k", "v", timeout_ms);
    client_wait(&op);
    ck_assert_int_eq(op.err, OK);
}

static struct cluster *start(uint32_t n, uint32_t write_ms, uint32_t one_way_ms)
{
    struct cluster *cluster = cluster_new(&(struct cluster_options){
        .n = n, .seed = 5, .delay_min_ms = one_way_ms, .delay_max_ms = one_way_ms + 1,
        .disk_min_ms = write_ms, .disk_max_ms = write_ms + 1 });
    must_put(cluster, 0, LONG_MS);
    cluster_run(cluster, 3000 + 10 * write_ms); /* the announcements */
    return cluster;
}

/* Hangs the leader's disk in a write, for `ms`. */
static void hang(struct cluster *cluster, uint32_t leader, struct client_op *op, uint64_t ms)
{
    cluster_hold_disk(cluster, leader, true);
    client_put(cluster, leader, op, "k", "w", LONG_MS);
    cluster_run(cluster, ms);
}

static void release_and_free(struct cluster *cluster, uint32_t n, struct client_op *op)
{
    for (uint32_t i = 0; i < n; i++)
        cluster_hold_disk(cluster, i, false);
    client_wait(op);
    ck_assert_int_eq(op->err, OK);
    cluster_free(cluster);
}

START_TEST(a_slow_machine_serves_in_one_term_and_fails_over)
{
    uint32_t n = machines[_i].n;
    struct cluster *cluster = start(n, machines[_i].write_ms, machines[_i].one_way_ms);
    raft_term term = status_of(cluster, 0).term;
    for (uint32_t i = 0; i < 10; i++) {
        struct client_op read;
        uint32_t timeout_ms = node_request_timeout_ms(cluster_node(cluster, i % n));
        must_put(cluster, i % n, timeout_ms);
        client_get(cluster, (i + 1) % n, &read, "k", CONSISTENCY_LINEARIZABLE, timeout_ms);
        client_wait(&read);
        ck_assert_int_eq(read.err, OK);
        ck_assert(!status_of(cluster, i % n).disk_stalled);
    }
    ck_assert_uint_eq(status_of(cluster, 0).term, term);
    if (n > 1) {
        uint32_t leader = (uint32_t)cluster_leader(cluster), other = (leader + 1) % n;
        cluster_crash(cluster, leader, 0);
        cluster_await_leader(cluster); /* a write to the dead one would end as unknown */
        cluster_run(cluster, 1000);
        must_put(cluster, other, LONG_MS);
        ck_assert_uint_le(status_of(cluster, other).term, term + 2);
    }
    cluster_free(cluster);
}
END_TEST

START_TEST(a_hiccup_is_tolerated_and_a_hung_disk_is_not)
{
    struct cluster *cluster = start(3, 1, 1);
    uint32_t leader = (uint32_t)cluster_leader(cluster);
    struct client_op op;
    hang(cluster, leader, &op, TOLERATED_MS - 10);
    ck_assert_int_eq(status_of(cluster, leader).role, RAFT_LEADER);
    cluster_run(cluster, 100);
    ck_assert_int_eq(status_of(cluster, leader).role, RAFT_FOLLOWER);
    ck_assert(status_of(cluster, leader).disk_stalled);
    release_and_free(cluster, 3, &op);
}
END_TEST

START_TEST(a_hung_disk_is_compared_with_the_slow_ones)
{
    struct cluster *cluster = start(3, 1000, 1);
    uint32_t leader = (uint32_t)cluster_leader(cluster);
    struct client_op op;
    must_put(cluster, leader, LONG_MS); /* the writes of the start have waited for each other */
    cluster_run(cluster, 10000);
    hang(cluster, leader, &op, 3800);
    ck_assert_int_eq(status_of(cluster, leader).role, RAFT_LEADER);
    cluster_run(cluster, 1000);
    ck_assert_int_ne(status_of(cluster, leader).role, RAFT_LEADER);
    must_put(cluster, (leader + 1) % 3, LONG_MS);
    release_and_free(cluster, 3, &op);
}
END_TEST

/* Its write cannot commit: it is the only voter, or it has only one sound follower. */
START_TEST(a_hung_leader_raises_the_alarm_and_stays_only_if_it_is_alone)
{
    uint32_t n = _i == 0 ? 1 : 3;
    struct cluster *cluster = start(n, 1, 1);
    uint32_t leader = (uint32_t)cluster_leader(cluster);
    struct client_op op;
    cluster_hold_disk(cluster, (leader + 1) % n, true);
    hang(cluster, leader, &op, HUNG_MS - 100);
    ck_assert(!status_of(cluster, leader).disk_stalled);
    ck_assert_int_eq(status_of(cluster, leader).role, RAFT_LEADER);
    cluster_run(cluster, 200);
    ck_assert(status_of(cluster, leader).disk_stalled);
    ck_assert_int_eq(status_of(cluster, leader).role, n == 1 ? RAFT_LEADER : RAFT_FOLLOWER);
    release_and_free(cluster, n, &op);
}
END_TEST

START_TEST(one_hung_follower_stretches_no_deadline)
{
    struct cluster *cluster = start(3, 1, 1);
    uint32_t leader = (uint32_t)cluster_leader(cluster);
    cluster_hold_disk(cluster, (leader + 1) % 3, true);
    must_put(cluster, leader, 1000);
    cluster_run(cluster, 8000);
    ck_assert_uint_lt(node_request_timeout_ms(cluster_node(cluster, leader)), 100);
    cluster_free(cluster);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("latency");
    TCase *one = tcase_create("all");
    tcase_set_timeout(one, 60);
    tcase_add_loop_test(one, a_slow_machine_serves_in_one_term_and_fails_over, 0,
                        sizeof machines / sizeof machines[0]);
    tcase_add_test(one, a_hiccup_is_tolerated_and_a_hung_disk_is_not);
    tcase_add_test(one, a_hung_disk_is_compared_with_the_slow_ones);
    tcase_add_loop_test(one, a_hung_leader_raises_the_alarm_and_stays_only_if_it_is_alone, 0, 2);
    tcase_add_test(one, one_hung_follower_stretches_no_deadline);
    suite_add_tcase(suite, one);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_NORMAL);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
