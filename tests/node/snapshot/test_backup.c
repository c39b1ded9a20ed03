/* test_backup.c - backups: what they contain, how they take turns, and what aborts
 * them. */
#include "tests/node/cluster.h"
#include "tests/support/test.h"

#include <base/log.h>
#include <wire/checksum.h>

#include <stdio.h>
#include <stdlib.h>

struct backup_client {
    struct op op;
    struct backup_open_op file;
    bool done;
};

static struct backup_client one, other_one; /* they outlive the nodes */
static struct cluster *cluster;
static uint32_t leader;

static void set_up(void)
{
    struct cluster_options options = {
        .n = 3, .seed = 5, .delay_min_ms = 1, .delay_max_ms = 2, .disk_min_ms = 1, .disk_max_ms = 3
    };
    cluster = cluster_new(&options);
    int found = cluster_await_leader(cluster);
    ck_assert_int_ge(found, 0);
    leader = (uint32_t)found;
}

static void tear_down(void)
{
    cluster_free(cluster);
}

static void must_write(const char *key)
{
    struct client_op op;
    client_put(cluster, leader, &op, key, "value", 10000);
    client_wait(&op);
    ck_assert_int_eq(op.err, OK);
}

static void on_done(struct op *op)
{
    struct backup_client *backup_client = op->user;
    backup_client->done = true;
    if (op->type == OP_BACKUP_OPEN)
        backup_client->file = op->backup_open;
}

static void submit(struct backup_client *backup_client, uint32_t i, struct op op)
{
    op_clear(&backup_client->op);
    backup_client->done = false;
    backup_client->op = op;
    backup_client->op.done = on_done;
    backup_client->op.user = backup_client;
    node_submit(cluster_node(cluster, i), &backup_client->op);
}

static void ask(struct backup_client *backup_client, uint32_t i)
{
    submit(backup_client, i, (struct op){ .type = OP_BACKUP_OPEN });
}

static bool is_done(struct cluster *c, void *arg)
{
    (void)c;
    return ((struct backup_client *)arg)->done;
}

static void must_take(struct backup_client *backup_client, uint32_t i)
{
    ask(backup_client, i);
    ck_assert(cluster_run_until(cluster, is_done, backup_client, 10000));
    ck_assert_int_eq(backup_client->op.err, OK);
}

static enum err read_all(struct backup_client *backup_client, uint32_t i)
{
    submit(backup_client, i,
           (struct op){ .type = OP_BACKUP_READ,
                        .backup_read = { .id = backup_client->file.id,
                                         .size = (size_t)backup_client->file.info.size } });
    ck_assert(cluster_run_until(cluster, is_done, backup_client, 10000));
    return backup_client->op.err;
}

static void drop(struct backup_client *backup_client, uint32_t i)
{
    submit(backup_client, i,
           (struct op){ .type = OP_BACKUP_CLOSE, .backup_close.id = backup_client->file.id });
    ck_assert(backup_client->done);
    cluster_run(cluster, 50);
}

TEST_SETTINGS(.set_up = set_up, .tear_down = tear_down, .before_all = test_log_errors_only);

/* It is asked for before the state was written out: still all that is applied is in it. */
TEST(a_backup_contains_every_applied_write)
{
    for (int i = 0; i < 20; i++) {
        char key[16];
        snprintf(key, sizeof key, "k%d", i);
        must_write(key);
        struct node_status status;
        node_status(cluster_node(cluster, leader), &status);
        must_take(&one, leader);
        ck_assert_uint_ge(one.file.info.index, status.applied);
        ck_assert_uint_ge(one.file.info.revision, status.revision);
        ck_assert_uint_eq(one.file.info.keys, (uint64_t)i + 1);
        ck_assert_int_eq(read_all(&one, leader), OK);
        ck_assert_uint_eq(one.op.backup_read.bytes->size, one.file.info.size);
        ck_assert_uint_eq(checksum(0, blob_slice(one.op.backup_read.bytes)),
                          one.file.info.checksum);
        drop(&one, leader);
    }
    struct node_stats stats;
    node_stats(cluster_node(cluster, leader), &stats);
    ck_assert_uint_eq(stats.backups, 20);
}

static uint64_t copies_made(uint32_t i)
{
    struct node_stats stats;
    node_stats(cluster_node(cluster, i), &stats);
    return stats.snapshot_copies;
}

enum { SLOW = 8 };
static struct backup_client slow[SLOW];

/* `one` shares the first. */
static void take_all_snapshots(uint32_t node)
{
    cluster_run(cluster, 500);
    must_take(&one, node);
    for (int i = 0; i < SLOW; i++) {
        must_take(&slow[i], node);
        must_write(i < SLOW - 1 ? "a" : "b");
        cluster_run(cluster, 500);
    }
}

LOOP_TEST(backups_wait_for_slow_ones_and_share_the_next_copy, 0, 3)
{
    static struct backup_client later[BACKUPS_MAX];
    uint32_t node = (uint32_t)_i;
    must_write("k");
    take_all_snapshots(node);
    drop(&one, node);
    for (int i = 0; i < BACKUPS_MAX - SLOW + 1; i++)
        ask(&later[i], node);
    ck_assert_int_eq(later[BACKUPS_MAX - SLOW].op.err, ERR_OVERLOADED);
    later[0].op.cancelled = true;
    for (int i = 0; i < 3; i++) {
        cluster_run(cluster, 20000);
        for (int k = 0; k < SLOW; k++)
            ck_assert_int_eq(read_all(&slow[k], node), OK);
    }
    ck_assert(later[0].done && !later[1].done);
    drop(&slow[0], node);
    for (int i = 1; i < BACKUPS_MAX - SLOW; i++) {
        ck_assert(cluster_run_until(cluster, is_done, &later[i], 10000));
        ck_assert_uint_eq(later[i].file.info.keys, 3);
    }
    ck_assert_uint_eq(copies_made(node), SLOW + 1);
}

TEST(a_stalled_backup_ends_only_if_that_lets_another_start)
{
    must_write("k");
    take_all_snapshots(leader);
    cluster_run(cluster, 60000);
    ck_assert_int_eq(read_all(&one, leader), OK);
    must_take(&other_one, leader);
    for (int i = 0; i < SLOW; i++)
        ck_assert_int_eq(read_all(&slow[i], leader), i == SLOW - 1 ? ERR_OVERLOADED : OK);
    drop(&slow[SLOW - 1], leader);
}

TEST(a_backup_ends_after_an_hour_without_a_read)
{
    must_write("k");
    must_take(&one, leader);
    must_take(&other_one, leader);
    cluster_run(cluster, 59 * 60000);
    ck_assert_int_eq(read_all(&other_one, leader), OK);
    cluster_run(cluster, 2 * 60000);
    ck_assert_int_eq(read_all(&one, leader), ERR_OVERLOADED);
    ck_assert_int_eq(read_all(&other_one, leader), OK);
}

/* While its disk is held the state cannot be written out; a stop does not wait for it for ever. */
TEST(shutdown_fails_a_backup_that_waits_for_a_flush)
{
    must_write("k");
    cluster_hold_disk(cluster, leader, true);
    ask(&one, leader);
    node_stop(cluster_node(cluster, leader), 1000);
    ck_assert(cluster_run_until(cluster, is_done, &one, 5000));
    ck_assert_int_eq(one.op.err, ERR_SHUTTING_DOWN);
    ask(&other_one, leader);
    ck_assert_int_eq(other_one.op.err, ERR_SHUTTING_DOWN);
}

/* Pending backup ops are completed. */
TEST(freeing_a_node_completes_its_pending_backups)
{
    must_write("k");
    must_take(&one, leader);
    submit(&one, leader,
           (struct op){ .type = OP_BACKUP_READ, .backup_read = { .id = one.file.id, .size = 1 } });
    uint32_t other = (leader + 1) % 3;
    cluster_hold_disk(cluster, other, true);
    ask(&other_one, other);
    cluster_crash(cluster, leader, 0);
    cluster_crash(cluster, other, 0);
    ck_assert(one.done && other_one.done);
    ck_assert_int_eq(one.op.err, ERR_SHUTTING_DOWN);
    ck_assert_int_eq(other_one.op.err, ERR_SHUTTING_DOWN);
    cluster_hold_disk(cluster, other, false);
    cluster_restart(cluster, leader);
    cluster_restart(cluster, other);
}
