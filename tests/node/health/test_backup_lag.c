/* test_backup_lag.c - the lag of a continuous backup, through restarts and wrong clocks. */
#include "tests/node/cluster.h"
#include "tests/support/test.h"

#include <node/health/backup_lag.h>
#include <node/replication/cluster_clock.h>
#include <node/shared/node_private.h>

enum { MINUTE_MS = 60 * 1000, WEEK_MS = 7 * 24 * 60 * MINUTE_MS };
static const struct raft_position END = { .index = 2, .term = 1 };

TEST(a_report_counts_unless_its_clock_is_more_than_a_minute_ahead)
{
    struct cluster *cluster = cluster_new(&(struct cluster_options){ .n = 1, .seed = 1 });
    struct node *node = cluster_node(cluster, (uint32_t)cluster_await_leader(cluster));
    uint64_t now_ms = node->host.wall_ms(node->host.arg);
    backup_lag_note(node, now_ms - 5000, END);
    backup_lag_note(node, now_ms + 60001, END);
    ck_assert_uint_eq(backup_lag_ms(node), 5000);
    backup_lag_note(node, now_ms + 60000, END);
    ck_assert_uint_eq(backup_lag_ms(node), 1);
    cluster_run(cluster, 3000);
    ck_assert_uint_ge(backup_lag_ms(node), 3000);
    cluster_free(cluster);
}

static void report_to(struct cluster *cluster, uint32_t i, struct raft_position end)
{
    struct node *node = cluster_node(cluster, i);
    backup_lag_note(node, cluster_clock_now(node), end);
    cluster_run(cluster, 3000);
}

static struct cluster *start_with_backup(uint32_t n)
{
    struct cluster *cluster = cluster_new(&(struct cluster_options){ .n = n, .seed = 1 });
    ck_assert_int_ge(cluster_await_leader(cluster), 0);
    cluster_run(cluster, 3000);
    report_to(cluster, 0, END);
    return cluster;
}

static void cut_power(struct cluster *cluster, uint32_t n, uint64_t clocks_ahead_ms)
{
    for (uint32_t i = 0; i < n; i++)
        cluster_crash(cluster, i, 0);
    cluster_set_clocks(cluster, clocks_ahead_ms);
    for (uint32_t i = 0; i < n; i++)
        cluster_restart(cluster, i);
    ck_assert_int_ge(cluster_await_leader(cluster), 0);
    cluster_run(cluster, 3000);
}

LOOP_TEST(neither_a_restart_nor_a_week_of_silence_ends_the_lag, 1, 4)
{
    const uint32_t n = (uint32_t)_i;
    struct cluster *cluster = start_with_backup(n);
    cut_power(cluster, n, WEEK_MS);
    for (uint32_t i = 0; i < n; i++) {
        ck_assert_uint_ge(backup_lag_ms(cluster_node(cluster, i)), WEEK_MS);
        ck_assert_uint_eq(backup_lag_end(cluster_node(cluster, i)).index, END.index);
    }
    cluster_free(cluster);
}

TEST(a_restart_does_not_make_a_working_backup_look_old)
{
    struct cluster *cluster = start_with_backup(1);
    for (int i = 0; i < 60; i++)
        report_to(cluster, 0, END);
    cut_power(cluster, 1, 0);
    ck_assert_uint_lt(backup_lag_ms(cluster_node(cluster, 0)), MINUTE_MS);
    cluster_free(cluster);
}

TEST(the_lag_grows_after_a_restart_with_a_clock_that_was_set_back)
{
    struct cluster *cluster = start_with_backup(1);
    cut_power(cluster, 1, WEEK_MS);
    report_to(cluster, 0, END);
    cut_power(cluster, 1, 0);
    cluster_run(cluster, MINUTE_MS);
    ck_assert_uint_ge(backup_lag_ms(cluster_node(cluster, 0)), MINUTE_MS);
    cluster_free(cluster);
}

TEST(a_backup_that_was_switched_off_stays_off_until_it_reports_again)
{
    struct cluster *cluster = start_with_backup(3);
    cluster_crash(cluster, 2, 0); /* It misses the switch, and later repeats the old report. */
    report_to(cluster, 1, (struct raft_position){ 0 });
    cluster_restart(cluster, 2);
    cut_power(cluster, 3, MINUTE_MS);
    for (uint32_t i = 0; i < 3; i++)
        ck_assert_uint_eq(backup_lag_ms(cluster_node(cluster, i)), 0);
    report_to(cluster, 2, END);
    for (uint32_t i = 0; i < 3; i++)
        ck_assert_uint_gt(backup_lag_ms(cluster_node(cluster, i)), 0);
    cluster_free(cluster);
}
