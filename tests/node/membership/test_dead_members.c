/* test_dead_members.c - --remove-dead-after: first the rules as a table, then whole nodes in
 * virtual time. */
#include "tests/node/cluster.h"
#include "tests/support/test.h"

#include <base/log.h>
#include <node/membership/dead_members.h>
#include <node/shared/node_private.h>
#include <server/options/options.h>
#include <statemachine/statemachine_members.h>

#include <stdio.h>
#include <stdlib.h>

enum { DEAD_MS = 10 * 1000, LONG_MS = 2 * DEAD_MS };

static void set_log_level(void)
{
    log_set_level(getenv("NODE_LOG") != NULL ? LOG_LEVEL_DEBUG : LOG_LEVEL_ERROR);
}

TEST_SETTINGS(.before_all = set_log_level);

/* ---- the rules
 *
 * Each word of `members` is one member, and the ids count from 1.  The letters mean:
 *   v voter   l learner   r learner that is ready   a learner added in advance   w witness
 *   - down, but for 1 ms too short   + dead   ++ dead for longer   a digit: the id that it replaces
 */
static const struct {
    const char *members;
    uint32_t min_voters;
    struct dead_decision expected;
} rules[] = {
    { "v v v v", 3, { DEAD_NONE, 0, 0 } },
    { "v v v v-", 3, { DEAD_NONE, 0, 0 } },
    { "v v v v+", 3, { DEAD_REMOVE, 4, 0 } },
    /* The cluster keeps --min-voters. */
    { "v v v+", 3, { DEAD_KEEP, 3, 0 } },
    { "v v v v v+", 5, { DEAD_KEEP, 5, 0 } },
    { "v v v v v v+", 5, { DEAD_REMOVE, 6, 0 } },
    { "v v v+", 2, { DEAD_REMOVE, 3, 0 } },
    { "v v v v+", 5, { DEAD_KEEP, 4, 0 } },
    /* Only a learner that is ready, and free, replaces a voter. */
    { "v v v+ l", 3, { DEAD_KEEP, 3, 0 } },
    { "v v v+ l r", 3, { DEAD_REPLACE, 3, 5 } },
    { "v v v- r", 3, { DEAD_NONE, 0, 0 } },
    { "v v v+ r1", 3, { DEAD_KEEP, 3, 0 } },
    { "v v v v v v v+ r", 7, { DEAD_REPLACE, 7, 8 } },
    /* A requested replacement goes first, while its learner runs. */
    { "v v v v+ l4", 3, { DEAD_NONE, 0, 0 } },
    { "v v v v+ l4-", 3, { DEAD_REMOVE, 4, 0 } },
    { "v v v v+ a4", 3, { DEAD_REMOVE, 4, 0 } },
    /* Several members are dead. */
    { "v v v v+ v++", 3, { DEAD_REMOVE, 5, 0 } },
    { "v v v v++ v+ r", 5, { DEAD_REPLACE, 4, 6 } },
    { "v v v++ l+", 3, { DEAD_REMOVE, 4, 0 } },
    { "l+ v v v++", 3, { DEAD_REMOVE, 1, 0 } },
    /* Learners. */
    { "v l+", 1, { DEAD_REMOVE, 2, 0 } },
    { "v l-", 1, { DEAD_NONE, 0, 0 } },
    { "v a+", 1, { DEAD_NONE, 0, 0 } },
    /* A witness. */
    { "v v vw+", 3, { DEAD_KEEP, 3, 0 } },
    { "v v vw+ r", 3, { DEAD_KEEP, 3, 0 } },
    { "v v vw+ rw", 3, { DEAD_REPLACE, 3, 4 } },
    { "v v v+ rw", 3, { DEAD_KEEP, 3, 0 } },
    { "v v+ vw r", 3, { DEAD_REPLACE, 2, 4 } },
    { "v v v vw+", 3, { DEAD_REMOVE, 4, 0 } },
};

static struct dead_facts parse_facts(const char *members, uint32_t min_voters)
{
    struct dead_facts facts = { DEAD_MS, min_voters, .n = 1 };
    for (const char *c = members; *c != '\0'; c++) {
        if (*c == ' ')
            facts.n++;
        struct member_facts *at = &facts.at[facts.n - 1];
        at->id = facts.n;
        at->is_voter |= *c == 'v';
        at->is_witness |= *c == 'w';
        at->is_ready |= *c == 'r';
        at->has_never_joined |= *c == 'a';
        if (*c == '+' || *c == '-')
            at->down_ms += *c == '+' ? DEAD_MS : DEAD_MS - 1;
        if (*c >= '1' && *c <= '9')
            at->replaces = (raft_id)(*c - '0');
    }
    return facts;
}

TEST(the_decision_follows_the_rules)
{
    for (size_t i = 0; i < sizeof rules / sizeof *rules; i++) {
        struct dead_facts facts = parse_facts(rules[i].members, rules[i].min_voters);
        struct dead_decision got = dead_decide(&facts), expected = rules[i].expected;
        ck_assert_msg(got.action == expected.action && got.id == expected.id &&
                          got.successor == expected.successor,
                      "\"%s\": action %d for member %d, with successor %d", rules[i].members,
                      (int)got.action, (int)got.id, (int)got.successor);
        facts.dead_after_ms = 0;
        ck_assert_int_eq(dead_decide(&facts).action, DEAD_NONE);
    }
}

/* ---- whole nodes */

static struct cluster *cluster;

static void configure(struct node_config *config)
{
    config->remove_dead_after_ms = DEAD_MS;
    config->min_voters = 3;
}

static uint32_t leader(void)
{
    int i = cluster_await_leader(cluster);
    ck_assert_msg(i >= 0, "a leader within ten seconds");
    return (uint32_t)i;
}

static void start(struct cluster_options options)
{
    options.seed++;
    options.delay_min_ms = options.disk_min_ms = 1;
    options.delay_max_ms = options.disk_max_ms = 2;
    options.configure = configure;
    cluster = cluster_new(&options);
    leader();
    cluster_run(cluster, 2000);
}

static enum err request(struct member_change change)
{
    struct client_op op;
    client_change(cluster, leader(), &op, &change, 5000);
    client_wait(&op);
    cluster_run(cluster, 2000);
    return op.err;
}

static enum err add(uint32_t i, struct member_change change)
{
    change.type = MEMBER_ADD;
    change.id = cluster_id(cluster, i);
    snprintf(change.raft_addr, sizeof change.raft_addr, "%s", cluster_raft_addr(cluster, i));
    return request(change);
}

static uint32_t join(void)
{
    uint32_t i = cluster_add_joiner(cluster, leader());
    ck_assert_int_eq(add(i, (struct member_change){ 0 }), OK);
    return i;
}

static bool is_member(uint32_t i)
{
    struct node_member members[MEMBERS_MAX];
    uint32_t n = node_members(cluster_node(cluster, leader()), members);
    for (uint32_t k = 0; k < n; k++)
        if (members[k].id == cluster_id(cluster, i))
            return true;
    return false;
}

static void expect_members(uint32_t voters, uint32_t learners)
{
    struct node_member members[MEMBERS_MAX];
    uint32_t n = node_members(cluster_node(cluster, leader()), members), counted = 0;
    for (uint32_t k = 0; k < n; k++)
        counted += members[k].voter;
    ck_assert_msg(counted == voters && n - counted == learners,
                  "expected %u voters and %u learners, not %u and %u", voters, learners, counted,
                  n - counted);
}

/* Starts a cluster of three that has grown by one voter, and returns that voter. */
static uint32_t start_with_spare_voter(void)
{
    start((struct cluster_options){ .n = 3 });
    uint32_t spare = join();
    expect_members(4, 0);
    return spare;
}

/* Changes --remove-dead-after on the first `n` nodes. */
static void set_dead_after_ms(uint32_t n, uint64_t ms)
{
    for (uint32_t i = 0; i < n; i++) {
        struct node_config config = cluster_node(cluster, i)->config;
        config.remove_dead_after_ms = ms;
        node_reconfigure(cluster_node(cluster, i), &config);
    }
}

static void set_min_voters(uint32_t n, uint32_t min_voters)
{
    for (uint32_t i = 0; i < n; i++) {
        struct node_config config = cluster_node(cluster, i)->config;
        config.min_voters = min_voters;
        node_reconfigure(cluster_node(cluster, i), &config);
    }
}

static void kill_and_wait(uint32_t i)
{
    cluster_crash(cluster, i, 0);
    cluster_run(cluster, LONG_MS);
}

LOOP_TEST(all_machines_are_replaced_one_by_one_in_either_order, 0, 4)
{
    bool starts_new_first = _i % 2 == 0;
    struct client_op op;
    start((struct cluster_options){ .n = 3, .seed = (uint64_t)_i, .log_keep = _i < 2 ? 0 : 1 });
    client_put(cluster, 0, &op, "key", "kept", 5000);
    client_wait(&op);
    for (uint32_t old = 0; old < 3; old++) {
        if (starts_new_first)
            join();
        kill_and_wait(old);
        ck_assert(is_member(old) != starts_new_first);
        if (!starts_new_first)
            join();
        ck_assert(!is_member(old));
        expect_members(3, 0);
    }
    client_get(cluster, 5, &op, "key", CONSISTENCY_LINEARIZABLE, 5000);
    client_wait(&op);
    ck_assert_str_eq(op.value, "kept");
    cluster_restart(cluster, 2);
    cluster_run(cluster, 5000);
    ck_assert_msg(cluster_removed(cluster, 2) != NULL, "a node that returns learns of its removal");
    cluster_free(cluster);
}

TEST(short_outages_do_not_add_up)
{
    uint32_t spare = start_with_spare_voter();
    for (int i = 0; i < 4; i++) {
        cluster_crash(cluster, spare, 0);
        cluster_run(cluster, DEAD_MS - 1000);
        cluster_restart(cluster, spare);
        cluster_run(cluster, 1000);
    }
    expect_members(4, 0);
    cluster_free(cluster);
}

TEST(a_new_leader_waits_for_the_whole_duration)
{
    uint32_t spare = start_with_spare_voter();
    cluster_crash(cluster, spare, 0);
    cluster_run(cluster, DEAD_MS - 1000);
    ck_assert_int_eq(request((struct member_change){ .type = MEMBER_TRANSFER_LEADER }), OK);
    cluster_run(cluster, DEAD_MS - 3000);
    expect_members(4, 0);
    cluster_run(cluster, 3000);
    expect_members(3, 0);
    cluster_free(cluster);
}

TEST(a_member_that_only_the_leader_cannot_reach_stays)
{
    uint32_t spare = start_with_spare_voter(), first = leader();
    cluster_link(cluster, first, spare, false);
    cluster_link(cluster, spare, first, false);
    cluster_run(cluster, LONG_MS);
    ck_assert_uint_eq(leader(), first);
    expect_members(4, 0);
    cluster_free(cluster);
}

/* The only member that reaches the learner reports that once a second, and one report is late. */
TEST(a_report_of_life_counts_until_the_next_report_even_with_the_shortest_duration)
{
    start((struct cluster_options){ .n = 3 });
    uint32_t first = leader(), reporter = (first + 1) % 3, other = (first + 2) % 3;
    uint32_t learner = cluster_add_joiner(cluster, first);
    ck_assert_int_eq(add(learner, (struct member_change){ .stay_learner = true }), OK);
    set_dead_after_ms(3, REMOVE_DEAD_AFTER_MIN_MS);
    cluster_link(cluster, learner, first, false);
    cluster_link(cluster, learner, other, false);
    cluster_run(cluster, LONG_MS);
    cluster_link(cluster, reporter, first, false);
    cluster_run(cluster, 1000);
    cluster_link(cluster, reporter, first, true);
    cluster_run(cluster, LONG_MS);
    expect_members(3, 1);
    cluster_free(cluster);
}

TEST(a_member_whose_disk_hangs_stays)
{
    uint32_t spare = start_with_spare_voter();
    struct client_op op;
    cluster_hold_disk(cluster, spare, true);
    client_put(cluster, leader(), &op, "key", "value", 5000);
    cluster_run(cluster, LONG_MS);
    expect_members(4, 0);
    cluster_hold_disk(cluster, spare, false);
    cluster_free(cluster);
}

/* A sole voter stays the leader however long it is stalled. */
TEST(the_time_of_a_stalled_leader_does_not_count)
{
    start((struct cluster_options){ .n = 1 });
    uint32_t learner = cluster_add_joiner(cluster, 0);
    ck_assert_int_eq(add(learner, (struct member_change){ .stay_learner = true }), OK);
    cluster_isolate(cluster, learner, true);
    cluster_run(cluster, 1000);
    cluster_pause(cluster, 0, LONG_MS);
    cluster_run(cluster, LONG_MS + 1000);
    expect_members(1, 1);
    cluster_run(cluster, DEAD_MS);
    expect_members(1, 0);
    cluster_free(cluster);
}

TEST(no_member_is_removed_after_a_partition_without_a_majority)
{
    start_with_spare_voter();
    for (uint32_t i = 0; i < 4; i++)
        cluster_isolate(cluster, i, true);
    cluster_run(cluster, LONG_MS);
    for (uint32_t i = 0; i < 4; i++) {
        cluster_isolate(cluster, i, false);
        cluster_run(cluster, DEAD_MS / 2);
    }
    expect_members(4, 0);
    cluster_free(cluster);
}

TEST(a_removal_waits_for_a_majority_that_stores_entries)
{
    uint32_t spare = start_with_spare_voter(), hung = (leader() + 1) % 3;
    cluster_hold_disk(cluster, hung, true);
    cluster_crash(cluster, spare, 0);
    cluster_run(cluster, LONG_MS);
    for (uint32_t i = 0; i < 3; i++)
        ck_assert_uint_eq(cluster_node(cluster, i)->stats.dead_members_removed, 0);
    cluster_hold_disk(cluster, hung, false);
    cluster_run(cluster, LONG_MS);
    expect_members(3, 0);
    cluster_free(cluster);
}

/* A cluster that was recovered, or restored on one node, also begins with one voter. */
LOOP_TEST(an_outage_leaves_min_voters_however_the_cluster_began, 0, 2)
{
    uint32_t founders = _i == 0 ? 1 : 7;
    start((struct cluster_options){ .n = founders });
    for (uint32_t i = founders; i < 7; i++)
        join();
    set_min_voters(7, 5);
    for (uint32_t i = 4; i < 7; i++)
        cluster_crash(cluster, i, 0);
    cluster_run(cluster, LONG_MS);
    expect_members(5, 0);
    set_min_voters(4, 4);
    cluster_run(cluster, 1000);
    expect_members(4, 0);
    cluster_free(cluster);
}

TEST(a_new_witness_replaces_a_dead_witness_but_no_running_one)
{
    start((struct cluster_options){ .n = 3, .witnesses = 1 << 2 | 1 << 3 });
    uint32_t witness = cluster_add_joiner(cluster, leader());
    ck_assert_int_eq(add(witness, (struct member_change){ .witness = true }), ERR_BAD_REQUEST);
    kill_and_wait(2);
    ck_assert(is_member(2));
    ck_assert_int_eq(add(witness, (struct member_change){ .witness = true }), OK);
    cluster_run(cluster, 3000);
    ck_assert(!is_member(2));
    expect_members(3, 0);
    cluster_free(cluster);
}

TEST(a_new_member_may_have_the_address_of_a_dead_voter)
{
    start((struct cluster_options){ .n = 3 });
    struct member_change change = { .type = MEMBER_ADD };
    snprintf(change.raft_addr, sizeof change.raft_addr, "%s", cluster_raft_addr(cluster, 2));
    cluster_crash(cluster, 2, 0);
    cluster_run(cluster, 2000);
    ck_assert_int_eq(request(change), ERR_MEMBER_EXISTS);
    cluster_run(cluster, LONG_MS);
    ck_assert_int_eq(request(change), OK);
    cluster_run(cluster, LONG_MS);
    expect_members(3, 1); /* The learner was added in advance, so it does not count as dead. */
    cluster_free(cluster);
}

TEST(only_the_value_of_the_leader_counts_and_a_reload_applies_at_once)
{
    uint32_t spare = start_with_spare_voter();
    struct node *node = cluster_node(cluster, leader());
    struct node_config config = node->config;
    config.remove_dead_after_ms = 0;
    node_reconfigure(node, &config);
    kill_and_wait(spare);
    expect_members(4, 0);
    configure(&config);
    node_reconfigure(node, &config);
    cluster_run(cluster, 1000);
    expect_members(3, 0);
    ck_assert_uint_eq(node->stats.dead_members_removed, 1);
    cluster_free(cluster);
}

/* ---- a removed node learns the cause */

static void expect_cause(uint32_t i, const char *cause)
{
    cluster_restart(cluster, i);
    cluster_run(cluster, 5000);
    ck_assert_pstr_eq(cluster_removed(cluster, i), cause);
}

/* Node 3 is the witness.  It is either the removed node, or one of those that refuse it. */
LOOP_TEST(the_cause_outlasts_a_partition_and_restarts_of_the_others, 0, 8)
{
    static const char *const causes[] = { "dead", "requested", "until-restart", "replaced" };
    uint32_t how = (uint32_t)_i / 2, victim = 2 + (uint32_t)_i % 2;
    start((struct cluster_options){ .n = 4, .witnesses = 1 << 3, .log_keep = 1 });
    cluster_isolate(cluster, victim, true);
    cluster_run(cluster, how == 0 ? LONG_MS : 3000);
    /* A request for a member that is gone already changes nothing. */
    struct member_change change = { .type = how == 3 ? MEMBER_REPLACE : MEMBER_REMOVE,
                                    .id = cluster_id(cluster, victim),
                                    .new_id = cluster_id(cluster, 0),
                                    .until_restart = how == 2 };
    struct client_op op;
    client_change(cluster, leader() == 0 ? 1 : 0, &op, &change, 5000);
    client_wait(&op);
    ck_assert_int_eq(op.err, OK);
    for (uint32_t i = 0; i < 2; i++) {
        cluster_run(cluster, 3000);
        cluster_crash(cluster, i, 0);
        cluster_restart(cluster, i);
    }
    cluster_isolate(cluster, victim, false);
    expect_cause(victim, causes[how]);
    cluster_free(cluster);
}

TEST(a_node_learns_of_its_removal_although_most_of_its_voters_were_removed_too)
{
    start((struct cluster_options){ .n = 7 });
    for (uint32_t i = 3; i < 7; i++)
        kill_and_wait(i);
    expect_members(3, 0);
    expect_cause(3, "dead");
    cluster_free(cluster);
}

TEST(new_voters_prove_a_removal_only_if_the_node_has_found_two_by_itself)
{
    start((struct cluster_options){ .n = 3, .log_keep = 1 });
    for (uint32_t old = 0; old < 3; old++) {
        kill_and_wait(old);
        join();
    }
    expect_cause(0, NULL);
    struct node *node = cluster_node(cluster, 0);
    enum { ONLY_LISTED, AT_ONE_ADDRESS, AT_THEIR_OWN };
    for (int found = ONLY_LISTED; found <= AT_THEIR_OWN; found++) {
        for (uint32_t i = 3; i < 6; i++) {
            const char *own = cluster_raft_addr(cluster, i);
            node_greet_if_unknown(node, cluster_id(cluster, i), own);
            if (found != ONLY_LISTED)
                node_member_answered(node, cluster_id(cluster, i),
                                     found == AT_THEIR_OWN ? own : "liar:1");
        }
        expect_cause(0, found == AT_THEIR_OWN ? "dead" : NULL);
    }
    cluster_free(cluster);
}

/* Node 0 cannot tell node 3 from an id that node 2 has invented at its own address in DNS. */
TEST(a_member_and_a_contact_may_be_one_peer_and_prove_no_removal)
{
    start((struct cluster_options){ .n = 3, .log_keep = 1 });
    for (uint32_t old = 0; old < 2; old++) {
        kill_and_wait(old);
        join();
    }
    expect_cause(0, NULL);
    struct node *node = cluster_node(cluster, 0);
    node_greet_if_unknown(node, cluster_id(cluster, 3), cluster_raft_addr(cluster, 3));
    node_member_answered(node, cluster_id(cluster, 3), "10.0.0.1:1");
    expect_cause(0, NULL);
    node_greet_if_unknown(node, cluster_id(cluster, 3), cluster_raft_addr(cluster, 3));
    node_member_answered(node, cluster_id(cluster, 2), "10.0.0.2:1");
    expect_cause(0, "dead");
    cluster_free(cluster);
}

TEST(a_node_learns_of_a_removal_that_is_no_longer_on_record)
{
    uint32_t spare = start_with_spare_voter();
    kill_and_wait(spare);
    for (raft_id id = 1000; id < 1000 + REMOVED_MAX; id++) {
        struct member_change change = { .type = MEMBER_ADD, .id = id, .raft_addr = "absent:1" };
        ck_assert_int_eq(request(change), OK);
        change.type = MEMBER_REMOVE;
        ck_assert_int_eq(request(change), OK);
    }
    expect_cause(spare, "forgotten");
    /* As with --join, the new node sends nothing before it has been added. */
    uint32_t newcomer = cluster_add_joiner(cluster, leader());
    cluster_crash(cluster, newcomer, 0);
    ck_assert_int_eq(add(newcomer, (struct member_change){ 0 }), OK);
    expect_cause(newcomer, NULL);
    expect_members(4, 0);
    cluster_free(cluster);
}

/* ---- learners that are removed without the option */

static void start_without_the_option(uint32_t voters)
{
    start((struct cluster_options){ .n = voters });
    set_dead_after_ms(voters, 0);
}

static enum err reserve(const char *raft_addr)
{
    struct member_change change = { .type = MEMBER_ADD };
    snprintf(change.raft_addr, sizeof change.raft_addr, "%s", raft_addr);
    return request(change);
}

TEST(a_new_leader_removes_only_the_learner_that_has_never_connected)
{
    start_without_the_option(2);
    uint32_t learner = cluster_add_joiner(cluster, leader());
    ck_assert_int_eq(add(learner, (struct member_change){ .stay_learner = true }), OK);
    ck_assert_int_eq(reserve("absent:9001"), OK);
    cluster_crash(cluster, learner, 0);
    ck_assert_int_eq(request((struct member_change){ .type = MEMBER_TRANSFER_LEADER }), OK);
    cluster_run(cluster, 9 * 60 * 1000);
    expect_members(2, 2);
    cluster_run(cluster, 2 * 60 * 1000);
    expect_members(2, 1);
    ck_assert(is_member(learner));
    cluster_free(cluster);
}

TEST(a_full_cluster_refuses_a_new_member_even_at_the_address_of_a_learner)
{
    start_without_the_option(1);
    uint32_t learner = cluster_add_joiner(cluster, 0);
    ck_assert_int_eq(add(learner, (struct member_change){ .stay_learner = true }), OK);
    for (uint32_t i = 2; i < MEMBERS_MAX; i++) {
        char raft_addr[32];
        snprintf(raft_addr, sizeof raft_addr, "absent:%u", 9000 + i);
        ck_assert_int_eq(reserve(raft_addr), OK);
    }
    struct client_op op;
    struct member_change change = { .type = MEMBER_ADD };
    snprintf(change.raft_addr, sizeof change.raft_addr, "%s", cluster_raft_addr(cluster, learner));
    client_change(cluster, 0, &op, &change, 5000);
    client_wait(&op);
    ck_assert_int_eq(op.err, ERR_TOO_LARGE);
    ck_assert_str_eq(op.why, "a cluster has at most 16 members: remove one first");
    ck_assert(is_member(learner));
    cluster_free(cluster);
}
