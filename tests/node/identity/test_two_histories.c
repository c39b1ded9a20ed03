/* test_two_histories.c - a cloned member can give two majorities two histories.  When they meet,
 * one must stop.  Here the cluster is one side, and the test plays a member of the other.
 * tests/peer/test_copies.py has the same scene with real processes. */
#include "tests/node/cluster.h"
#include "tests/support/test.h"

#include <node/shared/peers.h>
#include <wire/frame/frame.h>

#include <string.h>

enum { LONG_MS = 30 * 1000, HEARTBEAT_MS = 50 };

static struct cluster *cluster;
static uint32_t leader, follower, other;

static struct node_status status_of(uint32_t i)
{
    struct node_status status;
    node_status(cluster_node(cluster, i), &status);
    return status;
}

static enum err put(uint32_t i)
{
    struct client_op op;
    client_put(cluster, i, &op, "a", "1", 5000);
    client_wait(&op);
    return op.err;
}

static void prefer_the_first(struct node_config *config)
{
    config->leader_priority = strcmp(config->identity.name, "node1") == 0 ? 2 : 1;
}

static void start(struct cluster_options options)
{
    options.n = 3;
    options.seed = 11;
    options.delay_min_ms = options.disk_min_ms = 1;
    options.delay_max_ms = options.disk_max_ms = 2;
    cluster = cluster_new(&options);
    cluster_run(cluster, LONG_MS);
    ck_assert_int_ge(cluster_leader(cluster), 0);
    leader = (uint32_t)cluster_leader(cluster);
    follower = (leader + 1) % 3;
    other = (leader + 2) % 3;
    ck_assert_int_eq(put(leader), OK);
    cluster_run(cluster, 1000);
}

/* `other` leads in `term`, and has committed an entry of that term at `index`. */
static void send_heartbeat(uint32_t to, raft_term term, raft_index index)
{
    struct frame frame = { .type = FRAME_RAFT };
    frame.raft.msg = (struct raft_msg){ .type = RAFT_HEARTBEAT,
                                        .from = cluster_id(cluster, other),
                                        .to = cluster_id(cluster, to),
                                        .term = term,
                                        .heartbeat = { .commit = index, .commit_term = term } };
    ck_assert_int_eq(cluster_inject_frame(cluster, other, to, frame_encode(&frame)),
                     VERDICT_ACCEPTED);
}

/* The other side reaches only `met`, because our second node is the one that was cloned. */
static void expect_our_side_stops(uint32_t met, raft_term term)
{
    raft_index index = status_of(met).applied;
    cluster_crash(cluster, other, 0);
    for (int ms = 0; ms < LONG_MS; ms += HEARTBEAT_MS) {
        send_heartbeat(met, term, index);
        cluster_run(cluster, HEARTBEAT_MS);
        if (ms < 1000)
            continue;
        ck_assert_int_eq(cluster_leader(cluster), -1);
        ck_assert_int_eq(status_of(met).divergence, DIVERGENCE_UNDECIDED);
    }
}

TEST_SETTINGS(.before_all = test_log_errors_only);

LOOP_TEST(a_contradicted_member_keeps_its_side_down_until_the_contradictions_end, 0, 2)
{
    start((struct cluster_options){ 0 });
    uint32_t met = _i == 0 ? leader : follower;
    expect_our_side_stops(met, status_of(met).term + 1);
    cluster_run(cluster, LONG_MS);
    ck_assert_int_eq(put(met), OK);
    cluster_free(cluster);
}

static bool has_no_leader(struct cluster *running, void *arg)
{
    (void)arg;
    return cluster_leader(running) < 0;
}

LOOP_TEST(a_second_leader_with_a_majority_ends_the_term, 0, 2)
{
    start((struct cluster_options){ 0 });
    uint32_t met = _i == 0 ? leader : follower;
    cluster_crash(cluster, other, 0);
    send_heartbeat(met, status_of(met).term, status_of(met).applied);
    ck_assert_int_eq(status_of(met).divergence, DIVERGENCE_UNDECIDED);
    ck_assert(cluster_run_until(cluster, has_no_leader, NULL, 1000));
    cluster_free(cluster);
}

TEST(a_witness_leaves_a_leader_whose_term_has_a_second_one)
{
    start((struct cluster_options){ .witnesses = 1 << 2 });
    other = 1 - leader;
    cluster_crash(cluster, other, 0);
    ck_assert_int_eq(put(leader), OK);
    send_heartbeat(2, status_of(2).term, 1);
    ck_assert(cluster_run_until(cluster, has_no_leader, NULL, 1000));
    ck_assert_int_eq(status_of(2).divergence, DIVERGENCE_NONE);
    cluster_run(cluster, LONG_MS);
    ck_assert_int_eq(put(leader), OK);
    cluster_free(cluster);
}

TEST(a_second_leader_without_a_majority_stops_nothing)
{
    start((struct cluster_options){ 0 });
    struct frame frame = { .type = FRAME_RAFT };
    frame.raft.msg = (struct raft_msg){ .type = RAFT_HEARTBEAT,
                                        .from = cluster_id(cluster, other),
                                        .to = cluster_id(cluster, leader),
                                        .term = status_of(leader).term };
    cluster_inject_frame(cluster, other, leader, frame_encode(&frame));
    ck_assert(!cluster_run_until(cluster, has_no_leader, NULL, LONG_MS));
    ck_assert_int_eq(put(leader), OK);
    cluster_free(cluster);
}

static void refuse_as_duplicate(uint32_t i)
{
    struct refusal refusal;
    struct network_events events = node_network_events(cluster_node(cluster, i));
    refusal_set(&refusal, REFUSED_DUPLICATE, "another process is connected");
    events.on_refused(events.arg, cluster_id(cluster, other), &refusal);
}

TEST(a_duplicated_leader_hands_over_and_its_priority_does_not_bring_it_back)
{
    start((struct cluster_options){ .configure = prefer_the_first });
    ck_assert_uint_eq(leader, 0);
    cluster_crash(cluster, other, 0);
    for (int ms = 0; ms < 2 * LONG_MS; ms += REPORT_MS) {
        refuse_as_duplicate(leader);
        cluster_run(cluster, REPORT_MS);
        ck_assert_int_eq(cluster_leader(cluster), (int)follower);
    }
    cluster_run(cluster, LONG_MS);
    ck_assert_int_eq(cluster_leader(cluster), (int)leader);
    cluster_free(cluster);
}

TEST(a_peer_that_calls_every_member_a_duplicate_fails_no_write)
{
    start((struct cluster_options){ 0 });
    cluster_crash(cluster, other, 0);
    for (int ms = 0; ms < LONG_MS; ms += REPORT_MS) {
        refuse_as_duplicate(leader);
        refuse_as_duplicate(follower);
        ck_assert_int_eq(put(follower), OK);
        cluster_run(cluster, REPORT_MS);
    }
    cluster_free(cluster);
}
