/* test_space.c - nodes that are out of space; real nodes in virtual time. */
#include "tests/node/cluster.h"
#include "tests/support/test.h"

#include <base/log.h>
#include <node/requests/writes/charge_limit.h>
#include <node/shared/configs.h>
#include <storage/memory/memory_disk.h>

#include <stdio.h>
#include <stdlib.h>

static uint32_t must_lead(struct cluster *cluster)
{
    int leader = cluster_await_leader(cluster);
    ck_assert_msg(leader >= 0, "a leader within ten seconds");
    return (uint32_t)leader;
}

TEST_SETTINGS(.before_all = test_log_errors_only);

/* What is kept free for deletions and for pages written anew is not used up, write by write, each
 * time that what was pending is stored. */
TEST(a_full_store_keeps_refusing_writes_after_a_flush)
{
    enum { RESERVE = 4 << 20, FREE = 1 << 20, MAP = RESERVE + FREE, VALUE = 20000, ROUNDS = 100 };
    struct cluster_options options = {
        .n = 1, .seed = 5, .disk_min_ms = 1, .disk_max_ms = 2, .state_map_bytes = MAP
    };
    struct cluster *cluster = cluster_new(&options);
    struct client_op op;
    char key[16], value[VALUE + 1];
    uint32_t taken = 0;
    memset(value, 'v', VALUE);
    value[VALUE] = '\0';
    must_lead(cluster);
    for (uint32_t round = 0; round < ROUNDS; round++) {
        snprintf(key, sizeof key, "k%u", round);
        client_put(cluster, 0, &op, key, value, 5000);
        client_wait(&op);
        ck_assert(op.err == OK || op.err == ERR_NO_SPACE);
        taken += op.err == OK;
        cluster_run(cluster, 3000); /* it is stored, and free space was checked */
    }
    ck_assert_uint_gt(taken * VALUE, FREE / 2);
    ck_assert_msg(taken * VALUE <= FREE, "%u writes of %d bytes were taken", taken, VALUE);
    cluster_free(cluster);
}

static void fill(struct cluster *cluster)
{
    static char value[20000 + 1];
    memset(value, 'v', sizeof value - 1);
    struct client_op op = { .err = OK };
    for (uint32_t i = 0; op.err == OK; i++) {
        char key[16];
        snprintf(key, sizeof key, "k%u", i);
        client_put(cluster, must_lead(cluster), &op, key, value, 5000);
        client_wait(&op);
    }
    ck_assert_int_eq(op.err, ERR_NO_SPACE);
}

static bool has_three_voters(struct cluster *cluster, void *node)
{
    (void)cluster;
    return configs_voters(configs_current(node)) == 3;
}

/* One of two voters is full.  With a third voter it is a minority, which must not cost history. */
TEST(the_space_of_a_new_voter_counts_at_once)
{
    struct cluster_options options = { .n = 2, .seed = 5, .disk_min_ms = 1, .disk_max_ms = 2 };
    struct cluster *cluster = cluster_new(&options);
    uint32_t leader = must_lead(cluster), full = 1 - leader;
    cluster_crash(cluster, full, 0);
    cluster_set_state_map(cluster, full, 5 << 20);
    cluster_restart(cluster, full);
    fill(cluster);
    uint32_t third = cluster_add_joiner(cluster, leader);
    struct member_change change = { .type = MEMBER_ADD,
                                    .id = cluster_id(cluster, third),
                                    .stay_learner = true };
    snprintf(change.raft_addr, sizeof change.raft_addr, "%s", cluster_raft_addr(cluster, third));
    struct client_op op;
    client_change(cluster, leader, &op, &change, 5000);
    client_wait(&op);
    ck_assert_int_eq(op.err, OK);
    cluster_run(cluster, 3000);
    struct node *node = cluster_node(cluster, leader);
    ck_assert_uint_gt(charge_limit_lacking_bytes(node), 0);
    change = (struct member_change){ .type = MEMBER_PROMOTE, .id = cluster_id(cluster, third) };
    client_change(cluster, leader, &op, &change, 5000);
    ck_assert(cluster_run_until(cluster, has_three_voters, node, 5000));
    ck_assert_uint_eq(charge_limit_lacking_bytes(node), 0);
    client_wait(&op);
    cluster_free(cluster);
}

/* As when a snapshot of the file system pins the blocks that the log had reserved. */
TEST(a_leader_that_cannot_log_a_delete_hands_over_although_the_others_are_full)
{
    enum { MAP = 5 << 20 };
    struct cluster_options options = {
        .n = 3, .seed = 5, .disk_min_ms = 1, .disk_max_ms = 2, .state_map_bytes = MAP
    };
    struct cluster *cluster = cluster_new(&options);
    struct client_op op;
    fill(cluster);
    uint32_t leader = must_lead(cluster);
    cluster_disk(cluster, leader)->free_bytes = 0;
    cluster_disk(cluster, leader)->log_file.allocated_bytes = 0;
    cluster_run(cluster, 3000);
    client_delete(cluster, leader, &op, "k0", 5000);
    client_wait(&op);
    ck_assert_int_eq(op.err, OK);
    ck_assert_uint_ne(must_lead(cluster), leader);
    cluster_free(cluster);
}

/* The leader admits all the writes on its last measurement of the log.  They need several batches,
 * and it measures the log again before it proposes the last one. */
TEST(a_write_is_refused_if_the_log_loses_its_space_after_the_admission)
{
    enum { VALUE = 1 << 20, WRITES = 6 };
    struct cluster_options options = { .n = 1, .seed = 5, .disk_min_ms = 1, .disk_max_ms = 2 };
    struct cluster *cluster = cluster_new(&options);
    static char value[VALUE + 1];
    memset(value, 'v', VALUE);
    struct client_op ops[WRITES];
    uint32_t leader = must_lead(cluster);
    cluster_run(cluster, 1000);
    for (uint32_t i = 0; i < WRITES; i++)
        client_put(cluster, leader, &ops[i], "key", value, 5000);
    cluster_disk(cluster, leader)->free_bytes = 0;
    cluster_disk(cluster, leader)->log_file.allocated_bytes = 0;
    for (uint32_t i = 0; i < WRITES; i++)
        client_wait(&ops[i]);
    ck_assert_int_eq(ops[WRITES - 1].err, ERR_NO_SPACE);
    cluster_free(cluster);
}
