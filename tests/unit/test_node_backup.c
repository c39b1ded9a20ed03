/* test_node_backup.c - copies of the state for backups: what is in them, that there are two at a time,
 * and what ends them. */
#include "tests/support/cluster.h"

#include <holdfast/log.h>

#include <check.h>
#include <stdio.h>
#include <stdlib.h>

struct taker {
    struct op op;
    struct backup_open_op file;
    bool done;
};

static struct taker one, other_one; /* they outlive the nodes */
static struct cluster *cluster;
static uint32_t leader;

static void set_up(void)
{
    struct cluster_options options = { .n = 3, .seed = 5, .delay_min_ms = 1, .delay_max_ms = 2,
                                       .disk_min_ms = 1, .disk_max_ms = 3 };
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
    struct taker *taker = op->user;
    taker->done = true;
    if (op->type == OP_BACKUP_OPEN)
        taker->file = op->backup_open;
}

static void submit(struct taker *taker, uint32_t i, struct op op)
{
    op_clear(&taker->op);
    taker->done = false;
    taker->op = op;
    taker->op.done = on_done;
    taker->op.user = taker;
    node_submit(cluster_node(cluster, i), &taker->op);
}

static void ask(struct taker *taker, uint32_t i)
{
    submit(taker, i, (struct op){ .type = OP_BACKUP_OPEN });
}

static bool is_done(struct cluster *c, void *arg)
{
    (void)c;
    return ((struct taker *)arg)->done;
}

static void must_take(struct taker *taker, uint32_t i)
{
    ask(taker, i);
    ck_assert(cluster_run_until(cluster, is_done, taker, 10000));
    ck_assert_int_eq(taker->op.err, OK);
}

static enum err read_all(struct taker *taker, uint32_t i)
{
    submit(taker, i, (struct op){ .type = OP_BACKUP_READ,
                                  .backup_read = { .id = taker->file.id, .size = (size_t)taker->file.info.size } });
    ck_assert(cluster_run_until(cluster, is_done, taker, 10000));
    return taker->op.err;
}

static void drop(struct taker *taker, uint32_t i)
{
    submit(taker, i, (struct op){ .type = OP_BACKUP_CLOSE, .backup_close.id = taker->file.id });
    ck_assert(taker->done);
    cluster_run(cluster, 50);
}

/* It is asked for before the state was written out: still all that is applied is in it. */
START_TEST(what_is_applied_is_in_it)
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
        ck_assert_uint_eq(checksum(0, blob_slice(one.op.backup_read.bytes)), one.file.info.checksum);
        drop(&one, leader);
    }
    struct node_stats stats;
    node_stats(cluster_node(cluster, leader), &stats);
    ck_assert_uint_eq(stats.backups, 20);
}
END_TEST

START_TEST(any_node_gives_two_at_a_time)
{
    static struct taker third;
    must_write("k");
    for (uint32_t i = 0; i < 3; i++) {
        ask(&one, i);
        ask(&other_one, i);
        ask(&third, i);
        ck_assert(third.done);
        ck_assert_int_eq(third.op.err, ERR_OVERLOADED);
        ck_assert(cluster_run_until(cluster, is_done, &one, 10000));
        ck_assert(cluster_run_until(cluster, is_done, &other_one, 10000));
        ck_assert_int_eq(one.op.err, OK);
        ck_assert_int_eq(other_one.op.err, OK);
        ask(&third, i);
        ck_assert_int_eq(third.op.err, ERR_OVERLOADED);
        drop(&one, i);
        must_take(&third, i);
        drop(&third, i);
        drop(&other_one, i);
    }
}
END_TEST

START_TEST(one_that_is_read_slowly_gives_way_to_another)
{
    static struct taker third;
    must_write("k");
    must_take(&one, leader);
    cluster_run(cluster, 20000);
    must_take(&other_one, leader);
    ck_assert_int_eq(read_all(&one, leader), OK); /* it does not go by itself */
    ask(&third, leader);
    ck_assert_int_eq(third.op.err, ERR_OVERLOADED);
    cluster_run(cluster, 50);
    must_take(&third, leader);
    ck_assert_int_eq(read_all(&one, leader), ERR_OVERLOADED);
    ck_assert_int_eq(read_all(&other_one, leader), OK);
    drop(&one, leader);
}
END_TEST

/* While its disk is held the state cannot be written out; a stop does not wait for it for ever. */
START_TEST(a_stop_ends_the_wait)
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
END_TEST

/* Whatever waits for it then is told. */
START_TEST(a_node_that_goes_ends_what_is_under_way)
{
    must_write("k");
    must_take(&one, leader);
    submit(&one, leader, (struct op){ .type = OP_BACKUP_READ, .backup_read = { .id = one.file.id, .size = 1 } });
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
END_TEST

int main(void)
{
    log_set_level(LOG_LEVEL_ERROR);
    Suite *suite = suite_create("copy");
    TCase *tcase = tcase_create("copy");
    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, what_is_applied_is_in_it);
    tcase_add_test(tcase, any_node_gives_two_at_a_time);
    tcase_add_test(tcase, one_that_is_read_slowly_gives_way_to_another);
    tcase_add_test(tcase, a_stop_ends_the_wait);
    tcase_add_test(tcase, a_node_that_goes_ends_what_is_under_way);
    suite_add_tcase(suite, tcase);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_NORMAL);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
