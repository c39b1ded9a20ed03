/* leader_info.c - fetches the leader's view of the cluster (OP_INFO).  The view names members only
 * by id, so a follower returns it once it has applied up to the leader's commit index. */
#include "leader_info.h"

#include "../health/blocked_links.h"
#include "../health/member_health.h"
#include "../membership/configs.h"
#include "../op_list.h"
#include "../peers.h"

#include <holdfast/arithmetic.h>
#include <holdfast/blob.h>
#include <holdfast/configuration.h>
#include <holdfast/err.h>
#include <holdfast/leader_view.h>
#include <holdfast/limits.h>
#include <holdfast/member_report.h>
#include <holdfast/peer.h>
#include <holdfast/statemachine.h>

enum { TIMEOUT_MS = 500 }; /* after this the client gets this node's own view */

/* ---- how many voters may fail, and which may not (docs/internals/HEALTH.md).  Tries each set of
 * voters that could fail, and checks whether the rest would serve.
 *
 *     node1 (leader) ------- node2        node2 or the witness may fail: node1 keeps a majority.
 *           |                  x          node1 may not: node2 cannot get the witness's vote.
 *           +-------------- witness
 *
 * A set has one bit for each member of the view. */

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

/* Completes a view that has the members, in the core's order, and their health. */
static void judge_tolerance(const struct node *node, struct leader_view *view)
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

/* ---- the view */

static void fill_view(struct node *node, struct leader_view *view)
{
    struct raft_progress members[RAFT_MEMBERS_MAX];
    uint32_t n = raft_progress(node->raft, members);
    uint64_t now = node_now(node);
    view->term = node->term;
    view->commit = node->commit;
    view->last = raft_last_index(node->raft);
    view->n = n;
    for (uint32_t i = 0; i < n; i++) {
        struct info_member *member = &view->members[i];
        bool self = members[i].id == node->config.identity.id;
        member->id = members[i].id;
        member->voter = members[i].voter;
        member->health = health_of(node, member->id);
        member->supported = peers_supported_version(node, member->id);
        member->match = members[i].match;
        if (self)
            member->silence_ms = 0;
        else if (members[i].last_contact == 0)
            member->silence_ms = UINT64_MAX;
        else
            member->silence_ms = now - members[i].last_contact;
    }
    judge_tolerance(node, view);
}

void info_submit(struct node *node, struct op *op)
{
    struct frame frame = { .type = FRAME_INFO };
    if (node->role == RAFT_LEADER) {
        op->info.view = memory_new(sizeof *op->info.view);
        fill_view(node, op->info.view);
        node_complete(node, op, OK);
        return;
    }
    if (node->leader == 0 || node->leader == node->config.identity.id || node->modes.stopping) {
        node_complete(node, op, node->modes.stopping ? ERR_SHUTTING_DOWN : ERR_NO_LEADER);
        return;
    }
    uint64_t timeout_ms = max_u64(TIMEOUT_MS, raft_network_timeout(node->raft));
    op->deadline_ms = min_u64(op->deadline_ms, node_now(node) + timeout_ms);
    op->info.request = ++node->next_request;
    frame.request = op->info.request;
    TAILQ_INSERT_TAIL(&node->infos, op, link);
    peers_send(node, node->leader, LANE_CONTROL, false, &frame);
    node_wake(node);
}

void info_on_request(struct node *node, raft_id from, const struct frame *frame)
{
    if (node->role != RAFT_LEADER)
        return;
    struct frame reply = { .type = FRAME_INFO_REPLY, .request = frame->request };
    fill_view(node, &reply.info_reply);
    peers_send(node, from, LANE_CONTROL, true, &reply);
}

void info_on_reply(struct node *node, raft_id from, const struct frame *frame)
{
    (void)from;
    struct op *op;
    TAILQ_FOREACH (op, &node->infos, link)
        if (op->info.request == frame->request && op->info.view == NULL)
            break;
    if (op == NULL)
        return;
    op->info.view = memory_new(sizeof *op->info.view);
    *op->info.view = frame->info_reply;
    info_applied(node);
}

static bool has_same_members(const struct node *node, const struct leader_view *view)
{
    const struct configuration *own = configs_current(node);
    for (uint32_t i = 0; i < view->n; i++) {
        int slot = configuration_slot(own, view->members[i].id);
        if (slot < 0 || own->members.at[slot].voter != view->members[i].voter)
            return false;
    }
    return own->members.n == view->n;
}

void info_applied(struct node *node)
{
    struct op *op, *next;
    TAILQ_FOREACH_SAFE (op, &node->infos, link, next) {
        const struct leader_view *view = op->info.view;
        if (view == NULL ||
            (view->commit > statemachine_applied(node->sm) && !node_is_witness(node)))
            continue;
        TAILQ_REMOVE(&node->infos, op, link);
        /* A witness's roster lags until its next report, and must not pass for the leader's. */
        bool is_stale = node_is_witness(node) && !has_same_members(node, view);
        node_complete(node, op, is_stale ? ERR_NO_LEADER : OK);
    }
}

void info_expire(struct node *node, uint64_t now_ms)
{
    struct op_list over;
    op_list_expire(&node->infos, now_ms, false, &over);
    for (struct op *op; (op = op_list_pop(&over)) != NULL;)
        node_complete(node, op, node->modes.stopping ? ERR_SHUTTING_DOWN : ERR_NO_LEADER);
}
