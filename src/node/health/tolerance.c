/* tolerance.c - tries each set of voters that could fail, and checks whether the rest would serve.
 *
 *     node1 (leader) ------- node2        node2 or the witness may fail: node1 keeps a majority.
 *           |                  x          node1 may not: node2 cannot get the witness's vote.
 *           +-------------- witness
 *
 * A set has one bit for each member of the view. */
#include "tolerance.h"

#include "../peers.h"
#include "blocked_links.h"
#include "member_health.h"

struct graph {
    const struct raft *raft;
    uint32_t n;
    unsigned leader, witnesses;
    unsigned reaches[MEMBERS_MAX]; /* the member itself included */
};

static bool is_majority(const struct graph *graph, unsigned set)
{
    uint64_t is_missing[MEMBERS_MAX];
    for (uint32_t i = 0; i < graph->n; i++)
        is_missing[i] = !(set >> i & 1);
    return raft_majority_bound(graph->raft, is_missing) == 0;
}

/* A survivor that reaches no majority cannot be elected.  It may have the longest log, so the
 * others cannot count on its vote either.  Among those that remain, the longest log wins. */
static bool can_elect(const struct graph *graph, unsigned alive)
{
    for (unsigned before = 0; alive != before;) {
        before = alive;
        for (uint32_t i = 0; i < graph->n; i++)
            if (!(graph->witnesses >> i & 1) && !is_majority(graph, graph->reaches[i] & alive))
                alive &= ~(1u << i);
    }
    return (alive & ~graph->witnesses) != 0;
}

/* The leader reaches every member that counts. */
static bool serves(const struct graph *graph, unsigned alive)
{
    return alive & graph->leader ? is_majority(graph, alive) : can_elect(graph, alive);
}

static bool has_answer(const struct node *node, raft_id from, raft_id to)
{
    const struct peer *peer = peers_find(node, from);
    return peer == NULL || measured_round_trip_us(&peer->report.measured, to) > 0;
}

/* A round trip proves both directions, and a witness measures none.  The leader's own links are
 * part of its verdicts. */
static bool is_linked(const struct node *node, raft_id a, raft_id b)
{
    return a == b ||
           ((has_answer(node, a, b) || has_answer(node, b, a)) && !blocked_between(node, a, b));
}

/* A full member counts only if writes are refused anyway.  One that is behind never does: writes
 * would wait for it, or the witness would refuse it. */
static unsigned find_sound_voters(const struct node *node, struct leader_view *view)
{
    const struct raft_members *members = raft_members(node->raft, NULL, NULL);
    enum health worst =
        health_of_majority(node, members) == HEALTH_FULL ? HEALTH_FULL : HEALTH_DEFRAGMENTING;
    unsigned sound = 0;
    for (uint32_t i = 0; i < view->n; i++) {
        bool votes = members->at[i].voter || members->at[i].old_voter;
        view->members[i].is_weak = votes && view->members[i].health > worst;
        sound |= (unsigned)(votes && !view->members[i].is_weak) << i;
    }
    return sound;
}

void tolerance_judge(const struct node *node, struct leader_view *view)
{
    const struct raft_members *members = raft_members(node->raft, NULL, NULL);
    struct graph graph = { .raft = node->raft, .n = view->n };
    unsigned sound = find_sound_voters(node, view);
    for (uint32_t i = 0; i < view->n; i++) {
        raft_id id = members->at[i].id;
        graph.leader |= (unsigned)(id == node->config.identity.id) << i;
        graph.witnesses |= (unsigned)members->at[i].witness << i;
        for (uint32_t j = 0; j < view->n; j++)
            graph.reaches[i] |= (unsigned)is_linked(node, id, members->at[j].id) << j;
        view->members[i].cut = (uint16_t)(sound >> i & 1 ? sound & ~graph.reaches[i] : 0);
    }
    for (uint32_t i = 0; i < view->n; i++)
        view->members[i].is_needed = (sound >> i & 1) && !serves(&graph, sound & ~(1u << i));
    int fatal = serves(&graph, sound) ? VOTERS_MAX / 2 + 1 : 1; /* the fewest that stop it */
    for (unsigned failed = sound; failed != 0; failed = (failed - 1) & sound)
        if (__builtin_popcount(failed) < fatal && !serves(&graph, sound & ~failed))
            fatal = __builtin_popcount(failed);
    view->may_fail = (uint8_t)(fatal - 1);
}
