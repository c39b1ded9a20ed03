/* test_founding.c - founders that have lost their disks do not found an empty cluster while the
 * members that joined later can call them. */
#include "tests/node/cluster.h"
#include "tests/support/test.h"

#include <stdio.h>

enum { LISTEN_MS = 1500, LONG_MS = 30 * 1000 };

static struct cluster *cluster;

static void listen_first(struct node_config *config)
{
    config->founder_listens_ms = LISTEN_MS;
}

static void start(uint32_t founders)
{
    cluster = cluster_new(&(struct cluster_options){ .n = founders,
                                                     .seed = 3,
                                                     .delay_min_ms = 1,
                                                     .delay_max_ms = 2,
                                                     .disk_min_ms = 1,
                                                     .disk_max_ms = 3,
                                                     .configure = listen_first });
}

static uint32_t leader(void)
{
    int found = cluster_await_leader(cluster);
    ck_assert_int_ge(found, 0);
    return (uint32_t)found;
}

static raft_term term_of(uint32_t i)
{
    struct node_status status;
    node_status(cluster_node(cluster, i), &status);
    return status.term;
}

static enum err put(uint32_t i)
{
    struct client_op op;
    client_put(cluster, i, &op, "a", "1", 5000);
    client_wait(&op);
    return op.err;
}

/* The founders are down and have empty disks afterwards.  The others are a majority. */
static void grow_and_wipe(uint32_t founders)
{
    start(founders);
    ck_assert_int_eq(put(0), OK);
    for (uint32_t n = 0; n <= founders; n++) {
        struct client_op op;
        struct member_change add = { .type = MEMBER_ADD };
        uint32_t i = cluster_add_joiner(cluster, leader());
        add.id = cluster_id(cluster, i);
        snprintf(add.raft_addr, sizeof add.raft_addr, "%s", cluster_raft_addr(cluster, i));
        client_change(cluster, leader(), &op, &add, 5000);
        client_wait(&op);
        ck_assert_int_eq(op.err, OK);
        cluster_run(cluster, 5000);
    }
    for (uint32_t i = 0; i < founders; i++) {
        cluster_crash(cluster, i, 0);
        cluster_wipe(cluster, i);
    }
    ck_assert_int_eq(put(leader()), OK);
}

TEST_SETTINGS(.before_all = test_log_errors_only);

LOOP_TEST(a_new_cluster_is_founded_after_the_wait_and_requests_wait_for_it, 1, 4)
{
    struct client_op stale, write;
    start((uint32_t)_i);
    client_get(cluster, 0, &stale, "a", CONSISTENCY_STALE, 5000);
    client_put(cluster, 0, &write, "a", "1", 5000);
    cluster_run(cluster, LISTEN_MS - 1);
    ck_assert_uint_eq(term_of(0), 0);
    ck_assert(!stale.done && !write.done);
    cluster_run(cluster, 1000);
    ck_assert(stale.done && write.done);
    ck_assert_int_eq(write.err, OK);
    cluster_free(cluster);
}

TEST(a_restart_waits_again_only_if_the_cluster_was_not_founded)
{
    start(1);
    cluster_run(cluster, LISTEN_MS - 1);
    cluster_crash(cluster, 0, 0);
    cluster_restart(cluster, 0);
    cluster_run(cluster, LISTEN_MS - 1);
    ck_assert_uint_eq(term_of(0), 0);
    ck_assert_int_eq(put(0), OK);
    cluster_crash(cluster, 0, 0);
    cluster_restart(cluster, 0);
    cluster_run(cluster, LISTEN_MS / 2);
    ck_assert_int_eq(cluster_leader(cluster), 0);
    cluster_free(cluster);
}

static bool is_refused(struct cluster *running, void *arg)
{
    (void)arg;
    return cluster_refused(running, 0) != NULL;
}

static void link_to_founders(uint32_t founders, bool up)
{
    for (uint32_t from = founders; from <= 2 * founders; from++)
        for (uint32_t to = 0; to < founders; to++)
            cluster_link(cluster, from, to, up);
}

LOOP_TEST(wiped_founders_are_refused_even_if_the_first_call_is_late, 1, 3)
{
    uint32_t founders = (uint32_t)_i;
    grow_and_wipe(founders);
    link_to_founders(founders, false);
    for (uint32_t i = 0; i < founders; i++)
        cluster_restart(cluster, i);
    cluster_run(cluster, LISTEN_MS - 100);
    ck_assert_uint_eq(term_of(0), 0);
    link_to_founders(founders, true);
    ck_assert(cluster_run_until(cluster, is_refused, NULL, LONG_MS));
    cluster_free(cluster);
}

static bool founder_leads(struct cluster *running, void *arg)
{
    struct node_status status;
    (void)arg;
    node_status(cluster_node(running, 0), &status);
    return status.role == RAFT_LEADER;
}

/* The calls are empty, like a greeting that the caller abandons when it sees the new disk. */
TEST(a_founder_that_cannot_reach_its_caller_waits_for_as_long_as_the_calls_last)
{
    grow_and_wipe(1);
    cluster_isolate(cluster, 0, true);
    cluster_restart(cluster, 0);
    for (int i = 0; i < 20; i++) {
        cluster_inject_frame(cluster, 1, 0, blob_new(0));
        cluster_run(cluster, LISTEN_MS - 100);
    }
    ck_assert_uint_eq(term_of(0), 0);
    ck_assert(cluster_run_until(cluster, founder_leads, NULL, LONG_MS));
    cluster_free(cluster);
}
