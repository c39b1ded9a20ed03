/* test_leases.c - leases across changes of leadership; several nodes in one process. */
#include "tests/node/cluster.h"
#include "tests/support/test.h"

#include <node/requests/leases/expiry_backlog.h>
#include <node/shared/node_private.h>
#include <node/shared/timeouts.h>
#include <wire/command/command.h>

#include <stdio.h>
#include <stdlib.h>

enum { LEASE = 7, TTL_MS = 2000 };

static void granted(struct op *op)
{
    ck_assert_int_eq(op->err, OK);
    op_clear(op);
}

static void refused(struct op *op)
{
    ck_assert_int_eq(op->err, ERR_NO_LEASE);
    op_clear(op);
}

static bool has_no_leader(struct cluster *cluster, void *arg)
{
    (void)arg;
    return cluster_leader(cluster) < 0;
}

/* The new term accepts keepalives again, so the old decision must not reach its log. */
LOOP_TEST(an_unproposed_lease_expiry_is_dropped_when_the_term_changes, 1, 6)
{
    struct cluster *cluster = cluster_new(&(struct cluster_options){ .n = 2,
                                                                     .seed = (uint64_t)_i,
                                                                     .delay_min_ms = 1,
                                                                     .delay_max_ms = 2,
                                                                     .disk_min_ms = 1,
                                                                     .disk_max_ms = 2 });
    cluster_run(cluster, 2000);
    uint32_t leader = (uint32_t)cluster_await_leader(cluster);
    struct node *node = cluster_node(cluster, leader);
    const struct lease_info lease = { .id = LEASE, .ttl_ms = TTL_MS };
    struct op grant = { .type = OP_WRITE,
                        .deadline_ms = cluster_now(cluster) + TTL_MS,
                        .write.command = command_encode_lease(&lease),
                        .done = granted };
    struct op keepalive = { .type = OP_KEEPALIVE,
                            .deadline_ms = grant.deadline_ms,
                            .keepalive.lease = LEASE,
                            .done = granted };
    node_submit(node, &grant);
    cluster_run(cluster, 100);
    node_submit(node, &keepalive); /* so the next term gives the lease its full time */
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

/* While commits stall the log becomes: expiry, grant of the same id, expiry once more. */
TEST(a_repeated_expiry_spares_a_new_lease_with_the_same_id)
{
    struct cluster *cluster = cluster_new(&(struct cluster_options){ .n = 1, .seed = 1 });
    cluster_run(cluster, 2000);
    struct node *node = cluster_node(cluster, 0);
    struct statemachine *sm = node_statemachine(node);
    struct lease_info lease = { .id = LEASE, .ttl_ms = TTL_MS };
    for (int i = 0; i < 4; i++) {
        struct op op = { .type = OP_WRITE,
                         .deadline_ms = cluster_now(cluster) + TTL_MS,
                         .write.command =
                             (i % 2 ? command_encode_expiry : command_encode_lease)(&lease),
                         .done = i < 3 ? granted : refused };
        node_submit(node, &op);
        cluster_run(cluster, 100);
        if (i == 0)
            lease = statemachine_lease(sm, LEASE)->info;
    }
    ck_assert_ptr_nonnull(statemachine_lease(sm, LEASE));
    cluster_free(cluster);
}

static void note_done(struct op *op)
{
    op->user = op;
}

static void run_op(struct cluster *cluster, uint32_t node, struct op *op)
{
    op->deadline_ms = cluster_now(cluster) + TTL_MS;
    op->done = note_done;
    op->user = NULL;
    node_submit(cluster_node(cluster, node), op);
    while (op->user == NULL)
        ck_assert(cluster_step(cluster, op->deadline_ms + TTL_MS));
    ck_assert_int_eq(op->err, OK);
}

/* Lets the leader lead for this long, and replaces it. */
static uint32_t lead_for(struct cluster *cluster, uint64_t ms)
{
    uint32_t leader = (uint32_t)cluster_await_leader(cluster);
    cluster_run(cluster, ms);
    cluster_crash(cluster, leader, 0);
    cluster_restart(cluster, leader);
    return (uint32_t)cluster_await_leader(cluster);
}

static bool has_lease(struct cluster *cluster, uint32_t node)
{
    run_op(cluster, node, &(struct op){ .type = OP_BARRIER });
    return statemachine_lease(node_statemachine(cluster_node(cluster, node)), LEASE) != NULL;
}

/* It is renewed when most of its time has been counted, and abandoned after that. */
LOOP_TEST(a_lease_ends_neither_early_nor_late_if_no_leader_lasts_its_time_to_live, 2, 9)
{
    uint64_t tenure_ms = TTL_MS / (uint64_t)_i, led_ms = 0;
    struct cluster *cluster = cluster_new(&(struct cluster_options){
        .n = 3, .seed = (uint64_t)_i, .delay_min_ms = 1, .delay_max_ms = 2 });
    struct op grant = { .type = OP_WRITE,
                        .write.command = command_encode_lease(
                            &(struct lease_info){ .id = LEASE, .ttl_ms = TTL_MS }) };
    struct op keepalive = { .type = OP_KEEPALIVE, .keepalive.lease = LEASE };
    cluster_run(cluster, 2000);
    run_op(cluster, 0, &grant);
    uint32_t leader = 0;
    for (int i = 0; i < _i; i++)
        leader = lead_for(cluster, tenure_ms);
    run_op(cluster, leader, &keepalive);
    for (leader = lead_for(cluster, 0); has_lease(cluster, leader); led_ms += tenure_ms) {
        ck_assert_uint_lt(led_ms, 2 * TTL_MS);
        leader = lead_for(cluster, tenure_ms);
    }
    ck_assert_uint_ge(led_ms, TTL_MS - tenure_ms / 2);
    op_clear(&grant);
    op_clear(&keepalive);
    cluster_free(cluster);
}

enum { LONG_TTL_MS = 30 * 1000 };

static struct cluster *start_three(int seed)
{
    struct cluster *cluster = cluster_new(&(struct cluster_options){
        .n = 3, .seed = (uint64_t)seed, .delay_min_ms = 1, .delay_max_ms = 2, .log_keep = 5 });
    cluster_run(cluster, 2000);
    return cluster;
}

static struct node *leading(struct cluster *cluster)
{
    return cluster_node(cluster, (uint32_t)cluster_await_leader(cluster));
}

static void commit(struct cluster *cluster, struct blob *command)
{
    struct op op = { .type = OP_WRITE, .write.command = command };
    run_op(cluster, (uint32_t)cluster_await_leader(cluster), &op);
    op_clear(&op);
}

static struct blob *put_with_ttl(uint64_t ttl_ms)
{
    return command_encode_program(
        &(struct kv_op){ KV_SET, .key = slice_text("k"), .lease = LEASE, .ttl_ms = ttl_ms }, 1);
}

static bool has_ended(struct cluster *cluster, void *arg)
{
    (void)arg;
    struct lease lease;
    return statemachine_read_lease(node_statemachine(leading(cluster)), LEASE, &lease) != OK;
}

/* All nodes restart each time.  The grant comes at any point between two entries of the lease
 * clock. */
LOOP_TEST(a_lease_that_is_never_renewed_ends_within_a_fifth_however_often_leaders_change, 0, 6)
{
    static const uint64_t tenures_ms[] = { 150, 700, 2900, 11000, 25000, 29900 };
    struct cluster *cluster = start_three(_i);
    commit(cluster, command_encode_lease(
                        &(struct lease_info){ .id = LEASE + 1, .ttl_ms = 100 * LONG_TTL_MS }));
    cluster_run(cluster, 7000 * (uint64_t)_i);
    uint64_t sent_ms = cluster_now(cluster), leaderless_ms = 0;
    commit(cluster, _i % 2 ? put_with_ttl(LONG_TTL_MS)
                           : command_encode_lease(
                                 &(struct lease_info){ .id = LEASE, .ttl_ms = LONG_TTL_MS }));
    while (!cluster_run_until(cluster, has_ended, NULL, tenures_ms[_i])) {
        uint64_t crashed_ms = cluster_now(cluster);
        ck_assert_uint_le(crashed_ms - sent_ms - leaderless_ms, LONG_TTL_MS * 6 / 5);
        for (uint32_t i = 0; i < 3; i++) {
            cluster_crash(cluster, i, 0);
            cluster_restart(cluster, i);
        }
        has_lease(cluster, (uint32_t)cluster_await_leader(cluster));
        leaderless_ms += cluster_now(cluster) - crashed_ms;
    }
    printf("with elections every %u ms, a ttl of 30 s lived %u ms, %u of them without a leader\n",
           (unsigned)tenures_ms[_i], (unsigned)(cluster_now(cluster) - sent_ms),
           (unsigned)leaderless_ms);
    ck_assert_uint_ge(cluster_now(cluster) - sent_ms, LONG_TTL_MS);
    ck_assert_uint_le(cluster_now(cluster) - sent_ms - leaderless_ms, LONG_TTL_MS * 6 / 5);
    cluster_free(cluster);
}

TEST(a_leader_that_got_its_state_by_snapshot_continues_the_time)
{
    struct cluster *cluster = start_three(1);
    uint32_t leader = (uint32_t)cluster_await_leader(cluster), next = (leader + 1) % 3;
    struct client_op transfer;
    cluster_crash(cluster, next, 0);
    uint64_t sent_ms = cluster_now(cluster);
    commit(cluster, put_with_ttl(LONG_TTL_MS));
    for (int i = 0; i < 100; i++) {
        commit(cluster, command_encode_backup_verified());
        cluster_run(cluster, 200);
    }
    cluster_restart(cluster, next);
    cluster_run(cluster, 5000);
    ck_assert_uint_eq(cluster_node(cluster, next)->stats.snapshots_installed, 1);
    client_transfer(cluster, leader, &transfer, cluster_id(cluster, next), 2000);
    client_wait(&transfer);
    ck_assert_int_eq(cluster_await_leader(cluster), (int)next);
    ck_assert(cluster_run_until(cluster, has_ended, NULL,
                                sent_ms + LONG_TTL_MS * 6 / 5 - cluster_now(cluster)));
    ck_assert_uint_ge(cluster_now(cluster) - sent_ms, LONG_TTL_MS);
    cluster_free(cluster);
}

/* The snapshot's lease clock already includes the time for which the follower was cut off. */
TEST(a_follower_that_got_a_snapshot_reports_the_right_time_left)
{
    struct cluster *cluster = start_three(1);
    uint32_t follower = ((uint32_t)cluster_await_leader(cluster) + 1) % 3;
    const struct kv_op put = { KV_SET, .key = slice_text("k"), .lease = LEASE,
                               .ttl_ms = 100 * LONG_TTL_MS };
    const struct kv_op get = { KV_GET, .key = put.key };
    struct op read = { .type = OP_WRITE, .write.command = command_encode_program(&get, 1) };
    uint64_t deadline_ms = cluster_now(cluster) + put.ttl_ms;
    commit(cluster, command_encode_program(&put, 1));
    cluster_run(cluster, 100);
    cluster_isolate(cluster, follower, true);
    for (int i = 0; i < 100; i++) {
        commit(cluster, command_encode_backup_verified());
        cluster_run(cluster, 200);
    }
    cluster_run(cluster, 5000);
    cluster_isolate(cluster, follower, false);
    while (cluster_node(cluster, follower)->stats.snapshots_installed == 0)
        ck_assert(cluster_step(cluster, deadline_ms));
    run_op(cluster, follower, &read);
    ck_assert_uint_ge(read.write.result->results[0].left_ms + 100,
                      deadline_ms - cluster_now(cluster));
    op_clear(&read);
    cluster_free(cluster);
}

static uint64_t entries_during(struct cluster *cluster, uint64_t ms)
{
    raft_index before = statemachine_applied(node_statemachine(leading(cluster)));
    cluster_run(cluster, ms);
    return statemachine_applied(node_statemachine(leading(cluster))) - before;
}

TEST(the_lease_clock_costs_few_entries_and_none_without_silent_leases)
{
    enum { BATCHES = 10, KEYS = 1000 };
    static struct kv_op puts[KEYS];
    static char keys[KEYS][16];
    struct cluster *cluster = start_three(1);
    struct op keepalive = { .type = OP_KEEPALIVE, .keepalive.lease = LEASE };
    commit(cluster,
           command_encode_lease(&(struct lease_info){ .id = LEASE, .ttl_ms = 10 * LONG_TTL_MS }));
    run_op(cluster, 0, &keepalive);
    ck_assert_uint_eq(entries_during(cluster, LONG_TTL_MS), 0);
    for (uint64_t i = 0; i < BATCHES * KEYS; i++) {
        snprintf(keys[i % KEYS], sizeof keys[0], "k%u", (unsigned)i);
        puts[i % KEYS] = (struct kv_op){ KV_SET, .key = slice_text(keys[i % KEYS]),
                                         .lease = 100 + i, .ttl_ms = LONG_TTL_MS };
        if ((i + 1) % KEYS == 0)
            commit(cluster, command_encode_program(puts, KEYS));
    }
    ck_assert_uint_le(entries_during(cluster, LONG_TTL_MS - 1000), 25);
    commit(cluster, command_encode_program(
                        &(struct kv_op){ KV_DELETE, SCOPE_PREFIX, .key = slice_text("k") }, 1));
    commit(cluster, command_encode_end_lease(LEASE));
    cluster_run(cluster, 5000);
    ck_assert_uint_eq(entries_during(cluster, LONG_TTL_MS), 0);
    op_clear(&keepalive);
    cluster_free(cluster);
}

TEST(a_key_that_is_put_every_second_costs_one_entry_for_each_put)
{
    struct cluster *cluster = start_three(1);
    raft_index before = statemachine_applied(node_statemachine(leading(cluster)));
    for (uint64_t i = 0; i < 15; i++) {
        const struct kv_op put = { KV_SET, .key = slice_text("k"), .lease = 100 + i,
                                   .ttl_ms = 2000 };
        commit(cluster, command_encode_program(&put, 1));
        cluster_run(cluster, 1000);
    }
    ck_assert_uint_le(statemachine_applied(node_statemachine(leading(cluster))) - before, 16);
    cluster_free(cluster);
}

/* Only an own lease is renewed by the entry itself, which may still commit. */
/* The link fails for too short a time to cause an election, and neither node is notified. */
LOOP_TEST(a_keepalive_is_answered_although_it_or_its_reply_is_lost, 0, 2)
{
    struct cluster *cluster = start_three(1);
    uint32_t leader = (uint32_t)cluster_await_leader(cluster), follower = (leader + 1) % 3;
    uint32_t from = _i == 0 ? follower : leader, to = _i == 0 ? leader : follower;
    commit(cluster, command_encode_lease(&(struct lease_info){ .id = LEASE, .ttl_ms = TTL_MS }));
    struct op op = { .type = OP_KEEPALIVE,
                     .deadline_ms = cluster_now(cluster) + 10 * TTL_MS,
                     .keepalive.lease = LEASE,
                     .done = note_done };
    cluster_link(cluster, from, to, false);
    node_submit(cluster_node(cluster, follower), &op);
    cluster_run(cluster, 30);
    cluster_link(cluster, from, to, true);
    ck_assert_ptr_null(op.user);
    cluster_run(cluster, TTL_MS / 4);
    ck_assert(op.user != NULL && op.err == OK);
    op_clear(&op);
    cluster_free(cluster);
}

TEST(the_copies_of_a_slow_keepalive_cost_the_leader_nothing)
{
    struct cluster *cluster = start_three(1);
    uint32_t leader = (uint32_t)cluster_await_leader(cluster);
    commit(cluster, put_with_ttl(LONG_TTL_MS));
    cluster_run(cluster, 100);
    uint64_t before = cluster_node(cluster, leader)->stats.forwarded_in;
    for (uint32_t i = 0; i < 3; i++)
        cluster_hold_disk(cluster, i, true);
    struct op op = { .type = OP_KEEPALIVE,
                     .deadline_ms = cluster_now(cluster) + 10 * TTL_MS,
                     .keepalive.lease = LEASE,
                     .done = note_done };
    node_submit(cluster_node(cluster, (leader + 1) % 3), &op);
    cluster_run(cluster, 700);
    for (uint32_t i = 0; i < 3; i++)
        cluster_hold_disk(cluster, i, false);
    cluster_run(cluster, 100);
    ck_assert(op.user != NULL && op.err == OK);
    ck_assert_uint_eq(cluster_node(cluster, leader)->stats.forwarded_in, before + 1);
    op_clear(&op);
    cluster_free(cluster);
}

LOOP_TEST(a_keepalive_fails_if_its_entry_does_not_commit_in_time, 0, 2)
{
    bool is_own = _i == 1;
    const struct lease_info lease = { .id = LEASE, .ttl_ms = LONG_TTL_MS };
    struct cluster *cluster = start_three(1);
    commit(cluster, is_own ? put_with_ttl(LONG_TTL_MS) : command_encode_lease(&lease));
    cluster_run(cluster, 100);
    for (uint32_t i = 0; i < 3; i++)
        cluster_hold_disk(cluster, i, true);
    struct op op = { .type = OP_KEEPALIVE,
                     .deadline_ms = cluster_now(cluster) + 100,
                     .keepalive.lease = LEASE,
                     .done = note_done };
    node_submit(leading(cluster), &op);
    cluster_run(cluster, 1000);
    ck_assert_int_eq(op.err, ERR_TIMEOUT);
    ck_assert_int_eq(op.outcome, is_own ? OUTCOME_UNKNOWN : OUTCOME_NOT_APPLIED);
    op_clear(&op);
    cluster_free(cluster);
}

/* Otherwise the next leader would count the lease's time from its grant. */
TEST(a_keepalive_behind_a_slow_entry_waits_until_its_own_entry_is_committed)
{
    struct cluster *cluster = start_three(1);
    uint32_t leader = (uint32_t)cluster_await_leader(cluster);
    struct node *node = cluster_node(cluster, leader);
    const struct kv_op to_empty = { KV_REVERT, .scope = SCOPE_PREFIX, .key = slice_text("a/"),
                                    .as_of = 1 };
    commit(cluster, command_encode_lease(&(struct lease_info){ .id = LEASE, .ttl_ms = TTL_MS }));
    cluster_run(cluster, 100);
    raft_index last = raft_last_index(node->raft);
    struct op revert = { .type = OP_WRITE,
                         .deadline_ms = cluster_now(cluster) + TTL_MS,
                         .write.command = command_encode_program(&to_empty, 1),
                         .done = note_done };
    struct op keepalive = { .type = OP_KEEPALIVE,
                            .deadline_ms = revert.deadline_ms,
                            .keepalive.lease = LEASE,
                            .done = note_done };
    for (uint32_t i = 1; i < 3; i++)
        cluster_hold_disk(cluster, (leader + i) % 3, true);
    node_submit(node, &revert);
    cluster_run(cluster, 20);
    node_submit(node, &keepalive);
    cluster_run(cluster, 60);
    ck_assert_uint_eq(raft_last_index(node->raft), last + 2);
    ck_assert_ptr_null(keepalive.user);
    for (uint32_t i = 1; i < 3; i++)
        cluster_hold_disk(cluster, (leader + i) % 3, false);
    cluster_run(cluster, 100);
    ck_assert(keepalive.user != NULL && keepalive.err == OK);
    ck_assert(revert.user != NULL && revert.err == OK);
    op_clear(&keepalive);
    op_clear(&revert);
    cluster_free(cluster);
}

/* The disks delay the expiry's entry, but heartbeats still confirm the leader.  The keepalive is
 * sent to each node in turn. */
LOOP_TEST(a_keepalive_is_refused_once_the_expiry_is_proposed, 0, 3)
{
    struct cluster *cluster = start_three(1);
    struct node *leader = leading(cluster);
    struct op op = { .type = OP_KEEPALIVE, .keepalive.lease = LEASE };
    commit(cluster, command_encode_lease(&(struct lease_info){ .id = LEASE, .ttl_ms = TTL_MS }));
    run_op(cluster, (uint32_t)_i, &op); /* Only the first keepalive of a term needs the disks. */
    cluster_run(cluster, TTL_MS - 20);
    for (uint32_t i = 0; i < 3; i++)
        cluster_hold_disk(cluster, i, true);
    while (leader->stats.leases_expired == 0)
        ck_assert(cluster_step(cluster, op.deadline_ms + TTL_MS));
    op.deadline_ms = cluster_now(cluster) + TTL_MS;
    op.user = NULL;
    node_submit(cluster_node(cluster, (uint32_t)_i), &op);
    cluster_run(cluster, 100);
    ck_assert_ptr_nonnull(statemachine_lease(node_statemachine(leader), LEASE));
    for (uint32_t i = 0; i < 3; i++)
        cluster_hold_disk(cluster, i, false);
    cluster_run(cluster, 100);
    ck_assert(!has_lease(cluster, (uint32_t)_i));
    ck_assert_ptr_nonnull(op.user);
    ck_assert_int_eq(op.err, ERR_NO_LEASE);
    op_clear(&op);
    cluster_free(cluster);
}

/* ---- a backlog of keys that are due together */

enum { BACKLOG_KEYS = 12000, BACKLOG_BATCH = 1000, BACKLOG_KEY_MAX = 500 };
static_assert((int)BACKLOG_KEYS > (int)EXPIRY_SORTED_KEYS_MIN, "the leader must sort the backlog");

/* Puts keys of `key_size` bytes, whose deadlines are in another order than their names. */
static void put_backlog(struct cluster *cluster, int key_size)
{
    enum { STRIDE = 7919 }; /* A prime, so each name occurs once. */
    static struct kv_op ops[BACKLOG_BATCH];
    static char names[BACKLOG_BATCH][BACKLOG_KEY_MAX + 1];
    for (uint32_t i = 0; i < BACKLOG_KEYS; i++) {
        char *name = names[i % BACKLOG_BATCH];
        snprintf(name, sizeof names[0], "%0*u", key_size, i * STRIDE % BACKLOG_KEYS);
        ops[i % BACKLOG_BATCH] = (struct kv_op){ KV_SET, .key = slice_text(name), .lease = 100 + i,
                                                 .ttl_ms = LONG_TTL_MS };
        if ((i + 1) % BACKLOG_BATCH == 0)
            commit(cluster, command_encode_program(ops, BACKLOG_BATCH));
    }
    /* The clock then jumps, so that all keys fall due at once. */
    cluster_run(cluster, LONG_TTL_MS - 300);
    ck_assert_uint_eq(statemachine_keys(node_statemachine(leading(cluster))), BACKLOG_KEYS);
    cluster_skip_time(cluster, 400);
}

static bool has_at_most_keys(struct cluster *cluster, void *n)
{
    return statemachine_keys(node_statemachine(leading(cluster))) <= *(uint64_t *)n;
}

static bool has_no_deadlines(struct cluster *cluster, void *arg)
{
    (void)arg;
    return statemachine_next_key_expiry(node_statemachine(leading(cluster))) == UINT64_MAX;
}

/* Returns how many of the keys in the first tenth of the names still exist. */
static uint32_t count_first_names(struct cluster *cluster, int key_size)
{
    struct statemachine *sm = node_statemachine(leading(cluster));
    char name[BACKLOG_KEY_MAX + 1];
    uint32_t n = 0;
    for (uint32_t i = 0; i < BACKLOG_KEYS / 10; i++) {
        struct kv_item item;
        struct blob *value;
        snprintf(name, sizeof name, "%0*u", key_size, i);
        n += statemachine_get(sm, kv_view_at(statemachine_revision(sm)), slice_text(name), 0, &item,
                              &value) == OK;
        blob_unref(value);
    }
    return n;
}

/* In the order of deadlines, each key would cost its own pages of the indexes.  The long names do
 * not all fit into the leader's memory for sorting, so the first round leaves some of them. */
LOOP_TEST(a_backlog_expires_in_the_order_of_names_as_far_as_they_fit_into_memory, 0, 2)
{
    int key_size = _i == 0 ? 8 : 400;
    struct cluster *cluster = cluster_new(
        &(struct cluster_options){ .n = 1, .seed = 1, .disk_min_ms = 1, .disk_max_ms = 1 });
    put_backlog(cluster, key_size);
    ck_assert(
        cluster_run_until(cluster, has_at_most_keys, &(uint64_t){ BACKLOG_KEYS * 3 / 4 }, TTL_MS));
    uint32_t left = count_first_names(cluster, key_size);
    ck_assert_msg(_i == 0 ? left == 0 : left > 0 && left < BACKLOG_KEYS / 40,
                  "%u of the first names are left", left);
    ck_assert(cluster_run_until(cluster, has_no_deadlines, NULL, TTL_MS));
    ck_assert_uint_eq(statemachine_keys(node_statemachine(leading(cluster))), 0);
    cluster_free(cluster);
}

TEST(the_names_of_a_round_take_half_of_the_write_buffer)
{
    enum { MIB = 1024 * 1024 };
    ck_assert(!expiry_backlog_is_full(32 * MIB - 1, 64 * MIB));
    ck_assert(expiry_backlog_is_full(32 * MIB, 64 * MIB));
}

TEST(a_key_that_is_put_again_after_the_backlog_was_sorted_survives)
{
    struct cluster *cluster = cluster_new(
        &(struct cluster_options){ .n = 1, .seed = 1, .disk_min_ms = 1, .disk_max_ms = 1 });
    char last_name[16];
    snprintf(last_name, sizeof last_name, "%08d", BACKLOG_KEYS - 1);
    const struct kv_op put = { KV_SET, .key = slice_text(last_name) };
    put_backlog(cluster, 8);
    ck_assert(
        cluster_run_until(cluster, has_at_most_keys, &(uint64_t){ BACKLOG_KEYS * 3 / 4 }, TTL_MS));
    commit(cluster, command_encode_program(&put, 1));
    cluster_run(cluster, TTL_MS);
    ck_assert_uint_eq(statemachine_keys(node_statemachine(leading(cluster))), 1);
    cluster_free(cluster);
}

TEST(a_command_that_times_out_does_not_make_the_leader_sort_the_backlog_again)
{
    enum { COMMANDS_PER_PHASE = BACKLOG_KEYS / EXPIRE_KEYS_MAX + 1, SPARE_ENTRIES = 6 };
    struct cluster *cluster = cluster_new(
        &(struct cluster_options){ .n = 1, .seed = 1, .disk_min_ms = 5, .disk_max_ms = 5 });
    put_backlog(cluster, 8);
    struct statemachine *sm = node_statemachine(leading(cluster));
    raft_index before = statemachine_applied(sm);
    ck_assert(
        cluster_run_until(cluster, has_at_most_keys, &(uint64_t){ BACKLOG_KEYS / 4 }, TTL_MS));
    cluster_run(cluster, 2);
    cluster_skip_time(cluster, 2 * node_retry_ms(leading(cluster)));
    node_run(leading(cluster));
    ck_assert(cluster_run_until(cluster, has_no_deadlines, NULL, TTL_MS));
    ck_assert_uint_le(statemachine_applied(sm) - before, 2 * COMMANDS_PER_PHASE + SPARE_ENTRIES);
    cluster_free(cluster);
}

TEST(a_new_leader_finishes_a_backlog_of_which_half_has_expired)
{
    struct cluster *cluster = start_three(1);
    put_backlog(cluster, 8);
    ck_assert(
        cluster_run_until(cluster, has_at_most_keys, &(uint64_t){ BACKLOG_KEYS / 2 }, TTL_MS));
    lead_for(cluster, 0);
    ck_assert(cluster_run_until(cluster, has_no_deadlines, NULL, TTL_MS));
    struct statemachine *sm = node_statemachine(leading(cluster));
    ck_assert_uint_eq(statemachine_keys(sm), 0);
    ck_assert_int_eq(statemachine_verify(sm), OK);
    cluster_free(cluster);
}

/* The log is idle for most of the time, so the new leader must count from its last entry. */
TEST(an_election_does_not_delay_the_expiry_of_a_key)
{
    struct cluster *cluster = start_three(1);
    uint64_t sent_ms = cluster_now(cluster);
    commit(cluster, put_with_ttl(LONG_TTL_MS));
    cluster_run(cluster, 3500);
    cluster_crash(cluster, (uint32_t)cluster_await_leader(cluster), 0);
    ck_assert(cluster_run_until(cluster, has_ended, NULL, LONG_TTL_MS));
    ck_assert_uint_ge(cluster_now(cluster) - sent_ms, LONG_TTL_MS);
    ck_assert_uint_le(cluster_now(cluster) - sent_ms, LONG_TTL_MS + 100);
    cluster_free(cluster);
}

TEST(a_lease_can_be_renewed_after_an_election_that_outlasts_it)
{
    struct cluster *cluster = start_three(1);
    struct op keepalive = { .type = OP_KEEPALIVE, .keepalive.lease = LEASE };
    commit(cluster, command_encode_lease(&(struct lease_info){ .id = LEASE, .ttl_ms = TTL_MS }));
    cluster_run(cluster, 100);
    for (uint32_t i = 0; i < 3; i++)
        cluster_isolate(cluster, i, true);
    cluster_run(cluster, 3 * TTL_MS);
    for (uint32_t i = 0; i < 3; i++)
        cluster_isolate(cluster, i, false);
    uint32_t leader = (uint32_t)cluster_await_leader(cluster);
    cluster_run(cluster, TTL_MS / 4);
    run_op(cluster, leader, &keepalive);
    op_clear(&keepalive);
    cluster_free(cluster);
}

/* One clock is a year ahead, or far behind.  Each node leads in one of the runs. */
LOOP_TEST(a_stop_of_all_nodes_counts_exactly_for_a_key_and_not_for_a_lease, 0, 12)
{
    struct cluster *cluster = start_three(_i);
    struct op keepalive = { .type = OP_KEEPALIVE, .keepalive.lease = LEASE + 1 };
    uint64_t sent_ms = cluster_now(cluster);
    commit(cluster, put_with_ttl(LONG_TTL_MS));
    commit(cluster,
           command_encode_lease(&(struct lease_info){ .id = LEASE + 1, .ttl_ms = TTL_MS }));
    cluster_run(cluster, 100);
    cluster_set_clock(cluster, (uint32_t)_i % 3,
                      _i % 2 ? INT64_C(31536000000) : -100 * LONG_TTL_MS);
    for (int outage = 0; outage < 2; outage++) {
        for (uint32_t i = 0; i < 3; i++)
            cluster_crash(cluster, i, 0);
        cluster_run(cluster, LONG_TTL_MS / 3);
        for (uint32_t i = 0; i < 3; i++)
            cluster_restart(cluster, i);
        run_op(cluster, (uint32_t)cluster_await_leader(cluster), &keepalive);
    }
    ck_assert(cluster_run_until(cluster, has_ended, NULL, LONG_TTL_MS));
    ck_assert_uint_ge(cluster_now(cluster) - sent_ms, LONG_TTL_MS);
    ck_assert_uint_le(cluster_now(cluster) - sent_ms, LONG_TTL_MS + 100);
    op_clear(&keepalive);
    cluster_free(cluster);
}

/* The lease runs out during a handover, which keeps its end out of the log.  The next leader gives
 * it its full time again. */
LOOP_TEST(a_lease_is_not_reported_as_ended_while_its_end_can_be_lost, 0, 4)
{
    struct cluster *cluster = start_three(1);
    uint32_t old = (uint32_t)cluster_await_leader(cluster), next = (old + 1) % 3;
    struct op keepalive = { .type = OP_KEEPALIVE, .keepalive.lease = LEASE };
    struct client_op transfer;
    commit(cluster, command_encode_lease(&(struct lease_info){ .id = LEASE, .ttl_ms = TTL_MS }));
    run_op(cluster, old, &keepalive);
    cluster_run(cluster, TTL_MS - 20);
    cluster_pause(cluster, next, 100);
    client_transfer(cluster, old, &transfer, cluster_id(cluster, next), TTL_MS);
    cluster_run(cluster, 50);
    ck_assert_uint_ne(
        statemachine_lease(node_statemachine(cluster_node(cluster, old)), LEASE)->ending, 0);
    keepalive.keepalive.query_only = _i % 2;
    run_op(cluster, _i < 2 ? old : (old + 2) % 3, &keepalive);
    ck_assert_uint_gt(keepalive.keepalive.remaining_ms, 0);
    client_wait(&transfer);
    ck_assert(has_lease(cluster, next));
    op_clear(&keepalive);
    cluster_free(cluster);
}

TEST(a_keepalive_restarts_the_ttl_of_a_key)
{
    struct cluster *cluster = start_three(1);
    struct op keepalive = { .type = OP_KEEPALIVE, .keepalive.lease = LEASE };
    commit(cluster, put_with_ttl(TTL_MS));
    for (uint32_t node = 0; node < 3; node++) {
        ck_assert(!cluster_run_until(cluster, has_ended, NULL, TTL_MS - 100));
        run_op(cluster, node, &keepalive);
        ck_assert_uint_eq(keepalive.keepalive.ttl_ms, TTL_MS);
    }
    ck_assert(cluster_run_until(cluster, has_ended, NULL, TTL_MS + 100));
    op_clear(&keepalive);
    cluster_free(cluster);
}

/* Once at each node, so that results come both from the local state and from the leader. */
LOOP_TEST(results_stay_valid_after_later_requests_and_node_shutdown, 0, 3)
{
    struct cluster *cluster = cluster_new(
        &(struct cluster_options){ .n = 3, .seed = 1, .delay_min_ms = 1, .delay_max_ms = 2 });
    cluster_run(cluster, 2000);
    const struct kv_op operations[] = {
        { .type = KV_SET, .key = slice_text("k"), .value = slice_text("first"), .lease = LEASE },
        { .type = KV_GET, .key = slice_text("k") },
    };
    struct op ops[] = {
        { .type = OP_WRITE,
          .write.command =
              command_encode_lease(&(struct lease_info){ .id = LEASE, .ttl_ms = TTL_MS }) },
        { .type = OP_WRITE, .write.command = command_encode_program(operations, 2) },
        { .type = OP_KEEPALIVE, .keepalive = { .lease = LEASE, .query_only = true } },
        { .type = OP_GET, .get.key = slice_text("k") },
        { .type = OP_LEASE_GET, .lease.id = LEASE },
        { .type = OP_INFO },
    };
    enum { OPS = sizeof ops / sizeof ops[0] };
    for (int i = 0; i < OPS; i++)
        run_op(cluster, (uint32_t)_i, &ops[i]);
    for (int i = 1; i < OPS; i++) /* a resubmitted op releases its previous result */
        run_op(cluster, (uint32_t)_i, &ops[i]);
    struct client_op put;
    client_put(cluster, (uint32_t)_i, &put, "k", "second", TTL_MS);
    client_wait(&put);
    cluster_free(cluster);

    ck_assert_uint_eq(ops[0].write.result->results[0].lease_id, LEASE);
    struct slice items = ops[1].write.result->results[1].value;
    struct kv_item item;
    ck_assert(kv_items_next(&items, &item) && slice_equal(item.value, slice_text("first")));
    ck_assert_uint_eq(ops[2].keepalive.ttl_ms, TTL_MS);
    ck_assert(ops[2].keepalive.remaining_ms > 0 && ops[2].keepalive.remaining_ms <= TTL_MS);
    ck_assert(slice_equal(ops[3].get.item.value, slice_text("first")));
    size_t at = 0;
    ck_assert(encoded_items_next(&ops[4].lease.keys.items, &at, &item) &&
              slice_equal(item.key, slice_text("k")));
    ck_assert(!encoded_items_next(&ops[4].lease.keys.items, &at, &item));
    ck_assert_uint_eq(ops[5].info.view->n, 3);
    for (int i = 0; i < OPS; i++)
        op_clear(&ops[i]);
}
