/* test_node_leases.c - leases across changes of leadership; several nodes in one process. */
#include "tests/support/cluster.h"

#include <check.h>
#include <stdlib.h>

enum { LEASE = 7, TTL_MS = 2000 };

static void granted(struct op *op)
{
    ck_assert_int_eq(op->err, OK);
    blob_unref(op->command);
}

static void refused(struct op *op)
{
    ck_assert_int_eq(op->err, ERR_NO_LEASE);
    blob_unref(op->command);
}

static bool has_no_leader(struct cluster *cluster, void *arg)
{
    (void)arg;
    return cluster_leader(cluster) < 0;
}

/* The new term accepts keepalives again, so the old decision must not reach its log. */
START_TEST(an_end_that_was_not_proposed_is_dropped_with_its_term)
{
    struct cluster *cluster = cluster_new(&(struct cluster_options){
        .n = 2, .seed = (uint64_t)_i, .delay_min_ms = 1, .delay_max_ms = 2, .disk_min_ms = 1,
        .disk_max_ms = 2 });
    cluster_run(cluster, 2000);
    uint32_t leader = (uint32_t)cluster_await_leader(cluster);
    struct node *node = cluster_node(cluster, leader);
    const struct lease_info lease = { .id = LEASE, .ttl_ms = TTL_MS };
    struct op grant = { .type = OP_WRITE, .deadline_ms = cluster_now(cluster) + TTL_MS,
                        .command = command_encode_lease(&lease), .done = granted };
    node_submit(node, &grant);
    cluster_run(cluster, TTL_MS - 20);

    /* The end waits behind this write, which also lets only this node win the next election. */
    struct client_op put;
    cluster_isolate(cluster, leader, true);
    cluster_hold_disk(cluster, leader, true);
    client_put(cluster, leader, &put, "k", "v", TTL_MS);
    ck_assert(cluster_run_until(cluster, has_no_leader, NULL, TTL_MS));
    cluster_hold_disk(cluster, leader, false);
    cluster_isolate(cluster, leader, false);
    ck_assert_int_eq(cluster_await_leader(cluster), (int)leader);

    cluster_run(cluster, TTL_MS / 2);
    ck_assert_ptr_nonnull(statemachine_lease(node_statemachine(node), LEASE));
    cluster_run(cluster, TTL_MS);
    ck_assert_ptr_null(statemachine_lease(node_statemachine(node), LEASE));
    cluster_free(cluster);
}
END_TEST

/* While commits stall the log becomes: expiry, grant of the same id, expiry once more. */
START_TEST(a_repeated_expiry_spares_a_new_lease_with_the_same_id)
{
    struct cluster *cluster = cluster_new(&(struct cluster_options){ .n = 1, .seed = 1 });
    cluster_run(cluster, 2000);
    struct node *node = cluster_node(cluster, 0);
    struct statemachine *sm = node_statemachine(node);
    struct lease_info lease = { .id = LEASE, .ttl_ms = TTL_MS };
    for (int i = 0; i < 4; i++) {
        struct op op = { .type = OP_WRITE, .deadline_ms = cluster_now(cluster) + TTL_MS,
                         .command = (i % 2 ? command_encode_expiry : command_encode_lease)(&lease),
                         .done = i < 3 ? granted : refused };
        node_submit(node, &op);
        cluster_run(cluster, 100);
        if (i == 0)
            lease = statemachine_lease(sm, LEASE)->info;
    }
    ck_assert_ptr_nonnull(statemachine_lease(sm, LEASE));
    cluster_free(cluster);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("leases");
    TCase *all = tcase_create("all");
    tcase_set_timeout(all, 60);
    tcase_add_loop_test(all, an_end_that_was_not_proposed_is_dropped_with_its_term, 1, 6);
    tcase_add_test(all, a_repeated_expiry_spares_a_new_lease_with_the_same_id);
    suite_add_tcase(suite, all);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_NORMAL);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
