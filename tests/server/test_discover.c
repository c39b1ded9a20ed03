/* test_discover.c - the rules of discovery: single rounds, and thousands of random scenarios with
 * changing lookups, late or lost replies, and nodes that see different sets. */
#include "tests/support/test.h"

#include <base/error_text.h>
#include <raft/raft.h>
#include <server/bootstrap/join.h>
#include <server/discovery/discover_rules.h>
#include <wire/node_identity.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- single rounds; node i listens at n<i>:1 and calls itself so */

static struct discovery discovery;
static struct round round_now;
static struct error_text why;

static void name_of(unsigned node, char *out)
{
    snprintf(out, ADDRESS_MAX + 1, "n%u:1", node);
}

static void fill(struct address_list *out, const char *nodes)
{
    out->n = 0;
    for (; *nodes != '\0'; nodes++)
        name_of((unsigned)(*nodes - '0'), out->at[out->n++]);
}

static void begin_scenario(uint32_t expect)
{
    memset(&discovery, 0, sizeof discovery);
    discovery = (struct discovery){ .raft_addr = "n1:1", .nonce = 101, .expect = expect };
}

static void see(const char *nodes)
{
    memset(&round_now, 0, sizeof round_now);
    for (; *nodes != '\0'; nodes++)
        name_of((unsigned)(*nodes - '0'), round_now.seen.at[round_now.seen.n++]);
    round_now.seen.total = round_now.seen.n;
}

static struct whois_reply *add_reply(unsigned node)
{
    struct whois_reply *reply = &round_now.replies[round_now.n++];
    *reply = (struct whois_reply){ .kind = WHOIS_WAITING,
                                   .nonce = 100 + node,
                                   .expect = discovery.expect };
    name_of(node, reply->contact);
    name_of(node, reply->raft_addr);
    if (node == 1)
        reply->set = discovery.ready;
    return reply;
}

static struct whois_reply *add_member_reply(unsigned node, const char *first)
{
    raft_id ids[MEMBERS_MAX];
    struct whois_reply *reply = add_reply(node);
    reply->kind = WHOIS_MEMBER;
    fill(&reply->set, first);
    for (uint32_t i = 0; i < reply->set.n; i++)
        ids[i] = id_of_address(reply->set.at[i]);
    reply->cluster = cluster_id_of(ids, reply->set.n);
    return reply;
}

static enum discovery_verdict decide(void)
{
    return discovery_decide(&discovery, &round_now, &why);
}

#define ck_waits(sentence)                                                                         \
    do {                                                                                           \
        ck_assert_int_eq(decide(), DISCOVERY_WAIT);                                                \
        ck_assert_msg(strstr(why.text, sentence) != NULL, "it says: %s", why.text);                \
    } while (0)

static void see_all_wait(const char *nodes, const char *ready)
{
    see(nodes);
    for (; *nodes != '\0'; nodes++) {
        struct whois_reply *reply = add_reply((unsigned)(*nodes - '0'));
        if (*nodes != '1')
            fill(&reply->set, ready);
    }
}

TEST(bootstrap_needs_two_equal_dns_lookups_and_all_nodes_ready)
{
    begin_scenario(3);
    see_all_wait("123", "");
    ck_waits("repeating the lookup");
    see_all_wait("123", "123"); /* others may be ahead */
    ck_waits("ready to form");
    ck_assert_uint_eq(discovery.ready.n, 3);
    see_all_wait("123", "");
    ck_waits("not ready for the same set");
    see_all_wait("123", "123");
    round_now.n = 2;
    ck_waits("n3:1 does not answer");
    see_all_wait("123", "123");
    ck_assert_int_eq(decide(), DISCOVERY_BOOTSTRAP);
}

TEST(a_changed_dns_result_must_be_confirmed_again)
{
    begin_scenario(2);
    see_all_wait("12", "");
    ck_waits("repeating the lookup");
    see_all_wait("13", "");
    ck_waits("repeating the lookup");
    see_all_wait("12", "");
    ck_waits("repeating the lookup");
    see_all_wait("12", "");
    ck_waits("ready to form");
}

TEST(the_reason_for_waiting_is_reported)
{
    begin_scenario(3);
    see_all_wait("1", "");
    ck_waits("1 of 3 expected");
    see_all_wait("1234", "");
    ck_waits("more than the 3 expected");
    see_all_wait("123", "");
    round_now.replies[2].kind = WHOIS_NONE;
    ck_waits("n3:1 does not answer");
    see_all_wait("234", "");
    ck_waits("none belongs to this node");
    see_all_wait("123", "");
    round_now.replies[1].expect = 5;
    ck_waits("n2:1 expects 5");
    see_all_wait("123", "");
    memcpy(round_now.replies[1].raft_addr, "n3:1", 5);
    ck_waits("two of the addresses");
}

TEST(without_an_expected_cluster_size_a_node_only_joins)
{
    begin_scenario(0);
    for (int i = 0; i < 5; i++) {
        see_all_wait("1", "");
        ck_waits("--expect=N");
    }
    see("12");
    add_reply(1);
    add_member_reply(2, "2");
    ck_assert_int_eq(decide(), DISCOVERY_JOIN);
}

TEST(a_single_node_bootstraps_only_if_one_is_expected)
{
    begin_scenario(1);
    see_all_wait("1", "");
    ck_waits("repeating the lookup");
    see_all_wait("1", "");
    ck_waits("ready to form");
    see_all_wait("1", "");
    ck_assert_int_eq(decide(), DISCOVERY_BOOTSTRAP);
}

TEST(an_existing_cluster_is_joined)
{
    begin_scenario(3);
    see("123");
    add_reply(1);
    add_reply(2);
    add_member_reply(3, "345");
    ck_assert_int_eq(decide(), DISCOVERY_JOIN);
}

TEST(a_late_initial_member_bootstraps_with_the_same_member_set)
{
    begin_scenario(3);
    see("1234"); /* what DNS shows does not matter */
    add_reply(1);
    add_member_reply(2, "123")->vacant = true;
    add_member_reply(3, "123")->vacant = true;
    add_reply(4);
    ck_waits("ready to form");
    see("1234");
    add_reply(1);
    add_member_reply(2, "123")->vacant = true;
    add_member_reply(3, "123")->vacant = true;
    ck_assert_int_eq(decide(), DISCOVERY_BOOTSTRAP);
}

TEST(a_former_member_does_not_bootstrap_again)
{
    begin_scenario(3);
    see("123");
    add_reply(1);
    add_member_reply(2, "123")->vacant = true; /* a little behind */
    add_member_reply(3, "123");
    ck_assert_int_eq(decide(), DISCOVERY_JOIN); /* which the cluster refuses: the place is taken */
}

TEST(a_ready_node_switches_member_sets_only_after_enough_others_confirm)
{
    begin_scenario(3);
    see_all_wait("123", "");
    decide();
    see_all_wait("123", "");
    decide();
    ck_assert_uint_eq(discovery.ready.n, 3);
    see_all_wait("124", "");
    decide();
    see_all_wait("124", "");
    ck_waits("the set of nodes has changed");
    ck_assert_uint_eq(discovery.ready.n, 0);
    see_all_wait("124", "123"); /* 2 may count on it still */
    ck_waits("too few of them");
    ck_assert_uint_eq(discovery.ready.n, 0);
    see_all_wait("124", "");
    ck_waits("ready to form");
    ck_assert_str_eq(discovery.ready.at[2], "n4:1");
}

/* ---- scenarios */

enum { NODES = 6, STEPS = 800, SCENARIOS = 20000 };

struct sim_node {
    struct discovery discovery;
    char raft_addr[ADDRESS_MAX + 1];
    struct round round;
    uint32_t next; /* the answer that it asks for next */
    bool begun, joined;
    struct address_list first;
    char view[8];
};

static struct sim_node players[NODES];
static uint64_t chance;
static unsigned begun_stories, promises_left;

static unsigned draw(unsigned below)
{
    chance = chance * 6364136223846793005u + 1442695040888963407u;
    return (unsigned)(chance >> 33) % below;
}

static void draw_view(struct sim_node *sim_node)
{
    static const char *const views[] = { "012", "234", "023", "124", "012", "234", "0123", "01" };
    strcpy(sim_node->view, views[draw(sizeof views / sizeof views[0])]);
}

static void add_ask(struct round *round, const char *contact)
{
    for (uint32_t i = 0; i < round->n; i++)
        if (strcmp(round->replies[i].contact, contact) == 0)
            return;
    memcpy(round->replies[round->n++].contact, contact, ADDRESS_MAX + 1);
}

static void begin_round(struct sim_node *sim_node)
{
    struct round *round = &sim_node->round;
    memset(round, 0, sizeof *round);
    for (const char *node = sim_node->view; *node != '\0'; node++)
        name_of((unsigned)(*node - '0'), round->seen.at[round->seen.n++]);
    round->seen.total = round->seen.n;
    for (uint32_t i = 0; i < round->seen.n; i++)
        add_ask(round, round->seen.at[i]);
    for (uint32_t i = 0; i < sim_node->discovery.known.n; i++)
        add_ask(round, sim_node->discovery.known.at[i]);
    sim_node->next = 0;
}

static void get_reply(const struct sim_node *asker, struct whois_reply *reply)
{
    const struct sim_node *sim_node = &players[reply->contact[1] - '0'];
    memcpy(reply->raft_addr, sim_node->raft_addr, sizeof reply->raft_addr);
    if (sim_node != asker && draw(12) == 0)
        return; /* lost */
    reply->kind = sim_node->begun || sim_node->joined ? WHOIS_MEMBER : WHOIS_WAITING;
    reply->nonce = sim_node->discovery.nonce;
    reply->expect = 3;
    reply->set = reply->kind == WHOIS_MEMBER ? sim_node->first : sim_node->discovery.ready;
    reply->vacant = reply->kind == WHOIS_MEMBER;
    if (reply->kind == WHOIS_MEMBER) {
        raft_id ids[MEMBERS_MAX];
        for (uint32_t i = 0; i < sim_node->first.n; i++)
            ids[i] = id_of_address(sim_node->first.at[i]);
        reply->cluster = cluster_id_of(ids, sim_node->first.n);
    }
}

static void step(struct sim_node *sim_node)
{
    if (sim_node->begun || sim_node->joined)
        return;
    if (sim_node->next < sim_node->round.n) {
        get_reply(sim_node, &sim_node->round.replies[sim_node->next++]);
        return;
    }
    switch (discovery_decide(&sim_node->discovery, &sim_node->round, &why)) {
    case DISCOVERY_BOOTSTRAP:
        sim_node->begun = true;
        sim_node->first = sim_node->discovery.ready;
        break;
    case DISCOVERY_JOIN:
        for (uint32_t i = 0; i < sim_node->round.n && !sim_node->joined; i++) {
            const struct whois_reply *reply = &sim_node->round.replies[i];
            sim_node->joined = reply->kind == WHOIS_MEMBER;
            sim_node->first = reply->set;
        }
        break;
    case DISCOVERY_WAIT:
        promises_left += sim_node->discovery.withdrawn.n > 0;
        break;
    }
    begin_round(sim_node);
}

static bool in_set(const struct address_list *set, const char *address)
{
    for (uint32_t i = 0; i < set->n; i++)
        if (strcmp(set->at[i], address) == 0)
            return true;
    return false;
}

static bool equal_sets(const struct address_list *a, const struct address_list *b)
{
    for (uint32_t i = 0; i < a->n; i++)
        if (!in_set(b, a->at[i]))
            return false;
    return a->n == b->n;
}

static bool alive(const struct address_list *set)
{
    unsigned n = 0;
    for (unsigned i = 0; i < NODES; i++)
        n += players[i].begun && equal_sets(&players[i].first, set);
    return n > set->n / 2;
}

static void check_scenario(unsigned scenario)
{
    for (unsigned i = 0; i < NODES; i++) {
        if (!players[i].begun || !alive(&players[i].first))
            continue;
        begun_stories += i == 2;
        ck_assert_msg(in_set(&players[i].first, players[i].raft_addr), "story %u: not its own set",
                      scenario);
        for (unsigned j = 0; j < i; j++) {
            if (!players[j].begun || equal_sets(&players[i].first, &players[j].first))
                continue;
            bool common = false;
            for (unsigned k = 0; k < NODES; k++)
                common = common || (in_set(&players[i].first, players[k].raft_addr) &&
                                    in_set(&players[j].first, players[k].raft_addr));
            ck_assert_msg(!common || !alive(&players[j].first),
                          "story %u: nodes %u and %u live in two clusters that share a node",
                          scenario, i, j);
        }
    }
}

/* Mostly views are shared. */
static void change_views(void)
{
    unsigned from = draw(NODES);
    draw_view(&players[from]);
    for (unsigned i = 0; i < NODES; i++)
        if (draw(4) != 0)
            memmove(players[i].view, players[from].view, sizeof players[i].view);
}

static void show_all(const char *view)
{
    for (unsigned i = 0; i < NODES; i++)
        strcpy(players[i].view, view);
}

TEST(two_clusters_that_share_a_node_never_both_bootstrap)
{
    begun_stories = promises_left = 0;
    for (unsigned scenario = 1; scenario <= SCENARIOS; scenario++) {
        unsigned stalled = 0;
        chance = scenario * 7919;
        memset(players, 0, sizeof players);
        for (unsigned i = 0; i < NODES; i++) {
            struct sim_node *sim_node = &players[i];
            name_of(i, sim_node->raft_addr);
            sim_node->discovery = (struct discovery){ .raft_addr = sim_node->raft_addr,
                                                      .nonce = 100 + i,
                                                      .expect = 3 };
        }
        show_all("012");
        for (unsigned i = 0; i < NODES; i++)
            begin_round(&players[i]);
        /* Quiet until `chaos_start`; then some nodes stand still while the others see other sets.
         */
        unsigned restless = 20 + draw(400), chaos_start = 20 + draw(150),
                 calm = chaos_start + 50 + draw(300);
        bool hard = draw(2) == 0;
        for (unsigned i = 0; i < STEPS; i++) {
            if (i ==
                chaos_start) /* 0 and 1 may have all the answers for 012, and 2 turns to 3 and 4 */
                stalled = hard ? 3 : draw(1U << NODES);
            if (i == calm)
                stalled = 0;
            if (i == chaos_start && hard)
                show_all("234");
            else if (i == chaos_start || (!hard && draw(restless) == 0))
                change_views();
            unsigned moves = draw(NODES);
            if ((stalled >> moves & 1) == 0)
                step(&players[moves]);
        }
        check_scenario(scenario);
    }
    ck_assert_uint_gt(begun_stories, SCENARIOS / 10); /* else nothing was shown */
    ck_assert_uint_gt(promises_left, SCENARIOS / 10);
}

TEST(a_joining_node_discovers_again_after_ten_seconds_and_two_requests_to_each_member)
{
    struct join_attempt attempt = { .n_addresses = 3, .n_requests = 6, .elapsed_ms = 9999 };
    ck_assert(!join_must_discover_again(&attempt));
    attempt.elapsed_ms++;
    ck_assert(join_must_discover_again(&attempt));
    attempt.n_unknown = 1;
    ck_assert(!join_must_discover_again(&attempt));
    attempt.n_unknown = 0;
    attempt.n_requests--;
    ck_assert(!join_must_discover_again(&attempt));
}
