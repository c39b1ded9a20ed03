/* test_leader_change.c - a change of leader fails no request at a node that stays up, and applies
 * no write twice.  The simulator tries the same at random moments (real_leader_change.c). */
#include "tests/node/cluster.h"
#include "tests/support/test.h"

#include <node/shared/node_private.h>
#include <node/shared/peers.h>
#include <statemachine/statemachine_reads.h>
#include <wire/command/command_lease.h>
#include <wire/command/command_program.h>
#include <wire/frame/frame.h>

#include <stdio.h>

TEST_SETTINGS(.before_all = test_log_errors_only);

enum { HOUR_MS = 3600 * 1000, LEASE = 7 };
/* A forwarded write takes less than this, so a fault after 0 to 11 ms meets each of its steps. */
enum { MOMENTS = 12 };
enum fault { CRASH, PAUSE, HAND_OVER, FAULTS };

static struct cluster *cluster;
static uint32_t leader, follower, third;

static void must_succeed(struct client_op *op)
{
    client_wait(op);
    ck_assert_msg(op->err == OK, "the request at node %u fails: %s", op->node, err_name(op->err));
}

static void put(uint32_t node, const char *key, const char *value)
{
    struct client_op op;
    client_put(cluster, node, &op, key, value, HOUR_MS);
    must_succeed(&op);
}

static void start(uint64_t log_keep)
{
    cluster = cluster_new(&(struct cluster_options){ .n = 3,
                                                     .seed = 5,
                                                     .delay_min_ms = 1,
                                                     .delay_max_ms = 1,
                                                     .disk_min_ms = 2,
                                                     .disk_max_ms = 2,
                                                     .log_keep = log_keep });
    leader = (uint32_t)cluster_await_leader(cluster);
    follower = (leader + 1) % 3;
    third = (leader + 2) % 3;
    put(leader, "first", "");
    cluster_run(cluster, 2000);
}

static void on_done(struct op *op)
{
    struct client_op *client = op->user;
    client->done = true;
    client->err = op->err;
    client->outcome = op->outcome;
    if (op->type == OP_WRITE && op->err == OK)
        client->revision = op->write.result->revision;
    op_clear(op);
}

static void submit(uint32_t node, struct client_op *client, struct op op, uint64_t timeout_ms)
{
    *client = (struct client_op){ .op = op, .cluster = cluster, .node = node };
    client->op.deadline_ms = cluster_now(cluster) + timeout_ms;
    client->op.done = on_done;
    client->op.user = client;
    node_submit(cluster_node(cluster, node), &client->op);
}

static void submit_write(uint32_t node, struct client_op *client, struct blob *command)
{
    submit(node, client, (struct op){ .type = OP_WRITE, .write.command = command }, HOUR_MS);
}

static void inflict(enum fault fault)
{
    static struct client_op transfer;
    if (fault == CRASH)
        cluster_crash(cluster, leader, 0);
    else if (fault == PAUSE)
        cluster_pause(cluster, leader, 1000);
    else
        client_transfer(cluster, leader, &transfer, cluster_id(cluster, third), HOUR_MS);
}

static uint64_t final_revision(void)
{
    cluster_run(cluster, 3000);
    return statemachine_revision(cluster_node(cluster, follower)->sm);
}

LOOP_TEST(writes_are_applied_once_through_any_fault_of_the_leader, 0, FAULTS *MOMENTS)
{
    enum fault fault = (enum fault)(_i / MOMENTS);
    struct client_op ops[3];
    start(0);
    uint64_t before = final_revision();
    uint32_t nodes[] = { follower, third, leader }, n = fault == CRASH ? 2 : 3;
    for (uint32_t i = 0; i < n; i++)
        client_put(cluster, nodes[i], &ops[i], "k", "v", HOUR_MS);
    cluster_run(cluster, (uint64_t)_i % MOMENTS);
    inflict(fault);
    for (uint32_t i = 0; i < n; i++)
        must_succeed(&ops[i]);
    ck_assert_uint_eq(final_revision(), before + n);
    cluster_free(cluster);
}

LOOP_TEST(keepalives_succeed_through_any_fault_of_the_leader, 0, FAULTS *MOMENTS)
{
    enum fault fault = (enum fault)(_i / MOMENTS);
    struct client_op ops[3];
    start(0);
    submit_write(leader, ops,
                 command_encode_lease(&(struct lease_info){ .id = LEASE, .ttl_ms = 60000 }));
    must_succeed(ops);
    uint32_t nodes[] = { follower, third, leader }, n = fault == CRASH ? 2 : 3;
    for (uint32_t i = 0; i < n; i++)
        submit(nodes[i], &ops[i], (struct op){ .type = OP_KEEPALIVE, .keepalive.lease = LEASE },
               HOUR_MS);
    cluster_run(cluster, (uint64_t)_i % MOMENTS);
    inflict(fault);
    for (uint32_t i = 0; i < n; i++)
        must_succeed(&ops[i]);
    cluster_free(cluster);
}

/* The new leader's log never reaches the indexes at which the old one has proposed the writes. */
TEST(a_deposed_leader_sends_its_own_writes_to_an_idle_successor)
{
    struct client_op ops[10];
    start(0);
    uint64_t before = final_revision();
    cluster_isolate(cluster, leader, true);
    for (int i = 0; i < 10; i++)
        client_put(cluster, leader, &ops[i], "k", "v", HOUR_MS);
    cluster_run(cluster, 2000);
    cluster_isolate(cluster, leader, false);
    for (int i = 0; i < 10; i++)
        must_succeed(&ops[i]);
    ck_assert_uint_eq(final_revision(), before + 10);
    cluster_free(cluster);
}

/* The follower applies the entry that was refused for its cost before the one that counts. */
TEST(an_entry_that_is_proposed_again_is_not_the_result)
{
    enum { KEYS = 1000, BATCHES = 20 };
    static struct kv_op sets[KEYS];
    static char keys[KEYS][16];
    struct client_op op;
    start(0);
    for (int batch = 0; batch < BATCHES; batch++) {
        for (int i = 0; i < KEYS; i++) {
            snprintf(keys[i], sizeof keys[i], "many/%d/%d", batch, i);
            sets[i] = (struct kv_op){ .type = KV_SET, .key = slice_text(keys[i]) };
        }
        submit_write(leader, &op, command_encode_program(sets, KEYS));
        must_succeed(&op);
    }
    uint64_t before = final_revision(), proposals = cluster_node(cluster, leader)->stats.proposals;
    const struct kv_op all = { KV_DELETE, .scope = SCOPE_PREFIX, .key = slice_text("many/") };
    submit_write(follower, &op, command_encode_program(&all, 1));
    must_succeed(&op);
    ck_assert_uint_gt(cluster_node(cluster, leader)->stats.proposals, proposals + 1);
    ck_assert_uint_eq(op.revision, before + 1);
    cluster_free(cluster);
}

TEST(a_write_that_a_snapshot_may_contain_is_not_sent_again)
{
    struct client_op op;
    start(4);
    uint64_t before = final_revision();
    cluster_link(cluster, leader, follower, false);
    client_put(cluster, follower, &op, "k", "v", HOUR_MS);
    for (int i = 0; i < 50; i++)
        put(leader, "other", "");
    cluster_run(cluster, 5000);
    cluster_crash(cluster, leader, 0);
    client_wait(&op);
    ck_assert_uint_eq(cluster_node(cluster, follower)->stats.snapshots_installed, 1);
    ck_assert_int_eq(op.outcome, OUTCOME_UNKNOWN);
    ck_assert_uint_eq(final_revision(), before + 51);
    cluster_free(cluster);
}

/* The follower learns from the snapshot itself that the term of its write is over. */
TEST(a_write_that_a_snapshot_of_a_later_term_may_contain_is_not_sent_again)
{
    struct client_op op, transfer;
    start(4);
    uint64_t before = final_revision();
    cluster_link(cluster, leader, follower, false);
    cluster_link(cluster, third, follower, false);
    client_put(cluster, follower, &op, "k", "v", HOUR_MS);
    put(leader, "other", "");
    client_transfer(cluster, leader, &transfer, cluster_id(cluster, third), HOUR_MS);
    must_succeed(&transfer);
    for (int i = 1; i < 50; i++)
        put(third, "other", "");
    cluster_run(cluster, 5000);
    ck_assert(!op.done);
    cluster_isolate(cluster, follower, false);
    client_wait(&op);
    ck_assert_uint_eq(cluster_node(cluster, follower)->stats.snapshots_installed, 1);
    ck_assert_msg(final_revision() == before + 51, "the write must be applied once");
    ck_assert_int_eq(op.outcome, OUTCOME_UNKNOWN);
    cluster_free(cluster);
}

static void copy_forwarded_write(void *arg, struct slice frames)
{
    static struct frame_scratch scratch;
    struct blob **copy = arg;
    for (struct frame frame; frame_decode(&frames, &scratch, &frame) == OK;)
        if (frame.type == FRAME_FORWARD && *copy == NULL)
            *copy = frame_encode(&frame);
}

/* The restarted node no longer knows that it has committed the write.  If it refused the duplicate
 * as "not applied", the follower would send the write to the next leader. */
TEST(a_restarted_leader_does_not_refuse_a_duplicate_of_a_write_that_it_has_committed)
{
    struct client_op op;
    struct blob *duplicate = NULL;
    start(0);
    uint64_t before = final_revision();
    cluster_listen(cluster, leader, copy_forwarded_write, &duplicate);
    cluster_link(cluster, leader, follower, false);
    client_put(cluster, follower, &op, "k", "v", HOUR_MS);
    while (statemachine_revision(cluster_node(cluster, leader)->sm) == before)
        cluster_run(cluster, 1);
    cluster_crash(cluster, leader, 0);
    cluster_run(cluster, 5); /* The reply is lost. */
    cluster_restart(cluster, leader);
    cluster_link(cluster, leader, follower, true);
    ck_assert(!op.done && duplicate != NULL);
    ck_assert_int_eq(cluster_inject_frame(cluster, follower, leader, duplicate), VERDICT_ACCEPTED);
    must_succeed(&op);
    ck_assert_msg(final_revision() == before + 1, "the write must be applied once");
    cluster_free(cluster);
}

TEST(a_keepalive_that_may_have_arrived_is_not_reported_as_not_applied)
{
    struct client_op op;
    start(0);
    cluster_pause(cluster, leader, 10000);
    cluster_crash(cluster, third, 0);
    submit(follower, &op, (struct op){ .type = OP_KEEPALIVE, .keepalive.lease = LEASE }, 5000);
    client_wait(&op);
    ck_assert_int_eq(op.err, ERR_NO_LEADER);
    ck_assert_int_eq(op.outcome, OUTCOME_UNKNOWN);
    cluster_free(cluster);
}

/* No heartbeat arrives after the reply, so the follower has only the reply to learn the commit. */
TEST(a_serializable_read_shows_the_last_write_even_if_the_others_are_gone)
{
    struct client_op op;
    start(0);
    put(follower, "k", "new");
    cluster_crash(cluster, leader, 0);
    cluster_crash(cluster, third, 0);
    client_get(cluster, follower, &op, "k", CONSISTENCY_SERIALIZABLE, 5000);
    must_succeed(&op);
    ck_assert_str_eq(op.value, "new");
    cluster_free(cluster);
}

/* Makes the follower answer a write that it cannot get itself: it drops appends once too many of
 * them wait for its disk. */
static void put_past_stalled_follower(void)
{
    cluster_hold_disk(cluster, follower, true);
    do
        put(follower, "k", "old");
    while (cluster_node(cluster, follower)->commit == cluster_node(cluster, leader)->commit);
    put(follower, "k", "new");
}

TEST(a_serializable_read_waits_until_a_lagging_follower_has_its_write)
{
    struct client_op op;
    start(0);
    put_past_stalled_follower();
    client_get(cluster, follower, &op, "k", CONSISTENCY_SERIALIZABLE, HOUR_MS);
    ck_assert(!op.done);
    cluster_hold_disk(cluster, follower, false);
    must_succeed(&op);
    ck_assert_str_eq(op.value, "new");
    cluster_free(cluster);
}

TEST(a_serializable_read_does_not_wait_for_a_majority_that_is_lost)
{
    struct client_op op;
    start(0);
    put_past_stalled_follower();
    cluster_isolate(cluster, follower, true);
    cluster_hold_disk(cluster, follower, false);
    cluster_run(cluster, 60 * 1000);
    client_get(cluster, follower, &op, "k", CONSISTENCY_SERIALIZABLE, HOUR_MS);
    ck_assert(op.done && op.err == OK);
    ck_assert_str_eq(op.value, "old");
    cluster_free(cluster);
}

/* Heartbeats announce ever later commits while the follower is stalled.  It then catches up in
 * several steps, and no step may count as more recent than it is. */
TEST(a_follower_that_catches_up_never_understates_its_staleness)
{
    enum { WRITES = 3000 };
    uint64_t acknowledged_ms[WRITES], reads_midway = 0;
    start(0);
    put_past_stalled_follower();
    cluster_run(cluster, 500);
    uint64_t before = statemachine_revision(cluster_node(cluster, leader)->sm);
    for (int i = 0; i < WRITES; i++) {
        put(leader, "k", "newer");
        acknowledged_ms[i] = cluster_now(cluster);
    }
    cluster_run(cluster, 500);
    cluster_hold_disk(cluster, follower, false);
    uint64_t deadline_ms = cluster_now(cluster) + HOUR_MS;
    const struct statemachine *sm = cluster_node(cluster, follower)->sm;
    while (statemachine_revision(sm) < before + WRITES) {
        struct client_op op;
        client_get(cluster, follower, &op, "k", CONSISTENCY_STALE, HOUR_MS);
        ck_assert(op.done && op.err == OK);
        uint64_t n_applied = saturating_sub(op.revision, before);
        uint64_t missing_for_ms = cluster_now(cluster) - acknowledged_ms[n_applied];
        ck_assert_uint_ge(op.op.read.staleness_ms, missing_for_ms);
        reads_midway += n_applied > 0;
        ck_assert(cluster_step(cluster, deadline_ms));
    }
    ck_assert_uint_gt(reads_midway, 0);
    cluster_free(cluster);
}

TEST(a_node_that_cannot_follow_the_log_gives_up_on_the_writes_of_a_former_leader)
{
    struct client_op op;
    start(0);
    put_past_stalled_follower();
    cluster_run(cluster, 20 * 1000);
    cluster_link(cluster, leader, follower, false);
    client_put(cluster, follower, &op, "k", "newer", HOUR_MS);
    inflict(HAND_OVER);
    client_wait(&op);
    ck_assert(op.err == ERR_SHUTTING_DOWN && op.outcome == OUTCOME_UNKNOWN);
    cluster_free(cluster);
}

/* Until its election timeout, the follower still believes in that leader. */
LOOP_TEST(a_request_does_not_bounce_off_a_leader_that_has_stepped_down, 0, 2)
{
    struct client_op op;
    start(0);
    cluster_crash(cluster, third, 0);
    cluster_link(cluster, follower, leader, false);
    while (cluster_node(cluster, leader)->role == RAFT_LEADER)
        cluster_run(cluster, 1);
    cluster_link(cluster, follower, leader, true);
    /* A follower forwards nothing until it hears from the leader after a lost connection. */
    peers_greet_all(cluster_node(cluster, leader));
    node_wake(cluster_node(cluster, leader));
    uint64_t before = cluster_bulk_sends(cluster, follower, leader);
    if (_i == 0)
        client_put(cluster, follower, &op, "k", "v", HOUR_MS);
    else
        client_transfer(cluster, follower, &op, cluster_id(cluster, follower), HOUR_MS);
    cluster_run(cluster, cluster_node(cluster, follower)->config.heartbeat_ms);
    ck_assert_uint_eq(cluster_bulk_sends(cluster, follower, leader), before + 1);
    must_succeed(&op);
    cluster_free(cluster);
}

LOOP_TEST(the_pause_after_a_refusal_ends_within_the_term, 0, 2)
{
    start(0);
    struct node *node = cluster_node(cluster, follower);
    raft_term term = node->term;
    uint64_t pause_ms = _i == 0 ? node->config.heartbeat_ms : node->config.election_min_ms;
    peers_pause_forwarding(node, node->leader, term, _i == 0 ? ERR_NO_LEADER : ERR_SHUTTING_DOWN);
    /* Neither a refusal with a shorter pause nor one of an earlier term changes the pause. */
    peers_pause_forwarding(node, node->leader, term, ERR_NO_LEADER);
    peers_pause_forwarding(node, node->leader, term - 1, ERR_SHUTTING_DOWN);
    struct client_op op;
    client_put(cluster, follower, &op, "k", "v", HOUR_MS);
    cluster_run(cluster, pause_ms - 1);
    ck_assert(!peers_can_forward(node));
    cluster_run(cluster, 1);
    ck_assert(peers_can_forward(node));
    must_succeed(&op);
    ck_assert_uint_eq(node->term, term);
    cluster_free(cluster);
}

static void on_transferred(struct op *op)
{
    ck_assert_uint_eq(op->change.leader, op->change.request->id);
    on_done(op);
}

/* The node that asks is cut off from the new leader, so only the old leader can name that one. */
TEST(a_transfer_names_the_new_leader)
{
    struct client_op client;
    start(0);
    const struct member_change change = { .type = MEMBER_TRANSFER_LEADER,
                                          .id = cluster_id(cluster, third) };
    cluster_link(cluster, third, follower, false);
    submit(follower, &client, (struct op){ .type = OP_CHANGE, .change.request = &change }, HOUR_MS);
    client.op.done = on_transferred;
    must_succeed(&client);
    ck_assert_uint_ne(cluster_node(cluster, follower)->leader, change.id);
    cluster_free(cluster);
}
