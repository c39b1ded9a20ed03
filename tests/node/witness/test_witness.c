/* test_witness.c - whole nodes with a witness: its roster, its writes, and what the nodes with
 * data do differently. */
#include "tests/node/cluster.h"
#include "tests/node/hostile_peer.h"
#include "tests/raft/raft_fixture.h"
#include "tests/storage/memory_faults.h"
#include "tests/support/test.h"

#include <base/log.h>
#include <node/log/log_writer.h>
#include <node/shared/configs.h>
#include <node/shared/roster.h>
#include <statemachine/statemachine_members.h>
#include <storage/mark_row.h>
#include <storage/snapshot_store.h>

enum { W = 2, SETTLE_MS = 5000 };

static struct cluster *cluster;
static uint32_t a, b; /* a leads at first */

static void set_up(uint32_t witnesses)
{
    cluster = cluster_new(&(struct cluster_options){ .n = 3,
                                                     .witnesses = witnesses,
                                                     .seed = 1,
                                                     .log_keep = 2,
                                                     .delay_min_ms = 1,
                                                     .delay_max_ms = 2,
                                                     .disk_min_ms = 1,
                                                     .disk_max_ms = 3 });
    cluster_run(cluster, SETTLE_MS);
    a = (uint32_t)cluster_leader(cluster);
    b = a == 0;
}

static enum err put(uint32_t i)
{
    struct client_op op;
    client_put(cluster, i, &op, "key", "value", 2000);
    client_wait(&op);
    return op.err;
}

static enum err change(uint32_t via, struct member_change request)
{
    struct client_op op;
    client_change(cluster, via, &op, &request, SETTLE_MS);
    client_wait(&op);
    cluster_run(cluster, SETTLE_MS);
    return op.err;
}

/* In place of `old`, unless that is 0. */
static enum err join(uint32_t via, raft_id old)
{
    const struct identity *new =
        node_identity(cluster_node(cluster, cluster_add_joiner(cluster, a)));
    struct member_change request = { .type = old != 0 ? MEMBER_REPLACE : MEMBER_ADD,
                                     .id = old != 0 ? old : new->id,
                                     .new_id = old != 0 ? new->id : 0,
                                     .witness = new->witness };
    memcpy(request.raft_addr, new->raft_addr, sizeof request.raft_addr);
    return change(via, request);
}

static struct node_status status_of(uint32_t i)
{
    struct node_status status;
    node_status(cluster_node(cluster, i), &status);
    return status;
}

static void restart(uint32_t i)
{
    cluster_crash(cluster, i, 0);
    cluster_restart(cluster, i);
}

static void must_have_roster(uint32_t i)
{
    struct member_info names[MEMBERS_MAX];
    ck_assert_uint_eq(statemachine_members(cluster_node(cluster, i)->sm, names), 3);
    ck_assert_uint_eq(roster_checksum(cluster_node(cluster, i)),
                      roster_checksum(cluster_node(cluster, a)));
}

TEST_SETTINGS(.before_all = test_log_errors_only);

TEST(the_roster_follows_changes_and_survives_a_restart)
{
    set_up(1 << W);
    struct blob *old = statemachine_roster(cluster_node(cluster, W)->sm);
    must_have_roster(W);
    ck_assert_int_eq(join(W, cluster_id(cluster, b)), OK);
    restart(W);
    must_have_roster(W);
    ck_assert(statemachine_was_removed(cluster_node(cluster, W)->sm, cluster_id(cluster, b)));
    ck_assert(!statemachine_adopt_roster(cluster_node(cluster, W)->sm, blob_slice(old)));
    blob_unref(old);
    cluster_free(cluster);
}

TEST(a_stale_roster_is_not_reported_as_the_leaders_view)
{
    struct client_op op;
    struct node_member members[MEMBERS_MAX];
    struct member_change learner = { .type = MEMBER_ADD,
                                     .stay_learner = true,
                                     .raft_addr = "raft.test:9077" };
    set_up(1 << W);
    client_change(cluster, a, &op, &learner, SETTLE_MS);
    client_wait(&op);
    ck_assert_int_eq(op.err, OK);
    client_info(cluster, W, &op, 100);
    client_wait(&op);
    ck_assert_uint_eq(node_members(cluster_node(cluster, W), members), 3);
    ck_assert_int_eq(op.err, ERR_NO_LEADER);
    cluster_run(cluster, SETTLE_MS);
    client_info(cluster, W, &op, 100);
    client_wait(&op);
    ck_assert_int_eq(op.err, OK);
    cluster_free(cluster);
}

TEST(a_witness_restarts_after_any_roster_from_its_leader)
{
    for (uint64_t seed = 0; seed < 20; seed++) {
        struct hostile h;
        set_up(1 << W);
        raft_id ids[] = { cluster_id(cluster, a), cluster_id(cluster, b), cluster_id(cluster, W) };
        hostile_init(&h, seed, ids, 3);
        h.incarnations[0] = h.incarnations[1] = h.incarnations[2] = 1;
        for (h.last = 1; h.last < 100; h.last++) {
            struct blob *roster = hostile_roster(&h);
            uint64_t before = roster_checksum(cluster_node(cluster, W));
            roster_adopt(cluster_node(cluster, W), ids[1], blob_slice(roster));
            ck_assert_msg(roster_checksum(cluster_node(cluster, W)) == before,
                          "a follower's is ignored");
            roster_adopt(cluster_node(cluster, b), ids[0], blob_slice(roster));
            roster_adopt(cluster_node(cluster, W), ids[0], blob_slice(roster));
            blob_unref(roster);
        }
        cluster_run(cluster, 2000);
        restart(W);
        must_have_roster(b);
        ck_assert_int_eq(put(b), OK);
        cluster_free(cluster);
    }
}

TEST(a_witness_writes_once_a_minute_and_serves_no_keys)
{
    set_up(1 << W);
    cluster_hold_disk(cluster, W, true);
    for (int second = 0; second < 60; second++, cluster_run(cluster, 1000))
        ck_assert_int_eq(put(b), OK);
    ck_assert_uint_eq(memory_disk_unwritten(cluster_disk(cluster, W), false), 1);
    ck_assert_uint_eq(memory_disk_unwritten(cluster_disk(cluster, W), true), 0);
    ck_assert_int_eq(put(W), ERR_WITNESS);
    cluster_free(cluster);
}

TEST(a_node_that_missed_writes_waits_for_the_other)
{
    set_up(1 << W);
    cluster_crash(cluster, b, 0);
    ck_assert_int_eq(put(a), OK);
    struct node_status alone = status_of(a);
    ck_assert_uint_gt(alone.fewer_copies_ms, 0);
    cluster_crash(cluster, a, 0);
    restart(W);
    restart(b);
    ck_assert_int_eq(cluster_await_leader(cluster), -1);
    ck_assert_uint_eq(status_of(b).refused_by_mark, alone.last);
    restart(a);
    cluster_run(cluster, SETTLE_MS);
    ck_assert(status_of(b).fewer_copies_ms == 0 && !status_of(b).bypassed);
    cluster_crash(cluster, a, 0);
    ck_assert_int_eq(cluster_await_leader(cluster), (int)b);
    ck_assert_int_eq(put(b), OK);
    cluster_free(cluster);
}

TEST(a_second_witness_must_replace_the_first)
{
    set_up(7 << W);
    ck_assert_int_eq(join(a, 0), ERR_BAD_REQUEST);
    ck_assert_int_eq(join(a, cluster_id(cluster, W)), OK);
    must_have_roster(W + 2);
    ck_assert_ptr_nonnull(cluster_removed(cluster, W));
    cluster_free(cluster);
}

TEST(a_wiped_witness_is_refused)
{
    set_up(1 << W);
    cluster_crash(cluster, W, 0);
    cluster_wipe(cluster, W);
    restart(W);
    cluster_run(cluster, SETTLE_MS);
    ck_assert_ptr_nonnull(cluster_refused(cluster, W));
    cluster_free(cluster);
}

TEST(an_old_copy_of_a_witness_is_refused_before_a_heartbeat_raises_its_mark)
{
    set_up(1 << W);
    cluster_crash(cluster, b, 0);
    ck_assert_int_eq(put(a), OK);
    restart(b);
    cluster_run(cluster, SETTLE_MS);
    struct meta_put row;
    meta_of_mark((struct raft_position){ 1, 1 }, &row);
    log_writer_save_row(cluster_node(cluster, W), row.key, row.text);
    cluster_run(cluster, 100);
    restart(W);
    cluster_run(cluster, SETTLE_MS);
    ck_assert_ptr_nonnull(cluster_refused(cluster, W));
    cluster_free(cluster);
}

static const struct snapshot_store_ops *real_ops;
static bool may_discard;

static void watch_submit(struct snapshot_store *store, struct snapshot_job *job)
{
    may_discard |= job->may_discard_state;
    real_ops->submit(store, job);
}

static bool may_discard_after_absence(uint32_t witnesses)
{
    struct node_stats stats;
    set_up(witnesses);
    cluster_crash(cluster, b, 0);
    ck_assert_int_eq(join(a, cluster_id(cluster, 3 - a - b)), OK);
    for (int i = 0; i < 10; i++, cluster_run(cluster, 1000))
        ck_assert_int_eq(put(a), OK);
    restart(b);
    real_ops = cluster_node(cluster, b)->snapshots->ops;
    struct snapshot_store_ops watched = { watch_submit, real_ops->drain, real_ops->close };
    cluster_node(cluster, b)->snapshots->ops = &watched;
    may_discard = false;
    cluster_run(cluster, SETTLE_MS);
    node_stats(cluster_node(cluster, b), &stats);
    ck_assert_uint_eq(stats.snapshots_installed, 1);
    cluster_free(cluster);
    return may_discard;
}

TEST(a_state_that_the_snapshot_includes_may_be_discarded_with_two_copies_too)
{
    ck_assert(may_discard_after_absence(1 << W | 1 << 3));
    ck_assert(may_discard_after_absence(1 << W));
}
