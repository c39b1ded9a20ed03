/* test_latency.c - slow disks, long distances and hung disks, with the default timeouts;
 * several nodes in one process. */
#include "tests/node/cluster.h"
#include "tests/support/test.h"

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
    struct cluster *cluster = cluster_new(&(struct cluster_options){ .n = n,
                                                                     .seed = 5,
                                                                     .delay_min_ms = one_way_ms,
                                                                     .delay_max_ms = one_way_ms + 1,
                                                                     .disk_min_ms = write_ms,
                                                                     .disk_max_ms = write_ms + 1 });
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

LOOP_TEST(a_slow_machine_serves_in_one_term_and_fails_over, 0, sizeof machines / sizeof machines[0])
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

TEST(a_hiccup_is_tolerated_and_a_hung_disk_is_not)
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

TEST(a_hung_disk_is_compared_with_the_slow_ones)
{
    struct cluster *cluster = start(3, 1000, 1);
    uint32_t leader = (uint32_t)cluster_leader(cluster);
    struct client_op op;
    must_put(cluster, leader, LONG_MS); /* the writes of the start have waited for each other */
    cluster_run(cluster, 10000);
    hang(cluster, leader, &op, 3800);
    ck_assert_int_eq(status_of(cluster, leader).role, RAFT_LEADER);
    cluster_run(cluster, 2000); /* it leads until its successor has stored the next term */
    ck_assert_int_ne(status_of(cluster, leader).role, RAFT_LEADER);
    must_put(cluster, (leader + 1) % 3, LONG_MS);
    release_and_free(cluster, 3, &op);
}

/* Its write cannot commit: it is the only voter, or it has only one sound follower. */
LOOP_TEST(a_hung_leader_raises_the_alarm_and_stays_if_no_other_can_be_elected, 0, 2)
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
    ck_assert_int_eq(status_of(cluster, leader).role, RAFT_LEADER);
    cluster_run(cluster, 3 * HUNG_MS);
    struct client_op read;
    client_get(cluster, leader, &read, "k", CONSISTENCY_LINEARIZABLE, 1000);
    client_wait(&read);
    ck_assert_int_eq(read.err, OK);
    release_and_free(cluster, n, &op);
}

TEST(one_hung_follower_stretches_no_deadline)
{
    struct cluster *cluster = start(3, 1, 1);
    uint32_t leader = (uint32_t)cluster_leader(cluster);
    cluster_hold_disk(cluster, (leader + 1) % 3, true);
    must_put(cluster, leader, 1000);
    cluster_run(cluster, 8000);
    ck_assert_uint_lt(node_request_timeout_ms(cluster_node(cluster, leader)), 100);
    cluster_free(cluster);
}

/* ---- files that are not in memory */

enum { LEADER_BIT = 1, FOLLOWER_BITS = 6, COLD_US = 600 * 1000 };

/* The bits count the nodes from the leader on. */
static const struct {
    unsigned cold, paused;
    uint32_t waited_us, later_ms, pause_ms;
    bool stays;
} pauses[] = {
    { 0, LEADER_BIT, 0, 10, 500, false },
    { LEADER_BIT, LEADER_BIT, COLD_US, 10, 2000, true },
    { LEADER_BIT, LEADER_BIT, COLD_US, 10, 2400, false },
    { LEADER_BIT, LEADER_BIT, 5000, 10, 500, true },
    { LEADER_BIT, LEADER_BIT, 5000, 10, 900, false },
    { LEADER_BIT, LEADER_BIT, 50000, 10, 700, true },
    { LEADER_BIT, LEADER_BIT, 50000, 10, 1100, false },
    { LEADER_BIT, LEADER_BIT, 300000, 10, 1200, true },
    { LEADER_BIT, LEADER_BIT, 300000, 10, 1600, false },
    { LEADER_BIT, LEADER_BIT, COLD_US, 60000, 500, false },
    { FOLLOWER_BITS, LEADER_BIT, COLD_US, 10, 500, false },
    { FOLLOWER_BITS, FOLLOWER_BITS, COLD_US, 10, 2000, true },
    { FOLLOWER_BITS, FOLLOWER_BITS, COLD_US, 10, 2400, false },
};

LOOP_TEST(a_node_that_has_waited_for_pages_may_fall_silent_for_longer, 0,
          sizeof pauses / sizeof pauses[0])
{
    struct cluster *cluster = start(3, 1, 1);
    uint32_t leader = (uint32_t)cluster_leader(cluster);
    raft_term term = status_of(cluster, leader).term;
    for (uint32_t i = 0; i < 3; i++)
        if (pauses[_i].cold >> i & 1)
            cluster_state(cluster, (leader + i) % 3)->waited_us += pauses[_i].waited_us;
    must_put(cluster, leader, 1000);
    cluster_run(cluster, pauses[_i].later_ms);
    for (uint32_t i = 0; i < 3; i++)
        if (pauses[_i].paused >> i & 1)
            cluster_pause(cluster, (leader + i) % 3, pauses[_i].pause_ms);
    cluster_run(cluster, pauses[_i].pause_ms + 5000);
    ck_assert_int_eq(status_of(cluster, leader).term == term, pauses[_i].stays);
    cluster_free(cluster);
}

TEST(a_crashed_leader_is_not_waited_for)
{
    struct cluster *cluster = start(3, 1, 1);
    uint32_t leader = (uint32_t)cluster_leader(cluster);
    cluster_log(cluster, leader)->waited_us += COLD_US;
    cluster_run(cluster, 100);
    cluster_crash(cluster, leader, 0);
    for (uint32_t i = 1; i < 3; i++) {
        struct network_events events = node_network_events(cluster_node(cluster, (leader + i) % 3));
        cluster_run(cluster, 5);
        events.on_unreachable(events.arg, cluster_id(cluster, leader), LANE_CONTROL);
    }
    cluster_run(cluster, 700);
    ck_assert_int_ge(cluster_leader(cluster), 0);
    cluster_free(cluster);
}

TEST(a_leader_that_has_given_up_for_its_disk_is_not_waited_for)
{
    struct cluster *cluster = start(3, 1, 1);
    uint32_t leader = (uint32_t)cluster_leader(cluster);
    struct client_op op;
    cluster_state(cluster, leader)->waited_us += COLD_US;
    hang(cluster, leader, &op, TOLERATED_MS + 800);
    ck_assert(cluster_leader(cluster) >= 0 && cluster_leader(cluster) != (int)leader);
    release_and_free(cluster, 3, &op);
}

TEST(a_leader_whose_state_exceeds_its_memory_may_always_wait_for_the_disk)
{
    struct cluster *cluster = start(3, 1, 1);
    uint32_t leader = (uint32_t)cluster_leader(cluster);
    raft_term term = status_of(cluster, leader).term;
    struct client_op op;
    cluster_state(cluster, leader)->exceeds_memory = true;
    cluster_run(cluster, 60000);
    cluster_pause(cluster, leader, 700);
    cluster_run(cluster, 60000);
    hang(cluster, leader, &op, TOLERATED_MS + 1800);
    ck_assert_uint_eq(status_of(cluster, leader).term, term);
    cluster_run(cluster, 1200);
    ck_assert(cluster_leader(cluster) >= 0 && cluster_leader(cluster) != (int)leader);
    release_and_free(cluster, 3, &op);
}

TEST(a_state_that_exceeds_memory_delays_a_failover_by_less_than_a_second)
{
    struct cluster *cluster = start(3, 1, 1);
    uint32_t leader = (uint32_t)cluster_leader(cluster);
    for (uint32_t i = 0; i < 3; i++)
        cluster_state(cluster, i)->exceeds_memory = true;
    cluster_run(cluster, 2000);
    cluster_pause(cluster, leader, 5000);
    cluster_run(cluster, 150 + 1000); /* 150 is the shortest election timeout */
    ck_assert(status_of(cluster, (leader + 1) % 3).role == RAFT_LEADER ||
              status_of(cluster, (leader + 2) % 3).role == RAFT_LEADER);
    cluster_free(cluster);
}

/* Each record of this log takes a millisecond. */
static struct {
    const struct log_store_ops *warm;
    struct log_store *store;
    log_read_fn *fn;
    uint32_t n, most; /* records in one read */
} cold_log;

static bool on_cold_record(void *arg, raft_index index, struct slice bytes)
{
    cold_log.store->waited_us += 1000;
    if (++cold_log.n > cold_log.most)
        cold_log.most = cold_log.n;
    return cold_log.fn(arg, index, bytes);
}

static enum err read_cold(struct log_store *store, raft_index first, log_read_fn *fn, void *arg)
{
    cold_log.store = store;
    cold_log.fn = fn;
    cold_log.n = 0;
    return cold_log.warm->read(store, first, on_cold_record, arg);
}

TEST(a_cold_log_is_applied_and_sent_in_small_pieces)
{
    static struct log_store_ops ops;
    struct cluster *cluster = start(3, 1, 1);
    uint32_t leader = (uint32_t)cluster_leader(cluster), lagging = (leader + 1) % 3;
    cluster_crash(cluster, lagging, 0);
    for (uint32_t i = 0; i < 300; i++)
        must_put(cluster, leader, 1000);
    for (uint32_t i = 0; i < 3; i++) {
        cluster_crash(cluster, i, 0);
        cluster_restart(cluster, i);
        cold_log.warm = cluster_log(cluster, i)->ops;
        ops = *cold_log.warm;
        ops.read = read_cold;
        cluster_log(cluster, i)->ops = &ops;
    }
    must_put(cluster, lagging, LONG_MS);
    cluster_run(cluster, 1000);
    for (uint32_t i = 0; i < 3; i++)
        ck_assert_uint_gt(status_of(cluster, i).revision, 300);
    ck_assert_uint_ge(cold_log.most, 10);
    ck_assert_uint_le(cold_log.most, 12);
    cluster_free(cluster);
}
