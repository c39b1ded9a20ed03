/* test_backup_lag.c - the lag of a continuous backup, when the members' clocks differ. */
#include "tests/node/cluster.h"
#include "tests/support/test.h"

#include <node/health/backup_lag.h>
#include <node/shared/node_private.h>

TEST(a_report_counts_unless_its_clock_is_more_than_a_minute_ahead)
{
    struct cluster *cluster = cluster_new(&(struct cluster_options){ .n = 1, .seed = 1 });
    struct node *node = cluster_node(cluster, (uint32_t)cluster_await_leader(cluster));
    uint64_t now_ms = node->host.wall_ms(node->host.arg);
    backup_lag_note(node, now_ms - 5000);
    backup_lag_note(node, now_ms + 60001);
    ck_assert_uint_eq(backup_lag_ms(node), 5000);
    backup_lag_note(node, now_ms + 60000);
    ck_assert_uint_eq(backup_lag_ms(node), 1);
    cluster_run(cluster, 3000);
    ck_assert_uint_ge(backup_lag_ms(node), 3000);
    cluster_free(cluster);
}
