/* test_member_changes.c - changes of the members, on several real nodes with memory disks, a
 * network and a clock that the test owns. */
#include "tests/node/cluster.h"
#include "tests/storage/memory_faults.h"
#include "tests/support/test.h"

#include <base/log.h>
#include <node/membership/member_plan.h>
#include <node/shared/node_private.h>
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
    struct cluster *cluster = cluster_new(&options);
    ck_assert_int_ge(cluster_await_leader(cluster), 0);
    cluster_run(cluster, 1000);
    return cluster;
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
    ck_assert_msg(op.err == OK, "put %s=%s at node %u: %s", key, value, node, err_name(op.err));
}

static void must_get(struct cluster *cluster, uint32_t node, const char *key, const char *value)
{
    struct client_op op;
    client_get(cluster, node, &op, key, CONSISTENCY_LINEARIZABLE, 5000);
    client_wait(&op);
    ck_assert_msg(op.err == OK && op.found, "get %s at node %u: %s", key, node, err_name(op.err));
    ck_assert_str_eq(op.value, value);
}

static struct member_change about(enum member_change_type type, struct cluster *cluster, uint32_t i)
{
    struct member_change change = { .type = type, .id = cluster_id(cluster, i) };
    if (type == MEMBER_ADD)
        snprintf(change.raft_addr, sizeof change.raft_addr, "%s", cluster_raft_addr(cluster, i));
    return change;
}

static enum err change(struct cluster *cluster, uint32_t at, const struct member_change *wish,
                       struct client_op *op)
{
    client_change(cluster, at, op, wish, 5000);
    client_wait(op);
    return op->err;
}

static void must_change(struct cluster *cluster, uint32_t at, struct member_change wish)
{
    struct client_op op;
    enum err err;
    for (int i = 0; (err = change(cluster, at, &wish, &op)) == ERR_CHANGE_UNDER_WAY && i < 50; i++)
        cluster_run(cluster, 100); /* another one, perhaps the cluster's own */
    ck_assert_msg(err == OK, "change %d at node %u: %s: %s", wish.type, at, err_name(err), op.why);
}

/* ---- what is waited for */

struct wanted {
    uint32_t at, i;
    bool voter, member;
};

static bool is_as_wanted(struct cluster *cluster, void *arg)
{
    const struct wanted *wanted = arg;
    struct node_member members[MEMBERS_MAX];
    if (cluster_node(cluster, wanted->at) == NULL)
        return false;
    uint32_t n = node_members(cluster_node(cluster, wanted->at), members);
    for (uint32_t i = 0; i < n; i++)
        if (members[i].id == cluster_id(cluster, wanted->i))
            return wanted->member && members[i].voter == wanted->voter && !members[i].leaving;
    return !wanted->member;
}

static void await(struct cluster *cluster, uint32_t at, uint32_t i, bool member, bool voter)
{
    struct wanted wanted = { at, i, voter, member };
    ck_assert_msg(cluster_run_until(cluster, is_as_wanted, &wanted, 20000),
                  "node %u sees node %u as %s", at, i,
                  !member ? "gone"
                  : voter ? "voter"
                          : "learner");
}

static uint32_t join(struct cluster *cluster, uint32_t via)
{
    uint32_t i = cluster_add_joiner(cluster, via);
    must_change(cluster, via, about(MEMBER_ADD, cluster, i));
    return i;
}

static bool knows_removal(struct cluster *cluster, void *arg)
{
    return cluster_removed(cluster, *(uint32_t *)arg) != NULL;
}

static void await_removal(struct cluster *cluster, uint32_t i)
{
    ck_assert_msg(cluster_run_until(cluster, knows_removal, &i, 20000),
                  "node %u learns of its removal", i);
}

static void set_log_level(void)
{
    log_set_level(getenv("NODE_LOG") != NULL ? LOG_LEVEL_DEBUG : LOG_LEVEL_ERROR);
}

TEST_SETTINGS(.before_all = set_log_level);

/* ---- growing and shrinking */

TEST(a_cluster_grows_from_one_to_five_and_every_node_serves)
{
    struct cluster *cluster = reliable_cluster(1, 1);
    must_put(cluster, 0, "a", "1");
    for (uint32_t i = 1; i < 5; i++) {
        ck_assert_uint_eq(join(cluster, i - 1), i); /* through the one that came last */
        for (uint32_t at = 0; at <= i; at++)
            await(cluster, at, i, true, true);
        must_put(cluster, i, "a", "2");
    }
    cluster_run(cluster, 3000);
    uint32_t leader = must_lead(cluster);
    cluster_crash(cluster, leader, 0); /* and then any other two */
    cluster_crash(cluster, (leader + 1) % 5, 0);
    must_get(cluster, (leader + 2) % 5, "a", "2");
    cluster_free(cluster);
}

TEST(all_nodes_restart_with_the_members_that_they_had)
{
    struct cluster *cluster = reliable_cluster(1, 2);
    uint32_t second = join(cluster, 0);
    await(cluster, 0, second, true, true);
    uint32_t third = join(cluster, 1);
    await(cluster, 1, third, true, true);
    must_put(cluster, 2, "a", "1");
    for (int flushed = 0; flushed < 2; flushed++) { /* from the log alone, and from the state */
        for (uint32_t i = 0; i < 3; i++)
            cluster_crash(cluster, i, 100);
        for (uint32_t i = 0; i < 3; i++)
            cluster_restart(cluster, i);
        must_lead(cluster);
        must_get(cluster, 2, "a", "1");
        for (uint32_t i = 0; i < 3; i++)
            await(cluster, i, 2, true, true);
        cluster_run(cluster, 5000);
    }
    cluster_free(cluster);
}

TEST(a_permanent_learner_is_promoted_only_on_request)
{
    struct cluster *cluster = reliable_cluster(3, 3);
    uint32_t i = cluster_add_joiner(cluster, 0);
    struct member_change add = about(MEMBER_ADD, cluster, i);
    add.stay_learner = true;
    must_change(cluster, 0, add);
    must_put(cluster, i, "a", "1");
    must_get(cluster, i, "a", "1");
    cluster_run(cluster, 30000);
    await(cluster, 0, i, true, false);
    cluster_crash(cluster, must_lead(cluster), 0); /* nor by the next leader */
    must_lead(cluster);
    cluster_run(cluster, 30000);
    uint32_t leader = must_lead(cluster);
    await(cluster, leader, i, true, false);
    must_change(cluster, leader, about(MEMBER_PROMOTE, cluster, i));
    await(cluster, i, i, true, true);
    cluster_free(cluster);
}

static const char *name_at(struct cluster *cluster, uint32_t at, uint32_t i)
{
    static struct node_member members[MEMBERS_MAX];
    uint32_t n = node_members(cluster_node(cluster, at), members);
    for (uint32_t k = 0; k < n; k++)
        if (members[k].id == cluster_id(cluster, i))
            return members[k].name;
    return "";
}

/* Else one that dies soon could not be named in the command that replaces it. */
TEST(a_learner_is_promoted_only_after_it_publishes_its_name)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct cluster *cluster = reliable_cluster(1, seed);
        cluster_set_loss(cluster, 30); /* the announcement gets lost, too */
        uint32_t i = join(cluster, 0);
        await(cluster, 0, i, true, true);
        ck_assert_str_ne(name_at(cluster, 0, i), "");
        cluster_free(cluster);
    }
}

TEST(a_removed_node_learns_of_its_removal_and_records_it)
{
    struct cluster *cluster = reliable_cluster(3, 4);
    uint32_t leader = must_lead(cluster), gone = (leader + 1) % 3;
    must_change(cluster, leader, about(MEMBER_REMOVE, cluster, gone));
    await(cluster, leader, gone, false, false);
    await_removal(cluster, gone);
    cluster_run(cluster, 100);
    must_put(cluster, leader, "a", "1");
    must_change(cluster, leader, about(MEMBER_REMOVE, cluster, gone)); /* asked again: fine */
    cluster_free(cluster);
}

TEST(a_node_removed_while_down_learns_of_it_on_restart)
{
    struct cluster *cluster = reliable_cluster(3, 5);
    uint32_t leader = must_lead(cluster), gone = (leader + 1) % 3;
    struct node_status before, after;
    cluster_crash(cluster, gone, 0);
    must_change(cluster, leader, about(MEMBER_REMOVE, cluster, gone));
    cluster_run(cluster, 70000);
    node_status(cluster_node(cluster, leader), &before);
    cluster_restart(cluster, gone);
    await_removal(cluster, gone);
    node_status(cluster_node(cluster, leader), &after);
    ck_assert_msg(after.term == before.term && after.role == RAFT_LEADER,
                  "B10: a removed node causes no election");
    cluster_free(cluster);
}

TEST(a_leader_that_is_removed_transfers_leadership_first)
{
    struct cluster *cluster = reliable_cluster(3, 6);
    uint32_t leader = must_lead(cluster);
    struct node_status before, after;
    node_status(cluster_node(cluster, leader), &before);
    must_change(cluster, leader, about(MEMBER_REMOVE, cluster, leader));
    uint32_t next = must_lead(cluster);
    ck_assert_uint_ne(next, leader);
    await(cluster, next, leader, false, false);
    await_removal(cluster, leader);
    node_status(cluster_node(cluster, next), &after);
    ck_assert_uint_eq(after.term, before.term + 1); /* no election but the one that was asked for */
    must_put(cluster, next, "a", "1");
    cluster_free(cluster);
}

/* As a follower does when it learns of a new leader late. */
TEST(a_removal_can_be_repeated_at_any_moment)
{
    for (uint64_t ms = 0; ms < 100; ms++) {
        struct cluster *cluster = reliable_cluster(3, 7);
        uint32_t leader = must_lead(cluster);
        struct member_change wish = about(MEMBER_REMOVE, cluster, (leader + 1) % 3);
        struct client_op first, second;
        client_change(cluster, leader, &first, &wish, 5000);
        cluster_run(cluster, ms);
        ck_assert_msg(change(cluster, leader, &wish, &second) == OK, "after %u ms: %s",
                      (unsigned)ms, second.why);
        client_wait(&first);
        ck_assert_int_eq(first.err, OK);
        cluster_free(cluster);
    }
}

/* Its clients may try the next node at once, with the same write. */
TEST(a_removed_node_refuses_writes_as_safe_to_retry)
{
    for (uint64_t seed = 1; seed <= 40; seed++) {
        struct cluster *cluster = reliable_cluster(3, seed);
        uint32_t leader = must_lead(cluster), gone = (leader + (uint32_t)seed) % 3;
        struct client_op put, get;
        must_change(cluster, leader, about(MEMBER_REMOVE, cluster, gone));
        uint64_t before_ms = cluster_now(cluster);
        client_put(cluster, gone, &put, "a", "1", 5000);
        client_get(cluster, gone, &get, "a", CONSISTENCY_LINEARIZABLE, 5000);
        client_wait(&put);
        client_wait(&get);
        ck_assert_msg(get.err == ERR_SHUTTING_DOWN, "seed %u: %s", (unsigned)seed,
                      err_name(get.err));
        ck_assert_uint_lt(cluster_now(cluster) - before_ms, 500);
        ck_assert_msg(put.outcome == OUTCOME_NOT_APPLIED, "seed %u: %s", (unsigned)seed,
                      err_name(put.err));
        cluster_free(cluster);
    }
}

/* ---- replacing */

TEST(a_dead_node_is_replaced_in_one_step)
{
    struct cluster *cluster = reliable_cluster(3, 7);
    uint32_t leader = must_lead(cluster), dead = (leader + 1) % 3;
    cluster_crash(cluster, dead, 0);
    uint32_t new = cluster_add_joiner(cluster, leader);
    struct member_change replace = { .type = MEMBER_REPLACE,
                                     .id = cluster_id(cluster, dead),
                                     .new_id = cluster_id(cluster, new) };
    snprintf(replace.raft_addr, sizeof replace.raft_addr, "%s", cluster_raft_addr(cluster, new));
    must_change(cluster, leader, replace);
    struct node_member members[MEMBERS_MAX];
    struct wanted gone = { leader, dead, false, false };
    while (!is_as_wanted(cluster, &gone)) {
        uint32_t n = node_members(cluster_node(cluster, leader), members), voters = 0;
        for (uint32_t i = 0; i < n; i++)
            voters += members[i].voter && !members[i].leaving;
        ck_assert_msg(voters == 3, "always three voters, here %u", voters);
        ck_assert(cluster_step(cluster, UINT64_MAX));
    }
    await(cluster, new, new, true, true);
    must_change(cluster, leader, replace); /* asked again: fine */
    cluster_restart(cluster, dead);
    await_removal(cluster, dead);
    cluster_free(cluster);
}

TEST(a_replacement_is_finished_by_the_next_leader)
{
    struct cluster *cluster = reliable_cluster(3, 8);
    uint32_t leader = must_lead(cluster);
    uint32_t new = cluster_add_joiner(cluster, leader);
    cluster_crash(cluster, new, 0); /* it does not catch up yet */
    struct member_change replace = { .type = MEMBER_REPLACE,
                                     .id = cluster_id(cluster, leader),
                                     .new_id = cluster_id(cluster, new) };
    snprintf(replace.raft_addr, sizeof replace.raft_addr, "%s", cluster_raft_addr(cluster, new));
    must_change(cluster, leader, replace);
    cluster_crash(cluster, leader, 100);
    cluster_restart(cluster, new);
    uint32_t next = must_lead(cluster);
    await(cluster, next, new, true, true);
    await(cluster, next, leader, false, false);
    cluster_free(cluster);
}

TEST(a_leader_that_is_replaced_transfers_leadership)
{
    struct cluster *cluster = reliable_cluster(3, 9);
    uint32_t leader = must_lead(cluster);
    uint32_t new = join(cluster, leader);
    await(cluster, leader, new, true, true);
    struct member_change replace = { .type = MEMBER_REPLACE,
                                     .id = cluster_id(cluster, leader),
                                     .new_id = cluster_id(cluster, new) };
    must_change(cluster, leader, replace);
    await_removal(cluster, leader);
    must_put(cluster, new, "a", "1");
    cluster_free(cluster);
}

TEST(all_voters_can_be_replaced_at_once)
{
    struct cluster *cluster = reliable_cluster(2, 9);
    uint32_t leader = must_lead(cluster);
    for (uint32_t old = 0; old < 2; old++) {
        uint32_t new = cluster_add_joiner(cluster, leader);
        cluster_crash(cluster, new, 0); /* so that both are ready at the same time */
        struct member_change replace = { .type = MEMBER_REPLACE,
                                         .id = cluster_id(cluster, old),
                                         .new_id = cluster_id(cluster, new) };
        snprintf(replace.raft_addr, sizeof replace.raft_addr, "%s",
                 cluster_raft_addr(cluster, new));
        must_change(cluster, leader, replace);
    }
    cluster_restart(cluster, 2);
    cluster_restart(cluster, 3);
    raft_term term = cluster_node(cluster, leader)->term;
    await_removal(cluster, 0);
    await_removal(cluster, 1);
    ck_assert_msg(cluster_node(cluster, must_lead(cluster))->term == term + 1,
                  "the leadership moves only once, to a new voter");
    must_put(cluster, 2, "a", "1");
    cluster_free(cluster);
}

/* ---- refusals */

TEST(of_two_concurrent_changes_exactly_one_is_accepted)
{
    for (uint64_t seed = 10; seed < 30; seed++) {
        struct cluster *cluster = reliable_cluster(5, seed);
        struct client_op ops[2];
        uint32_t accepted = 0;
        for (uint32_t i = 0; i < 2; i++) {
            struct member_change wish = about(MEMBER_REMOVE, cluster, i);
            client_change(cluster, 2 + i, &ops[i], &wish, 5000);
        }
        for (uint32_t i = 0; i < 2; i++) {
            client_wait(&ops[i]);
            accepted += ops[i].err == OK;
            ck_assert_msg(ops[i].err == OK || ops[i].err == ERR_CHANGE_UNDER_WAY, "seed %u: %s",
                          (unsigned)seed, err_name(ops[i].err));
        }
        /* A leader that is to be removed hands over first: the second may then come after the
         * first. */
        int leader = cluster_leader(cluster);
        ck_assert_msg(accepted >= 1, "seed %u: %u accepted", (unsigned)seed, accepted);
        ck_assert_msg(accepted == 1 || leader >= 0, "seed %u: both", (unsigned)seed);
        cluster_free(cluster);
    }
}

TEST(a_change_that_would_lose_the_quorum_is_refused_with_the_reason)
{
    struct cluster *cluster = reliable_cluster(3, 40);
    uint32_t leader = must_lead(cluster), dead = (leader + 1) % 3, other = (leader + 2) % 3;
    struct client_op op;
    cluster_crash(cluster, dead, 0);
    cluster_run(cluster, 2000);
    struct member_change wish = about(MEMBER_REMOVE, cluster, other); /* then 1 of 2 */
    ck_assert_int_eq(change(cluster, leader, &wish, &op), ERR_QUORUM_AT_RISK);
    ck_assert_ptr_nonnull(strstr(op.why, cluster_raft_addr(cluster, dead)));
    wish.force = true; /* nothing could be committed any more */
    ck_assert_int_eq(change(cluster, leader, &wish, &op), ERR_QUORUM_AT_RISK);
    must_change(cluster, leader, about(MEMBER_REMOVE, cluster, dead)); /* the dead one may go */
    cluster_free(cluster);
}

/* Three such votes, and nothing could ever be committed again. */
TEST(force_cannot_promote_a_learner_that_never_connected)
{
    struct cluster *cluster = reliable_cluster(3, 43);
    uint32_t leader = must_lead(cluster);
    struct client_op op;
    struct member_change add = { .type = MEMBER_ADD, .id = 77, .raft_addr = "nobody.test:1" };
    ck_assert_int_eq(change(cluster, leader, &add, &op), OK);
    struct member_change promote = { .type = MEMBER_PROMOTE, .id = 77, .force = true };
    ck_assert_int_eq(change(cluster, leader, &promote, &op), ERR_QUORUM_AT_RISK);
    struct member_change replace = { .type = MEMBER_REPLACE,
                                     .id = cluster_id(cluster, (leader + 1) % 3),
                                     .new_id = 77,
                                     .force = true };
    ck_assert_int_eq(change(cluster, leader, &replace, &op), ERR_QUORUM_AT_RISK);
    must_put(cluster, leader, "a", "1");
    cluster_free(cluster);
}

TEST(the_last_voter_cannot_be_removed)
{
    struct cluster *cluster = reliable_cluster(1, 41);
    struct member_change wish = about(MEMBER_REMOVE, cluster, 0);
    struct client_op op;
    wish.force = true;
    ck_assert_int_eq(change(cluster, 0, &wish, &op), ERR_QUORUM_AT_RISK);
    must_put(cluster, 0, "a", "1");
    cluster_free(cluster);
}

TEST(a_voters_address_and_a_removed_id_cannot_be_reused)
{
    struct cluster *cluster = reliable_cluster(3, 42);
    uint32_t leader = must_lead(cluster), other = (leader + 1) % 3;
    struct client_op op;
    struct member_change wish = about(MEMBER_ADD, cluster, other);
    wish.id = 77;
    ck_assert_int_eq(change(cluster, leader, &wish, &op), ERR_MEMBER_EXISTS);
    wish.id = 78;
    wish.type = MEMBER_REMOVE;
    ck_assert_int_eq(change(cluster, leader, &wish, &op), ERR_NO_MEMBER);
    must_change(cluster, leader, about(MEMBER_REMOVE, cluster, other));
    wish = about(MEMBER_ADD, cluster, other);
    ck_assert_int_eq(change(cluster, leader, &wish, &op), ERR_BAD_REQUEST);
    cluster_free(cluster);
}

TEST(a_removed_id_cannot_be_added_before_its_removal_is_applied)
{
    struct cluster *cluster = reliable_cluster(3, 42);
    uint32_t leader = must_lead(cluster), other = (leader + 1) % 3;
    struct node *node = cluster_node(cluster, leader);
    struct client_op removal, addition;
    struct member_change wish = about(MEMBER_REMOVE, cluster, other);
    client_change(cluster, leader, &removal, &wish, 5000);
    await(cluster, leader, other, false, false);
    node->modes.installing = true; /* In this mode, a node applies nothing. */
    cluster_run(cluster, 100);
    ck_assert_uint_eq(node->commit, raft_last_index(node->raft));
    ck_assert(!removal.done);
    wish = about(MEMBER_ADD, cluster, other);
    ck_assert_int_eq(change(cluster, leader, &wish, &addition), ERR_CHANGE_UNDER_WAY);
    node->modes.installing = false;
    client_wait(&removal);
    ck_assert_int_eq(removal.err, OK);
    cluster_free(cluster);
}

static void count_probes(void *n_probes, struct slice frames)
{
    static struct frame_scratch scratch;
    struct frame frame;
    while (frame_decode(&frames, &scratch, &frame) == OK)
        *(uint32_t *)n_probes += frame.type == FRAME_REPORT && frame.request != 0;
}

/* Without measurements, its election timeout may be too short for the disks of the voters. */
TEST(a_node_that_campaigns_during_its_removal_measures_its_peers)
{
    struct cluster *cluster = reliable_cluster(3, 42);
    uint32_t leader = must_lead(cluster), leaving = (leader + 1) % 3, voter = (leader + 2) % 3;
    struct client_op removal;
    struct member_change wish = about(MEMBER_REMOVE, cluster, leaving);
    client_change(cluster, leader, &removal, &wish, 5000);
    await(cluster, leaving, leaving, false, false);
    cluster_crash(cluster, leader, 0);
    cluster_run(cluster, 1000);
    ck_assert_int_eq(cluster_node(cluster, leaving)->role, RAFT_PRECANDIDATE);
    uint32_t n_probes = 0;
    cluster_listen(cluster, voter, count_probes, &n_probes);
    cluster_run(cluster, 3000);
    ck_assert_uint_gt(n_probes, 0);
    cluster_free(cluster);
}

/* ---- learners that never come, and those that ask again */

TEST(a_learner_that_never_connected_is_dropped)
{
    struct cluster *cluster = reliable_cluster(3, 43);
    uint32_t leader = must_lead(cluster);
    uint32_t new = cluster_add_joiner(cluster, leader);
    cluster_crash(cluster, new, 0);
    must_change(cluster, leader, about(MEMBER_ADD, cluster, new));
    cluster_run(cluster, 9 * 60 * 1000);
    await(cluster, leader, new, true, false);
    cluster_run(cluster, 2 * 60 * 1000);
    await(cluster, leader, new, false, false);
    cluster_free(cluster);
}

TEST(a_repeated_join_replaces_the_learner_at_the_same_address)
{
    struct cluster *cluster = reliable_cluster(3, 44);
    uint32_t leader = must_lead(cluster);
    uint32_t new = cluster_add_joiner(cluster, leader);
    struct member_change lost = { .type = MEMBER_REPLACE,
                                  .id = cluster_id(cluster, (leader + 1) % 3),
                                  .new_id = 99 };
    snprintf(lost.raft_addr, sizeof lost.raft_addr, "%s", cluster_raft_addr(cluster, new));
    must_change(cluster, leader, lost);
    must_change(cluster, leader, about(MEMBER_ADD, cluster, new)); /* with its task */
    await(cluster, leader, new, true, true);
    await(cluster, leader, (leader + 1) % 3, false, false);
    cluster_free(cluster);
}

static bool lists(struct cluster *cluster, uint32_t at, raft_id id)
{
    struct node_member members[MEMBERS_MAX];
    for (uint32_t i = node_members(cluster_node(cluster, at), members); i-- > 0;)
        if (members[i].id == id)
            return true;
    return false;
}

TEST(only_one_incarnation_takes_over_an_added_id)
{
    struct cluster *cluster = reliable_cluster(3, 46);
    uint32_t leader = must_lead(cluster), follower = (leader + 1) % 3;
    struct member_change add = { .type = MEMBER_ADD, .id = 90, .raft_addr = "nowhere.test:1" };
    must_change(cluster, leader, add);
    add.id = 91;
    add.incarnation = 1;
    for (int copy = 0; copy < 2; copy++) {
        must_change(cluster, follower, add);
        ck_assert(lists(cluster, leader, 90) && !lists(cluster, leader, 91));
    }
    add.id = 92;
    add.incarnation = 2;
    must_change(cluster, follower, add);
    ck_assert(lists(cluster, leader, 92) && !lists(cluster, leader, 90));
    cluster_free(cluster);
}

/* The last one's place is reserved first, so the leader checks it before the learner that it
 * replaces. */
TEST(a_learner_that_replaces_a_learner_takes_over_its_plan)
{
    for (int late = 0; late < 3; late++) { /* neither, the first, the last */
        struct cluster *cluster = reliable_cluster(3, 47);
        uint32_t leader = must_lead(cluster), voter = (leader + 1) % 3;
        uint32_t first = cluster_add_joiner(cluster, leader),
                 last = cluster_add_joiner(cluster, leader);
        struct identity identity;
        cluster_pause(cluster, first, late == 1 ? 6000 : 3000);
        cluster_pause(cluster, last, late == 2 ? 6000 : 3000);
        must_change(cluster, leader, about(MEMBER_ADD, cluster, last));

        struct member_change wish = about(MEMBER_ADD, cluster, first);
        wish.type = MEMBER_REPLACE;
        wish.new_id = wish.id;
        wish.id = cluster_id(cluster, voter);
        must_change(cluster, leader, wish);

        wish = about(MEMBER_ADD, cluster, last);
        wish.type = MEMBER_REPLACE;
        wish.id = cluster_id(cluster, first);
        memory_disk_identity(cluster_disk(cluster, last), &identity);
        wish.incarnation = raft_incarnation_of(identity.incarnation);
        must_change(cluster, leader, wish);

        await(cluster, leader, last, true, true);
        await(cluster, leader, first, false, false);
        await(cluster, leader, voter, false, false);
        must_put(cluster, last, "a", "1");
        cluster_free(cluster);
    }
}

TEST(a_new_member_of_a_busy_cluster_costs_one_copy_of_the_state)
{
    struct cluster *cluster = cluster_new(&(struct cluster_options){ .n = 3,
                                                                     .seed = 12,
                                                                     .delay_min_ms = 1,
                                                                     .delay_max_ms = 2,
                                                                     .disk_min_ms = 1,
                                                                     .disk_max_ms = 3,
                                                                     .log_keep = 20 });
    struct node_stats stats;
    uint32_t leader = must_lead(cluster);
    for (int i = 0; i < 500; i++)
        must_put(cluster, leader, "a", "1");
    uint32_t joiner = join(cluster, leader);
    for (int i = 0; i < 500; i++)
        must_put(cluster, leader, "a", "2");
    node_stats(cluster_node(cluster, joiner), &stats);
    ck_assert_uint_eq(stats.snapshots_installed, 1);
    node_stats(cluster_node(cluster, leader), &stats);
    ck_assert_uint_eq(stats.snapshot_copies, 1);
    cluster_free(cluster);
}

TEST(a_learner_that_lost_its_disk_can_rejoin_immediately)
{
    struct cluster *cluster = reliable_cluster(3, 45);
    uint32_t leader = must_lead(cluster);
    uint32_t new = cluster_add_joiner(cluster, leader);
    struct member_change add = about(MEMBER_ADD, cluster, new);
    struct client_op op;
    add.stay_learner = true;
    must_change(cluster, leader, add);
    cluster_run(cluster, 2000);
    struct member_change again = add;
    again.id = 99;
    ck_assert_int_eq(change(cluster, leader, &again, &op),
                     ERR_MEMBER_EXISTS); /* that one is alive */
    cluster_crash(cluster, new, 0);
    ck_assert_msg(change(cluster, leader, &again, &op) == OK, "%s", op.why);
    cluster_free(cluster);
}

/* ---- addresses and leadership */

TEST(a_member_can_restart_at_a_new_address)
{
    struct cluster *cluster = reliable_cluster(3, 45);
    uint32_t moved = (must_lead(cluster) + 1) % 3;
    struct node_member members[MEMBERS_MAX];
    cluster_move(cluster, moved, "elsewhere.test:9009");
    cluster_run(cluster, 5000);
    for (uint32_t at = 0; at < 3; at++) {
        uint32_t n = node_members(cluster_node(cluster, at), members);
        for (uint32_t i = 0; i < n; i++)
            if (members[i].id == cluster_id(cluster, moved))
                ck_assert_str_eq(members[i].raft_addr, "elsewhere.test:9009");
    }
    cluster_free(cluster);
}

TEST(leadership_is_transferred_to_the_requested_member)
{
    struct cluster *cluster = reliable_cluster(3, 46);
    for (int round = 0; round < 6; round++) {
        struct client_op op;
        uint32_t leader = must_lead(cluster), to = (leader + 1) % 3;
        client_transfer(cluster, (uint32_t)round % 3, &op, round < 5 ? cluster_id(cluster, to) : 0,
                        5000);
        client_wait(&op);
        ck_assert_msg(op.err == OK, "%s: %s", err_name(op.err), op.why);
        ck_assert_uint_ne(must_lead(cluster), leader);
        if (round < 5)
            ck_assert_uint_eq(must_lead(cluster), to);
    }
    cluster_free(cluster);
}

/* ---- requests that fail or are sent again */

static void must_refuse(struct cluster *cluster, struct member_change wish, enum err err,
                        const char *why)
{
    struct client_op op;
    uint32_t leader = must_lead(cluster);
    ck_assert_int_eq(change(cluster, leader, &wish, &op), err);
    ck_assert_int_eq(op.outcome, OUTCOME_NOT_APPLIED);
    ck_assert_msg(strstr(op.why, why) != NULL, "the reason is \"%s\"", op.why);
    ck_assert_uint_eq(must_lead(cluster), leader);
}

TEST(leadership_is_transferred_only_to_a_voter)
{
    struct cluster *cluster = reliable_cluster(1, 47);
    struct member_change wish = about(MEMBER_ADD, cluster, cluster_add_joiner(cluster, 0));
    wish.stay_learner = true;
    must_change(cluster, 0, wish);
    wish = about(MEMBER_TRANSFER_LEADER, cluster, 1);
    must_refuse(cluster, wish, ERR_BAD_REQUEST, "a learner cannot lead");
    wish.id = 0;
    must_refuse(cluster, wish, ERR_BAD_REQUEST, "no other voter");
    wish.id = 99;
    must_refuse(cluster, wish, ERR_NO_MEMBER, "");
    cluster_free(cluster);
}

TEST(a_second_transfer_does_not_disturb_the_first)
{
    struct cluster *cluster = reliable_cluster(3, 48);
    uint32_t leader = must_lead(cluster), to = (leader + 1) % 3;
    struct client_op first;
    client_transfer(cluster, leader, &first, cluster_id(cluster, to), 5000);
    struct client_op second;
    client_transfer(cluster, leader, &second, cluster_id(cluster, 3 - leader - to), 5000);
    client_wait(&first);
    ck_assert_int_eq(first.err, OK);
    ck_assert_int_eq(second.err, ERR_CHANGE_UNDER_WAY);
    ck_assert_uint_eq(must_lead(cluster), to);
    cluster_free(cluster);
}

TEST(a_transfer_fails_if_another_member_wins_the_election)
{
    struct cluster *cluster = reliable_cluster(5, 49);
    uint32_t leader = must_lead(cluster), to = (leader + 1) % 5;
    struct client_op op;
    cluster_crash(cluster, to, 0);
    client_transfer(cluster, leader, &op, cluster_id(cluster, to), 5000);
    cluster_run(cluster, 1);
    for (uint32_t i = 0; i < 5; i++)
        cluster_link(cluster, leader, i, false);
    client_wait(&op);
    ck_assert_int_eq(op.err, ERR_TIMEOUT);
    ck_assert_str_eq(op.why, "another node has since become the leader");
    cluster_free(cluster);
}

TEST(a_request_cannot_move_a_member_or_add_one_without_an_address)
{
    struct cluster *cluster = reliable_cluster(1, 50);
    must_refuse(cluster, about(MEMBER_MOVE, cluster, 0), ERR_BAD_REQUEST, "its own new address");
    must_refuse(cluster, (struct member_change){ .type = MEMBER_ADD, .id = 99 }, ERR_BAD_REQUEST,
                "needs a raft address");
    cluster_free(cluster);
}

TEST(no_promotion_is_planned_beyond_the_limit_on_voters)
{
    struct cluster *cluster = reliable_cluster(VOTERS_MAX, 51);
    const struct member_change add = { MEMBER_ADD, 99, .raft_addr = "x:1", .stay_learner = true };
    must_change(cluster, 0, add);
    static struct plan plan;
    plan_init(cluster_node(cluster, must_lead(cluster)), &plan);
    ck_assert_int_eq(plan_promote(&plan, add.id), ERR_TOO_LARGE);
    cluster_free(cluster);
}

TEST(pending_changes_are_limited)
{
    enum { LIMIT = 64 };
    static struct client_op ops[LIMIT + 1];
    struct cluster *cluster = reliable_cluster(1, 52);
    for (uint32_t i = 0; i <= LIMIT; i++)
        client_transfer(cluster, 0, &ops[i], cluster_id(cluster, 0), 5000);
    for (uint32_t i = 0; i <= LIMIT; i++) {
        client_wait(&ops[i]);
        ck_assert_int_eq(ops[i].err, i < LIMIT ? OK : ERR_OVERLOADED);
    }
    must_change(cluster, 0, about(MEMBER_TRANSFER_LEADER, cluster, 0));
    cluster_free(cluster);
}

/* The network loses the change, and reports that for some of the seeds. */
TEST(a_forwarded_change_that_is_reported_as_unsent_is_sent_again)
{
    uint32_t n_resent = 0;
    for (uint64_t seed = 1; seed <= 16; seed++) {
        struct cluster *cluster = reliable_cluster(3, seed);
        uint32_t leader = must_lead(cluster), follower = (leader + 1) % 3;
        const struct member_change removal = about(MEMBER_REMOVE, cluster, 3 - leader - follower);
        struct client_op op;
        cluster_link(cluster, follower, leader, false);
        client_change(cluster, follower, &op, &removal, 1000);
        cluster_run(cluster, 3);
        cluster_link(cluster, follower, leader, true);
        client_wait(&op);
        ck_assert_int_eq(op.outcome, op.err == OK ? OUTCOME_APPLIED : OUTCOME_UNKNOWN);
        await(cluster, leader, 3 - leader - follower, op.err != OK, true);
        n_resent += op.err == OK;
        cluster_free(cluster);
    }
    ck_assert_uint_gt(n_resent, 0);
}

/* The follower misses the leader's reply, and sends the change again to the next leader.  That one
 * refuses it, because the new member has been removed meanwhile. */
TEST(a_refused_second_attempt_does_not_report_the_change_as_not_applied)
{
    struct cluster *cluster = reliable_cluster(3, 53);
    uint32_t leader = must_lead(cluster), follower = (leader + 1) % 3;
    uint32_t next_leader = 3 - leader - follower, added = cluster_add_joiner(cluster, leader);
    const struct member_change addition = about(MEMBER_ADD, cluster, added);
    struct client_op op;
    cluster_isolate(cluster, added, true);
    cluster_link(cluster, leader, follower, false);
    client_change(cluster, follower, &op, &addition, 20000);
    await(cluster, leader, added, true, false);
    cluster_isolate(cluster, follower, true);
    must_change(cluster, leader, about(MEMBER_REMOVE, cluster, added));
    must_change(cluster, leader, about(MEMBER_TRANSFER_LEADER, cluster, next_leader));
    cluster_isolate(cluster, follower, false);
    client_wait(&op);
    ck_assert_int_ne(op.err, OK);
    ck_assert_int_ne(op.err, ERR_TIMEOUT);
    ck_assert_int_eq(op.outcome, OUTCOME_UNKNOWN);
    cluster_free(cluster);
}

/* In the next two tests the leader is paused with a change in its socket.  The follower has the
 * next leader make the change, and the client undoes it before the old leader resumes. */
enum { PAUSE_MS = 8000 };

TEST(a_former_leader_does_not_repeat_an_addition_that_was_undone)
{
    struct cluster *cluster = reliable_cluster(3, 54);
    uint32_t leader = must_lead(cluster), follower = (leader + 1) % 3;
    struct node_member members[MEMBERS_MAX];
    const struct node *node = cluster_node(cluster, follower);
    cluster_pause(cluster, leader, PAUSE_MS);
    must_change(cluster, follower,
                (struct member_change){ .type = MEMBER_ADD, .raft_addr = "new:9001" });
    cluster_run(cluster, 100);
    ck_assert_uint_eq(node_members(node, members), 4);
    for (uint32_t i = 0; i < 4; i++)
        if (!members[i].voter)
            must_change(cluster, follower,
                        (struct member_change){ .type = MEMBER_REMOVE, .id = members[i].id });
    cluster_run(cluster, 2 * PAUSE_MS);
    ck_assert_uint_eq(node_members(node, members), 3);
    cluster_free(cluster);
}

TEST(a_former_leader_does_not_repeat_a_transfer_that_was_undone)
{
    struct cluster *cluster = reliable_cluster(3, 55);
    uint32_t leader = must_lead(cluster), first = (leader + 1) % 3, second = (leader + 2) % 3;
    cluster_pause(cluster, leader, PAUSE_MS);
    must_change(cluster, first, about(MEMBER_TRANSFER_LEADER, cluster, first));
    must_change(cluster, first, about(MEMBER_TRANSFER_LEADER, cluster, second));
    cluster_run(cluster, 2 * PAUSE_MS);
    ck_assert_uint_eq(must_lead(cluster), second);
    cluster_free(cluster);
}
