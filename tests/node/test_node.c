/* test_node.c - the node's promises, on several real nodes with memory disks, a network and a
 * clock that the test owns. */
#include "tests/node/cluster.h"
#include "tests/support/test.h"

#include <base/arithmetic.h>
#include <base/error_text.h>
#include <base/log.h>
#include <node/shared/node_private.h>
#include <storage/memory/memory_disk.h>
#include <storage/memory_stores.h>
#include <wire/cluster_version.h>
#include <wire/frame/frame.h>

#include <stdio.h>
#include <stdlib.h>

static struct cluster *reliable_cluster(uint32_t n, uint64_t seed)
{
    struct cluster_options options = { .n = n,
                                       .seed = seed,
                                       .delay_min_ms = 1,
                                       .delay_max_ms = 2,
                                       .disk_min_ms = 1,
                                       .disk_max_ms = 3 };
    return cluster_new(&options);
}

static uint32_t must_lead(struct cluster *cluster)
{
    int leader = cluster_await_leader(cluster);
    ck_assert_msg(leader >= 0, "a leader within ten seconds");
    return (uint32_t)leader;
}

static void must_put(struct cluster *cluster, uint32_t node, const char *key, const char *value)
{
    struct client_op op;
    client_put(cluster, node, &op, key, value, 5000);
    client_wait(&op);
    ck_assert_msg(op.err == OK && op.outcome == OUTCOME_APPLIED, "put %s=%s at node %u: %s", key,
                  value, node, err_name(op.err));
}

static void must_get(struct cluster *cluster, uint32_t node, const char *key, const char *value)
{
    struct client_op op;
    client_get(cluster, node, &op, key, CONSISTENCY_LINEARIZABLE, 5000);
    client_wait(&op);
    ck_assert_msg(op.err == OK, "get %s at node %u: %s", key, node, err_name(op.err));
    ck_assert_msg(op.found, "%s is there at node %u", key, node);
    ck_assert_str_eq(op.value, value);
}

TEST_SETTINGS(.before_all = test_log_errors_only, .length_variable = "HOLDFAST_NODE_SEEDS");

TEST(any_node_takes_writes_and_reads)
{
    struct cluster *cluster = reliable_cluster(3, 7);
    must_lead(cluster);
    for (uint32_t i = 0; i < 3; i++) {
        char key[16];
        snprintf(key, sizeof key, "k%u", i);
        must_put(cluster, i, key, "v");
        for (uint32_t j = 0; j < 3; j++)
            must_get(cluster, j, key, "v");
    }
    cluster_free(cluster);
}

TEST(a_cluster_of_one_serves)
{
    struct cluster *cluster = reliable_cluster(1, 3);
    must_lead(cluster);
    must_put(cluster, 0, "a", "1");
    must_get(cluster, 0, "a", "1");
    cluster_crash(cluster, 0, 0);
    cluster_restart(cluster, 0);
    must_lead(cluster);
    must_get(cluster, 0, "a", "1");
    cluster_free(cluster);
}

/* B15, I7 */
TEST(an_acknowledged_write_survives_a_crash_of_all_nodes)
{
    for (uint64_t seed = 1; seed <= 30; seed++) {
        uint32_t n = seed % 3 == 0 ? 1 : 3;
        struct cluster *cluster = reliable_cluster(n, seed);
        uint32_t leader = must_lead(cluster);
        must_put(cluster, leader, "a", "1");
        must_put(cluster, (leader + 1) % n, "a", "2");
        for (uint32_t i = 0; i < n; i++)
            cluster_crash(cluster, i, 0);
        for (uint32_t i = 0; i < n; i++)
            cluster_restart(cluster, i);
        must_lead(cluster);
        for (uint32_t i = 0; i < n; i++)
            must_get(cluster, i, "a", "2");
        cluster_free(cluster);
    }
}

TEST(a_new_leader_takes_over_and_nothing_is_lost)
{
    struct cluster *cluster = reliable_cluster(3, 11);
    uint32_t leader = must_lead(cluster);
    must_put(cluster, leader, "a", "1");
    cluster_crash(cluster, leader, 0);
    uint64_t since = cluster_now(cluster);
    must_put(cluster, (leader + 1) % 3, "b", "2");
    ck_assert_uint_lt(cluster_now(cluster) - since, 1500);
    must_get(cluster, (leader + 2) % 3, "a", "1");
    cluster_restart(cluster, leader);
    must_get(cluster, leader, "b", "2");
    cluster_free(cluster);
}

/* B48: what an isolated leader took has an unknown outcome until the partition heals. */
TEST(a_write_during_a_leader_change_reports_the_correct_outcome)
{
    struct cluster *cluster = reliable_cluster(3, 13);
    uint32_t leader = must_lead(cluster);
    must_put(cluster, leader, "a", "old");
    cluster_isolate(cluster, leader, true);

    struct client_op shortly, patient;
    client_put(cluster, leader, &shortly, "a", "short", 400);
    client_put(cluster, leader, &patient, "b", "patient", 10000);
    client_wait(&shortly);
    ck_assert_int_ne(shortly.err, OK);
    ck_assert_int_eq(shortly.outcome, OUTCOME_UNKNOWN);

    must_put(cluster, (leader + 1) % 3, "a", "new");
    ck_assert(!patient.done);
    cluster_isolate(cluster, leader, false);
    client_wait(&patient);
    ck_assert_msg(patient.err == OK, "overwritten, so certainly not applied, so tried again: %s",
                  err_name(patient.err));
    for (uint32_t i = 0; i < 3; i++) {
        must_get(cluster, i, "a", "new");
        must_get(cluster, i, "b", "patient");
    }
    cluster_free(cluster);
}

/* I8, B38, B40 */
TEST(an_isolated_leader_serves_no_linearizable_read)
{
    struct cluster *cluster = reliable_cluster(3, 17);
    uint32_t leader = must_lead(cluster);
    must_put(cluster, leader, "a", "1");
    cluster_isolate(cluster, leader, true);
    struct client_op early, late;
    client_get(cluster, leader, &early, "a", CONSISTENCY_LINEARIZABLE, 8000);
    must_put(cluster, (leader + 1) % 3, "a", "2");
    client_get(cluster, leader, &late, "a", CONSISTENCY_LINEARIZABLE, 500);
    client_wait(&late);
    ck_assert_int_eq(late.err, ERR_NO_LEADER);
    ck_assert_msg(!early.done, "a read that waits may be served only after the heal");
    cluster_isolate(cluster, leader, false);
    client_wait(&early);
    ck_assert_int_eq(early.err, OK);
    ck_assert_str_eq(early.value, "2");
    cluster_free(cluster);
}

/* A follower that lags must not show members of long ago as the leader's. */
TEST(a_follower_returns_the_leaders_cluster_info_only_after_catching_up)
{
    struct cluster *cluster = reliable_cluster(3, 21);
    uint32_t leader = must_lead(cluster), follower = (leader + 1) % 3;
    struct client_op change, info;
    struct node_member members[MEMBERS_MAX];
    struct member_change learner = { .type = MEMBER_ADD, .stay_learner = true };
    snprintf(learner.raft_addr, sizeof learner.raft_addr, "raft.test:9077");
    must_put(cluster, follower, "a", "1");
    cluster_link(cluster, leader, follower, false);
    client_change(cluster, leader, &change, &learner, 2000);
    client_wait(&change);
    ck_assert_int_eq(change.err, OK);
    cluster_link(cluster, leader, follower, true);
    do { /* it has to find the leader again */
        client_info(cluster, follower, &info, 100);
        client_wait(&info);
    } while (info.err != OK);
    ck_assert_uint_eq(info.n_info, 4);
    ck_assert_uint_eq(node_members(cluster_node(cluster, follower), members), 4);
    cluster_free(cluster);
}

/* Thesis 6.4.1: the target of a transfer gets votes in spite of the lease. */
TEST(a_leadership_transfer_ends_the_leader_lease)
{
    struct cluster *cluster = reliable_cluster(3, 19);
    uint32_t leader = must_lead(cluster);
    cluster_run(cluster, 1500); /* all have announced themselves: nothing delays the transfer */
    must_put(cluster, leader, "a", "1");
    cluster_run(cluster, 20); /* nor does this write, which only one follower may have had */
    must_get(cluster, leader, "a", "1"); /* a round, so a lease */
    struct client_op transfer, read;
    client_transfer(cluster, leader, &transfer, cluster_id(cluster, (leader + 1) % 3), 1000);
    cluster_isolate(cluster, leader, true); /* the successor's messages would not reach it */
    cluster_run(cluster, 2);
    client_get(cluster, leader, &read, "a", CONSISTENCY_LEASE, 20);
    client_wait(&read);
    ck_assert_msg(read.err != OK, "the new leader may have written meanwhile");
    client_get(cluster, leader, &read, "a", CONSISTENCY_STALE, 20);
    client_wait(&read);
    ck_assert_int_eq(read.err, OK);
    cluster_isolate(cluster, leader, false);
    client_wait(&transfer);
    must_get(cluster, leader, "a", "1");
    cluster_free(cluster);
}

TEST(the_leader_lease_ends_before_another_leader_can_write)
{
    struct cluster *cluster = reliable_cluster(3, 19);
    uint32_t leader = must_lead(cluster);
    must_put(cluster, leader, "a", "1");
    must_get(cluster, leader, "a", "1"); /* a round, so a lease */
    cluster_isolate(cluster, leader, true);
    struct client_op write;
    client_put(cluster, (leader + 1) % 3, &write, "a", "2", 10000);
    uint32_t served = 0;
    while (!write.done) {
        struct client_op read;
        client_get(cluster, leader, &read, "a", CONSISTENCY_LEASE, 20);
        client_wait(&read);
        served += read.err == OK;
        if (read.err == OK && write.done)
            ck_assert_str_eq(read.value, "2");
        cluster_run(cluster, 1);
    }
    ck_assert_msg(served > 10, "lease reads go on for a while (%u)", served);
    struct client_op read;
    client_get(cluster, leader, &read, "a", CONSISTENCY_LEASE, 200);
    client_wait(&read);
    ck_assert_int_ne(read.err, OK);
    cluster_free(cluster);
}

static void wait_done(struct op *op)
{
    ++*(uint32_t *)op->user;
}

TEST(the_oldest_reads_waiting_for_a_revision_are_evicted_at_the_limit)
{
    enum { MORE = 20, ALL = REVISION_WAITS_MAX + MORE };
    static struct op ops[ALL];
    uint32_t n_done = 0;
    struct cluster *cluster = reliable_cluster(1, 7);
    uint32_t leader = must_lead(cluster);
    for (int i = 0; i < ALL; i++) {
        ops[i] = (struct op){ .type = OP_BARRIER,
                              .read.consistency = CONSISTENCY_STALE,
                              .read.min_revision = 1000,
                              .read.max_stale_ms = UINT64_MAX,
                              .deadline_ms = cluster_now(cluster) + 60000,
                              .done = wait_done,
                              .user = &n_done };
        node_submit(cluster_node(cluster, leader), &ops[i]);
    }
    cluster_run(cluster, 200);
    ck_assert_uint_eq(n_done, MORE);
    ck_assert_int_eq(ops[MORE - 1].err, ERR_OVERLOADED);
    atomic_store(&ops[ALL - 1].cancelled, true); /* its client has hung up, for one */
    cluster_run(cluster, 50);
    ck_assert_uint_eq(n_done, MORE + 1);
    ck_assert_int_eq(ops[ALL - 1].err, ERR_OVERLOADED);
    cluster_free(cluster);
    ck_assert_uint_eq(n_done, ALL);
}

TEST(a_stale_read_reports_its_staleness)
{
    struct cluster *cluster = reliable_cluster(3, 23);
    uint32_t leader = must_lead(cluster), other = (leader + 1) % 3;
    must_put(cluster, leader, "a", "1");
    must_get(cluster, other, "a", "1");
    cluster_isolate(cluster, other, true);
    must_put(cluster, leader, "a", "2");
    cluster_run(cluster, 1000);

    struct client_op read;
    client_get(cluster, other, &read, "a", CONSISTENCY_STALE, 1000);
    ck_assert_msg(read.done, "a stale read does not wait");
    ck_assert_int_eq(read.err, OK);
    ck_assert_str_eq(read.value, "1");
    ck_assert_uint_ge(read.op.read.staleness_ms, 900);
    client_get_fresh(cluster, other, &read, "a", 500);
    ck_assert_int_eq(read.err, ERR_TOO_STALE);

    client_get(cluster, leader, &read, "a", CONSISTENCY_STALE, 1000);
    ck_assert_uint_lt(read.op.read.staleness_ms, 200);
    cluster_free(cluster);
}

TEST(a_wiped_disk_is_refused_under_its_old_id) /* B37 */
{
    struct cluster *cluster = reliable_cluster(3, 29);
    uint32_t leader = must_lead(cluster), victim = (leader + 1) % 3;
    must_put(cluster, leader, "a", "1");
    cluster_run(cluster, 500);
    cluster_crash(cluster, victim, 0);
    cluster_wipe(cluster, victim);
    cluster_restart(cluster, victim);
    cluster_run(cluster, 2000);
    ck_assert_msg(cluster_refused(cluster, victim) != NULL, "the wiped node is refused");
    ck_assert_ptr_nonnull(strstr(cluster_refused(cluster, victim), "another data directory"));
    must_put(cluster, leader, "a", "2"); /* the other nodes keep working */
    cluster_free(cluster);
}

/* As with an old copy of its directory, or a disk that lied about a flush. */
TEST(a_node_that_lost_acknowledged_writes_stops_permanently)
{
    struct cluster *cluster = reliable_cluster(3, 37);
    uint32_t leader = must_lead(cluster), victim = (leader + 1) % 3;
    must_put(cluster, leader, "a", "1");
    cluster_run(cluster, 2000);
    must_put(cluster, leader, "a", "2");
    cluster_run(cluster, 20);
    cluster_crash(cluster, victim, 0);
    struct memory_log *log = &cluster_disk(cluster, victim)->log;
    memory_log_erase_from(log, log->last);
    cluster_restart(cluster, victim);
    cluster_run(cluster, 100);
    ck_assert_int_eq(cluster_leader(cluster), (int)leader);
    must_put(cluster, leader, "a", "3");
    cluster_run(cluster, 500);
    ck_assert_msg(cluster_refused(cluster, victim) != NULL, "it has noticed");
    ck_assert_ptr_nonnull(strstr(cluster_refused(cluster, victim), "was acknowledged here"));
    cluster_crash(cluster, victim, 0);
    cluster_restart(cluster, victim);
    ck_assert_msg(cluster_refused(cluster, victim) != NULL, "it has not forgotten that");
    cluster_free(cluster);
}

/* B13, etcd #13527 */
TEST(a_leader_whose_disk_hangs_steps_down)
{
    struct cluster *cluster = reliable_cluster(3, 31);
    uint32_t leader = must_lead(cluster);
    must_put(cluster, leader, "a", "1");
    cluster_hold_disk(cluster, leader, true);
    struct client_op stuck;
    client_put(cluster, leader, &stuck, "a", "2", 15000);
    cluster_run(cluster, 2000);
    ck_assert_int_ne(cluster_leader(cluster), (int)leader);
    must_put(cluster, (leader + 1) % 3, "b", "3");
    struct node_status status;
    node_status(cluster_node(cluster, leader), &status);
    ck_assert(status.disk_stalled);
    cluster_hold_disk(cluster, leader, false);
    client_wait(&stuck);
    ck_assert_int_eq(stuck.err, OK);
    must_get(cluster, leader, "b", "3");
    cluster_free(cluster);
}

TEST(a_follower_far_behind_catches_up_without_an_election)
{
    struct cluster *cluster = reliable_cluster(3, 37);
    uint32_t leader = must_lead(cluster), lame = (leader + 1) % 3;
    must_put(cluster, leader, "a", "1");
    cluster_crash(cluster, lame, 0);
    static struct client_op ops[5000];
    for (int i = 0; i < 5000; i++) {
        char key[16];
        snprintf(key, sizeof key, "k%d", i);
        client_put(cluster, leader, &ops[i], key, "some value", 10000);
    }
    for (int i = 0; i < 5000; i++) {
        client_wait(&ops[i]);
        ck_assert_int_eq(ops[i].err, OK);
    }
    struct node_status before, after;
    node_status(cluster_node(cluster, leader), &before);
    cluster_restart(cluster, lame);
    must_get(cluster, lame, "k4999", "some value");
    node_status(cluster_node(cluster, leader), &after);
    ck_assert_uint_eq(before.term, after.term);
    cluster_free(cluster);
}

TEST(entries_larger_than_one_append_reach_a_follower)
{
    struct cluster *cluster = reliable_cluster(3, 41);
    uint32_t leader = must_lead(cluster), lame = (leader + 1) % 3;
    cluster_crash(cluster, lame, 0);
    enum { N = 24 };
    static char big[1024 * 1024];
    memset(big, 'x', sizeof big - 1);
    static struct client_op ops[N];
    for (int i = 0; i < N; i++)
        client_put(cluster, leader, &ops[i], "big", big, 20000);
    for (int i = 0; i < N; i++)
        client_wait(&ops[i]);
    cluster_restart(cluster, lame);
    uint64_t since = cluster_now(cluster);
    struct node_status a, b;
    do {
        cluster_run(cluster, 10);
        node_status(cluster_node(cluster, leader), &a);
        node_status(cluster_node(cluster, lame), &b);
    } while (b.applied < a.applied && cluster_now(cluster) - since < 5000);
    ck_assert_uint_eq(b.applied, a.applied);
    ck_assert_msg(cluster_now(cluster) - since < 400, "without waiting for heartbeats: %d ms",
                  (int)(cluster_now(cluster) - since));
    cluster_free(cluster);
}

TEST(any_node_returns_the_leaders_cluster_info)
{
    struct cluster *cluster = reliable_cluster(3, 43);
    uint32_t leader = must_lead(cluster);
    must_put(cluster, leader, "a", "1");
    cluster_run(cluster, 2000);
    for (uint32_t i = 0; i < 3; i++) {
        struct client_op op;
        client_info(cluster, i, &op, 1000);
        client_wait(&op);
        ck_assert_int_eq(op.err, OK);
        ck_assert_uint_eq(op.n_info, 3);
        for (uint32_t j = 0; j < 3; j++) {
            ck_assert_uint_gt(op.info[j].match, 1);
            ck_assert_uint_lt(op.info[j].silence_ms, 1000);
        }
        struct node_member members[MEMBERS_MAX];
        ck_assert_uint_eq(node_members(cluster_node(cluster, i), members), 3);
        for (uint32_t j = 0; j < 3; j++)
            ck_assert_msg(members[j].http_addr[0] != '\0', "member %u has announced itself", j);
    }
    cluster_free(cluster);
}

static bool stopped(struct cluster *cluster, void *arg)
{
    uint32_t *i = arg;
    return node_stopped(cluster_node(cluster, *i));
}

/* _i > 0: that follower is gone, and in one case it is the leader's first choice. */
LOOP_TEST(a_leader_transfers_leadership_and_flushes_on_shutdown, 0, 3)
{
    struct cluster *cluster = reliable_cluster(3, 47);
    uint32_t leader = must_lead(cluster);
    must_put(cluster, leader, "a", "1");
    cluster_run(cluster, 200);
    if (_i > 0)
        cluster_crash(cluster, (leader + (uint32_t)_i) % 3, 0);
    uint64_t since = cluster_now(cluster);
    node_stop(cluster_node(cluster, leader), 5000);
    ck_assert(cluster_run_until(cluster, stopped, &leader, 5000));
    ck_assert_msg(cluster_now(cluster) - since < 1000, "handing over takes no election timeout");
    struct client_op op;
    client_put(cluster, leader, &op, "b", "2", 1000);
    client_wait(&op);
    ck_assert_int_eq(op.err, ERR_SHUTTING_DOWN);
    ck_assert_int_eq(op.outcome, OUTCOME_NOT_APPLIED);
    must_put(cluster, (leader + 1 + (_i == 1)) % 3, "a", "2");
    cluster_free(cluster);
}

/* The clock moves on between the steps of one turn, which must never go back in time. */
TEST(the_clock_may_advance_within_an_event_loop_iteration)
{
    for (uint32_t reads = 1; reads <= 7; reads++) {
        struct cluster_options options = { .n = 3,
                                           .seed = 50 + reads,
                                           .delay_min_ms = 1,
                                           .delay_max_ms = 2,
                                           .disk_min_ms = 1,
                                           .disk_max_ms = 3,
                                           .slow_turns = 4 + reads };
        struct cluster *cluster = cluster_new(&options);
        uint32_t leader = must_lead(cluster);
        struct client_op writes[20];
        for (int i = 0; i < 20; i++)
            client_put(cluster, leader, &writes[i], "a", "1", 5000);
        node_stop(cluster_node(cluster, leader), 2000);
        ck_assert(cluster_run_until(cluster, stopped, &leader, 5000));
        must_put(cluster, (leader + 1) % 3, "a", "2");
        cluster_free(cluster);
    }
}

/* The body with which `from` forwards a write to `to`, as the network may repeat it at any time. */
static void deliver_forward(struct cluster *cluster, uint32_t from, uint32_t to, raft_term term)
{
    static unsigned char bytes[4096];
    const struct identity *sender = node_identity(cluster_node(cluster, from));
    struct kv_op kv = { .type = KV_SET, .key = slice_text("k"), .value = slice_text("v") };
    struct frame frame = { .type = FRAME_FORWARD, .request = (UINT64_C(77) << 32) + 1 };
    struct blob *command = command_encode_program(&kv, 1);
    frame.forward.timeout_ms = 1000;
    frame.forward.term = term;
    frame.forward.command = blob_slice(command);
    struct blob *encoded = frame_encode(&frame);
    blob_unref(command);
    struct envelope envelope = { .cluster = sender->cluster,
                                 .from = sender->id,
                                 .to = node_identity(cluster_node(cluster, to))->id,
                                 .n_frames = 1,
                                 .cluster_version = cluster_version_supported() };
    memcpy(envelope.incarnation, sender->incarnation, INCARNATION_SIZE);
    memcpy(bytes, encoded->data, encoded->size);
    struct blob *body = blob_copy(slice_of(bytes, encoded->size));
    struct network_events events = node_network_events(cluster_node(cluster, to));
    struct refusal refusal;
    ck_assert_int_eq(events.on_body(events.arg, &envelope, body, blob_slice(body), &refusal),
                     VERDICT_ACCEPTED);
    cluster_run(cluster, 300);
    blob_unref(body);
    blob_unref(encoded);
}

static uint64_t revision_at(struct cluster *cluster, uint32_t node)
{
    struct node_status status;
    node_status(cluster_node(cluster, node), &status);
    return status.revision;
}

/* B47: found by the simulator.  A leader takes a forwarded write, restarts, leads again, and only
 * then the network brings the same body once more. */
TEST(a_duplicate_forwarded_write_is_ignored_after_a_restart)
{
    struct cluster *cluster = reliable_cluster(3, 4);
    uint32_t leader = must_lead(cluster), follower = (leader + 1) % 3;
    must_put(cluster, follower, "first", "v");
    struct node_status status;
    node_status(cluster_node(cluster, leader), &status);
    uint64_t before = status.revision;
    deliver_forward(cluster, follower, leader, status.term);
    ck_assert_uint_eq(revision_at(cluster, leader), before + 1);
    deliver_forward(cluster, follower, leader, status.term);
    ck_assert_uint_eq(revision_at(cluster, leader), before + 1);
    cluster_crash(cluster, leader, 100);
    cluster_restart(cluster, leader);
    for (int i = 0; i < 50 && must_lead(cluster) != leader; i++) {
        uint32_t other = must_lead(cluster);
        cluster_crash(cluster, other, 100);
        cluster_run(cluster, 1000);
        cluster_restart(cluster, other);
        cluster_run(cluster, 1000);
    }
    ck_assert_uint_eq(must_lead(cluster), leader);
    cluster_run(cluster, 500);
    deliver_forward(cluster, follower, leader, status.term);
    ck_assert_msg(revision_at(cluster, leader) == before + 1, "the write was applied twice");
    cluster_free(cluster);
}

TEST(a_condition_is_evaluated_at_apply_time) /* B49 */
{
    struct cluster *cluster = reliable_cluster(3, 53);
    uint32_t leader = must_lead(cluster);
    must_put(cluster, leader, "a", "1");
    struct client_op read, first, second;
    client_get(cluster, leader, &read, "a", CONSISTENCY_LINEARIZABLE, 1000);
    client_wait(&read);
    client_put_if(cluster, leader, &first, "a", "x", read.revision, 5000);
    client_put_if(cluster, (leader + 1) % 3, &second, "a", "y", read.revision, 5000);
    client_wait(&first);
    client_wait(&second);
    ck_assert_msg((first.err == OK) != (second.err == OK), "exactly one wins");
    enum err lost = first.err == OK ? second.err : first.err;
    ck_assert_int_eq(lost, ERR_CONDITION_FAILED);
    cluster_free(cluster);
}

/* ---- anything may fail, then everything heals */

enum { WRITERS = 6 };

struct writer {
    struct client_op op;
    bool busy;
    uint32_t number; /* of the last write tried; values grow */
    uint32_t acked;
    bool unknown[256]; /* by number: it may still be applied, even after a later one */
};

static void writer_note(struct writer *writer)
{
    if (writer->op.err == OK)
        writer->acked = writer->number;
    else if (writer->op.outcome == OUTCOME_UNKNOWN)
        writer->unknown[writer->number] = true;
    writer->busy = false;
}

static void writer_turn(struct cluster *cluster, struct writer *writer, uint32_t w, uint32_t node)
{
    char key[16], value[16];
    if (writer->busy && writer->op.done)
        writer_note(writer);
    if (writer->busy || cluster_node(cluster, node) == NULL)
        return;
    snprintf(key, sizeof key, "w%u", w);
    snprintf(value, sizeof value, "%08u", ++writer->number);
    writer->busy = true;
    client_put(cluster, node, &writer->op, key, value, 300);
}

static uint64_t rng;
static uint32_t random_below(uint32_t n)
{
    rng = rng * 6364136223846793005u + 1442695040888963407u;
    return (uint32_t)(rng >> 33) % n;
}

enum { FAULTY_NODES_MAX = 5 };
static uint64_t held_since_ms[FAULTY_NODES_MAX], longest_hold_ms;

static void hold_disk(struct cluster *cluster, uint32_t i, bool held)
{
    uint64_t now_ms = cluster_now(cluster);
    if (held_since_ms[i] != 0)
        longest_hold_ms = max_u64(longest_hold_ms, now_ms - held_since_ms[i]);
    if (!held || held_since_ms[i] == 0)
        held_since_ms[i] = held ? now_ms : 0;
    cluster_hold_disk(cluster, i, held);
}

static void inject_fault(struct cluster *cluster, uint32_t n)
{
    uint32_t i = random_below(n), j = random_below(n);
    switch (random_below(12)) {
    case 0:
        cluster_crash(cluster, i, random_below(3));
        break;
    case 1:
    case 2:
        cluster_restart(cluster, i);
        break;
    case 3:
        cluster_isolate(cluster, i, true);
        break;
    case 4:
    case 5:
        cluster_isolate(cluster, i, false);
        break;
    case 6:
        if (i != j)
            cluster_link(cluster, i, j, false);
        break;
    case 7:
        cluster_set_loss(cluster, random_below(20));
        break;
    case 8:
        hold_disk(cluster, i, true);
        break;
    default:
        hold_disk(cluster, i, false);
        break;
    }
}

static void heal(struct cluster *cluster, uint32_t n)
{
    cluster_set_loss(cluster, 0);
    for (uint32_t i = 0; i < n; i++) {
        cluster_isolate(cluster, i, false);
        hold_disk(cluster, i, false);
        cluster_restart(cluster, i);
    }
}

static void check_writer(struct cluster *cluster, struct writer *writer, uint32_t w, uint32_t n,
                         uint64_t seed)
{
    char key[16], first[64] = "";
    snprintf(key, sizeof key, "w%u", w);
    if (writer->busy) {
        client_wait(&writer->op);
        writer_note(writer);
    }
    for (uint32_t i = 0; i < n; i++) {
        struct client_op read;
        client_get(cluster, i, &read, key, CONSISTENCY_LINEARIZABLE, 5000);
        client_wait(&read);
        ck_assert_msg(read.err == OK, "seed %d: read after healing: %s", (int)seed,
                      err_name(read.err));
        uint32_t value = read.found ? (uint32_t)strtoul(read.value, NULL, 10) : 0;
        ck_assert_msg(value == writer->acked || writer->unknown[value],
                      "seed %d: %s is %u at node %u, acknowledged %u, tried %u", (int)seed, key,
                      value, i, writer->acked, writer->number);
        if (i == 0)
            snprintf(first, sizeof first, "%s", read.value);
        ck_assert_str_eq(first, read.value);
    }
}

static void one_seed(uint64_t seed)
{
    rng = seed;
    uint32_t n = seed % 2 == 0 ? 3 : FAULTY_NODES_MAX;
    struct cluster_options options = { .n = n,
                                       .seed = seed,
                                       .delay_min_ms = 1,
                                       .delay_max_ms = 1 + random_below(30),
                                       .loss_percent = random_below(10),
                                       .duplicate_percent = random_below(20),
                                       .disk_min_ms = 1,
                                       .disk_max_ms = 1 + random_below(30) };
    struct cluster *cluster = cluster_new(&options);
    static struct writer writers[WRITERS];
    memset(writers, 0, sizeof writers);
    longest_hold_ms = 0;
    bool had_leader = false;
    for (int round = 0; round < 120; round++) {
        for (uint32_t w = 0; w < WRITERS; w++)
            writer_turn(cluster, &writers[w], w, random_below(n));
        cluster_run(cluster, 1 + random_below(60));
        had_leader |= cluster_leader(cluster) >= 0;
        if (random_below(4) == 0)
            inject_fault(cluster, n);
    }
    heal(cluster, n);
    /* The first election needs every founder, so its timeout is up to four times the longest write
     * of any disk (raft/timers.c). */
    cluster_run(cluster, had_leader ? 3000 : max_u64(3000, 1000 + 4 * longest_hold_ms));
    ck_assert_msg(cluster_leader(cluster) >= 0, "seed %d: a leader after healing", (int)seed);
    for (uint32_t w = 0; w < WRITERS; w++)
        check_writer(cluster, &writers[w], w, n, seed);
    cluster_free(cluster);
}

TEST(acknowledged_writes_survive_random_faults)
{
    uint64_t first = test_first_seed(), count = test_setting("HOLDFAST_NODE_SEEDS", 60);
    for (uint64_t seed = first; seed < first + count; seed++)
        one_seed(seed);
}

TEST(founders_elect_a_leader_after_a_candidate_has_waited_seconds_for_its_disk)
{
    one_seed(638717579);
}

/* ---- refusals and limits */

TEST(a_node_does_not_start_with_a_state_that_ends_before_its_log_begins)
{
    struct cluster *cluster = cluster_new(&(struct cluster_options){ .n = 1, .log_keep = 1 });
    for (int i = 0; i < 100; i++)
        must_put(cluster, 0, "k", "v");
    cluster_run(cluster, 4000);
    struct node *node = cluster_node(cluster, 0);
    const struct node_config config = node->config;
    const struct node_host host = node->host;
    cluster_crash(cluster, 0, 0);

    struct memory_disk *empty = memory_disk_new(&config.identity);
    struct log_store *log = log_memory_open(cluster_disk(cluster, 0), NULL);
    struct state_store *state = state_memory_open(empty, NULL);
    struct error_text message;
    ck_assert_int_eq(node_new(&config, &host, log, state, NULL, NULL, &node, &message),
                     ERR_CORRUPT);
    ck_assert_ptr_nonnull(strstr(message.text, "the state directory was lost or replaced"));
    log->ops->close(log);
    state->ops->close(state);
    memory_disk_free(empty);
    cluster_free(cluster);
}

TEST(a_sender_with_the_id_of_the_receiver_is_refused)
{
    struct cluster *cluster = reliable_cluster(3, 1);
    uint32_t leader = must_lead(cluster);
    must_put(cluster, leader, "k", "v");
    const struct identity *own = node_identity(cluster_node(cluster, leader));
    const struct envelope envelope = { .cluster = own->cluster,
                                       .from = own->id,
                                       .to = own->id,
                                       .cluster_version = cluster_version_supported() };
    struct network_events events = node_network_events(cluster_node(cluster, leader));
    struct refusal refusal;
    ck_assert_int_eq(events.on_body(events.arg, &envelope, NULL, slice_text(""), &refusal),
                     VERDICT_REFUSED);
    ck_assert_str_eq(refusal.why.text, "the sender has the id of this node");
    cluster_free(cluster);
}

static void count_success(struct op *op)
{
    *(uint32_t *)op->user += op->err == OK;
    op_clear(op);
}

LOOP_TEST(only_the_read_or_write_beyond_the_limit_is_refused, 0, 2)
{
    const struct kv_op set = { KV_SET, .key = slice_text("k") };
    bool is_write = _i == 1;
    uint32_t limit = is_write ? PROPOSALS_MAX : READS_MAX, n_succeeded = 0;
    struct op *ops = memory_new_array(limit + 1, sizeof *ops);
    struct cluster *cluster = reliable_cluster(3, 1);
    uint32_t leader = must_lead(cluster);
    cluster_run(cluster, 2000);
    for (uint32_t i = 0; i <= limit; i++) {
        ops[i] = (struct op){ .type = is_write ? OP_WRITE : OP_BARRIER,
                              .deadline_ms = cluster_now(cluster) + 5000,
                              .read.consistency = CONSISTENCY_LINEARIZABLE,
                              .write.command = is_write ? command_encode_program(&set, 1) : NULL,
                              .done = count_success,
                              .user = &n_succeeded };
        node_submit(cluster_node(cluster, leader), &ops[i]);
    }
    cluster_run(cluster, 5000);
    ck_assert_int_eq(ops[limit].err, ERR_OVERLOADED);
    ck_assert_int_eq(ops[limit].outcome, OUTCOME_NOT_APPLIED);
    ck_assert_uint_eq(n_succeeded, limit);
    cluster_free(cluster);
    free(ops);
}
