/* test_pacing.c - which followers get new entries at once, and which after the linger
 * interval; several nodes in one process. */
#include "tests/node/cluster.h"
#include "tests/support/test.h"

#include <node/snapshot/transfer_pace.h>

#include <stdio.h>
#include <stdlib.h>

enum { LINGER_MS = 40 };

static struct cluster *paced_cluster(uint32_t n, uint64_t seed)
{
    return cluster_new(&(struct cluster_options){ .n = n,
                                                  .seed = seed,
                                                  .delay_min_ms = 1,
                                                  .delay_max_ms = 2,
                                                  .disk_min_ms = 1,
                                                  .disk_max_ms = 2,
                                                  .linger_ms = LINGER_MS });
}

static uint32_t must_lead(struct cluster *cluster)
{
    int leader = cluster_await_leader(cluster);
    ck_assert_int_ge(leader, 0);
    cluster_run(cluster, 300); /* announcements and digests of the beginning */
    return (uint32_t)cluster_leader(cluster);
}

/* How long the write takes. */
static uint64_t must_put(struct cluster *cluster, uint32_t node, const char *key)
{
    struct client_op op;
    uint64_t began = cluster_now(cluster);
    client_put(cluster, node, &op, key, "v", 5000);
    client_wait(&op);
    ck_assert_int_eq(op.err, OK);
    return cluster_now(cluster) - began;
}

static void put_some(struct cluster *cluster, uint32_t leader, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++)
        must_put(cluster, leader, "k");
}

static uint32_t lingering(struct cluster *cluster, uint32_t leader, uint32_t n)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < n; i++)
        count += i != leader && cluster_linger(cluster, leader, i) == LINGER_MS;
    return count;
}

/* A follower of the leader that lingers, or that does not. */
static uint32_t follower(struct cluster *cluster, uint32_t leader, bool lingers)
{
    for (uint32_t i = 0; i < 3; i++)
        if (i != leader && (cluster_linger(cluster, leader, i) > 0) == lingers)
            return i;
    ck_abort_msg("there is none");
    return 0;
}

TEST(followers_needed_for_a_commit_get_entries_immediately)
{
    static const struct {
        uint32_t nodes, lingering;
    } cases[] = { { 1, 0 }, { 2, 0 }, { 3, 1 }, { 4, 1 }, { 5, 2 }, { 7, 3 } };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct cluster *cluster = paced_cluster(cases[i].nodes, 7);
        uint32_t leader = must_lead(cluster);
        put_some(cluster, leader, 30);
        ck_assert_msg(lingering(cluster, leader, cases[i].nodes) == cases[i].lingering,
                      "%u of %u nodes", lingering(cluster, leader, cases[i].nodes), cases[i].nodes);
        cluster_free(cluster);
    }
}

TEST(delayed_entries_are_sent_in_batches)
{
    struct cluster *cluster = paced_cluster(3, 8);
    uint32_t leader = must_lead(cluster);
    put_some(cluster, leader, 30);
    uint32_t slow = follower(cluster, leader, true), quick = follower(cluster, leader, false);
    uint64_t to_slow = cluster_bulk_sends(cluster, leader, slow),
             to_quick = cluster_bulk_sends(cluster, leader, quick);
    put_some(cluster, leader, 100);
    ck_assert_uint_ge(cluster_bulk_sends(cluster, leader, quick) - to_quick, 100);
    ck_assert_uint_le(cluster_bulk_sends(cluster, leader, slow) - to_slow, 30);
    cluster_run(cluster, 2 * LINGER_MS); /* and it has all of them */
    struct client_op read;
    client_get(cluster, slow, &read, "k", CONSISTENCY_STALE, 100);
    client_wait(&read);
    ck_assert(read.found);
    cluster_free(cluster);
}

/* The first wait is only the rest of an interval, which may be too short to show which follower is
 * faster. */
LOOP_TEST(a_silent_follower_costs_at_most_two_batching_delays, 1, 21)
{
    struct cluster *cluster = paced_cluster(3, (uint64_t)_i);
    uint32_t leader = must_lead(cluster);
    put_some(cluster, leader, 30);
    uint32_t slow = follower(cluster, leader, true), quick = follower(cluster, leader, false);
    cluster_link(cluster, quick, leader, false); /* its answers are lost, silently */
    put_some(cluster, leader, 2);
    ck_assert_uint_le(must_put(cluster, leader, "k"), LINGER_MS / 2);
    ck_assert_uint_eq(cluster_linger(cluster, leader, slow), 0);
    cluster_free(cluster);
}

TEST(commits_stop_relying_on_a_follower_whose_disk_becomes_slow)
{
    struct cluster *cluster = paced_cluster(3, 10);
    uint32_t leader = must_lead(cluster);
    put_some(cluster, leader, 30);
    uint32_t slow = follower(cluster, leader, true), quick = follower(cluster, leader, false);
    cluster_hold_disk(cluster, quick, true);
    must_put(cluster, leader, "k");
    ck_assert_uint_le(must_put(cluster, leader, "k"), LINGER_MS / 2);
    ck_assert_uint_eq(cluster_linger(cluster, leader, slow), 0);
    cluster_hold_disk(cluster, quick, false);
    put_some(cluster, leader, 30);
    ck_assert_uint_eq(lingering(cluster, leader, 3), 1);
    cluster_free(cluster);
}

TEST(a_read_on_a_delayed_follower_does_not_wait_for_the_batching_delay)
{
    struct cluster *cluster = paced_cluster(3, 11);
    uint32_t leader = must_lead(cluster);
    put_some(cluster, leader, 30);
    cluster_run(cluster, 3 * LINGER_MS);
    uint32_t slow = follower(cluster, leader, true);
    must_put(cluster, leader, "fresh"); /* it is on its way to the others alone */
    struct client_op read;
    uint64_t began = cluster_now(cluster);
    client_get(cluster, slow, &read, "fresh", CONSISTENCY_LINEARIZABLE, 1000);
    client_wait(&read);
    ck_assert(read.err == OK && read.found);
    ck_assert_uint_le(cluster_now(cluster) - began, LINGER_MS / 2);
    cluster_free(cluster);
}

TEST(a_lagging_follower_gets_entries_without_delay)
{
    struct cluster *cluster = paced_cluster(3, 12);
    uint32_t leader = must_lead(cluster);
    put_some(cluster, leader, 30);
    uint32_t slow = follower(cluster, leader, true);
    cluster_isolate(cluster, slow, true);
    put_some(cluster, leader, 200);
    ck_assert_int_eq(cluster_leader(cluster), (int)leader);
    cluster_isolate(cluster, slow, false);
    uint64_t began = cluster_now(cluster);
    struct node_status status, own;
    do {
        cluster_run(cluster, 1);
        node_status(cluster_node(cluster, slow), &status);
        node_status(cluster_node(cluster, leader), &own);
        ck_assert_uint_lt(cluster_now(cluster) - began, 3000);
    } while (status.last < own.last);
    cluster_free(cluster);
}

/* It answers quickly, but has nothing to acknowledge: a commit that counted on it would wait for
 * the other one's moment each time. */
TEST(commits_do_not_rely_on_a_follower_that_fetches_a_snapshot)
{
    struct cluster *cluster = cluster_new(&(struct cluster_options){ .n = 3,
                                                                     .seed = 14,
                                                                     .delay_min_ms = 1,
                                                                     .delay_max_ms = 2,
                                                                     .disk_min_ms = 1,
                                                                     .disk_max_ms = 2,
                                                                     .linger_ms = LINGER_MS,
                                                                     .log_keep = 10,
                                                                     .snapshot_chunk = 64 });
    uint32_t leader = must_lead(cluster);
    put_some(cluster, leader, 30);
    uint32_t away = follower(cluster, leader, false);
    cluster_crash(cluster, away, 0);
    put_some(cluster, leader, 300);
    cluster_run(cluster, 1000); /* the log is compacted */
    cluster_restart(cluster, away);
    struct node_status status;
    uint64_t began = cluster_now(cluster);
    do {
        cluster_run(cluster, 1);
        node_status(cluster_node(cluster, away), &status);
        ck_assert_uint_lt(cluster_now(cluster) - began, 3000);
    } while (status.fetch_bytes == 0);
    cluster_hold_disk(cluster, away, true); /* and the fetch stays unfinished */
    must_put(cluster, leader, "k");
    for (int i = 0; i < 10; i++)
        ck_assert_uint_le(must_put(cluster, leader, "k"), LINGER_MS / 2);
    node_status(cluster_node(cluster, away), &status);
    ck_assert_uint_gt(status.fetch_bytes, 0);
    cluster_free(cluster);
}

TEST(a_batching_delay_of_zero_delays_no_follower)
{
    struct cluster *cluster = cluster_new(&(struct cluster_options){ .n = 3,
                                                                     .seed = 13,
                                                                     .delay_min_ms = 1,
                                                                     .delay_max_ms = 2,
                                                                     .disk_min_ms = 1,
                                                                     .disk_max_ms = 2 });
    uint32_t leader = must_lead(cluster);
    put_some(cluster, leader, 30);
    ck_assert_uint_eq(lingering(cluster, leader, 3), 0);
    cluster_free(cluster);
}

enum { LINK_RATE = 32 * PACE_RATE_MIN };

/* Three seconds in which commits take 1 ms, or 5 ms above `harmless_rate`.  Returns the rate. */
static uint64_t transfer(struct transfer_pace *pace, uint64_t commits, uint64_t harmless_rate)
{
    enum {
        STEP_US = 100,
        CHUNK = LINK_RATE / (1000000 / STEP_US),
        PER_S = 1000000 / PACE_INTERVAL_US
    };
    uint64_t bytes = 0, now_us = pace->since_us;
    for (int i = 0; i < 3 * PER_S; i++) {
        for (; now_us < pace->since_us + PACE_INTERVAL_US; now_us += STEP_US)
            if (now_us >= pace->next_us)
                transfer_pace_charge(pace, now_us, CHUNK);
        bytes += pace->bytes;
        uint64_t us = pace->bytes * PER_S > harmless_rate ? 5000 : 1000;
        transfer_pace_update(pace, now_us, pace->commits + commits, pace->commits_us + commits * us,
                             true);
    }
    return bytes / 3;
}

TEST(a_transfer_slows_down_only_while_it_delays_commits)
{
    struct transfer_pace pace = { 0 };
    transfer_pace_update(&pace, PACE_INTERVAL_US, 10, 10000, false);
    ck_assert_uint_gt(transfer(&pace, 10, LINK_RATE), LINK_RATE / 10 * 9);
    uint64_t rate = transfer(&pace, 10, LINK_RATE / 3);
    ck_assert(rate > LINK_RATE / 6 && rate < LINK_RATE / 3);
    rate = transfer(&pace, 10, 0);
    ck_assert(rate >= PACE_RATE_MIN && rate < 2 * PACE_RATE_MIN);
    ck_assert_uint_gt(transfer(&pace, 0, 0), LINK_RATE / 10 * 9);
}
