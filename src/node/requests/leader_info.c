/* leader_info.c - fetches the leader's view of the cluster (OP_INFO).  The view names members only
 * by id, so a follower returns it once it has applied up to the leader's commit index. */
#include "requests.h"

#include "../health/member_health.h"
#include "../health/tolerance.h"
#include "../membership/configs.h"
#include "../peers.h"

enum { TIMEOUT_MS = 500 }; /* after this the client gets this node's own view */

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
    tolerance_judge(node, view);
}

static void info_done(struct node *node, struct op *op, enum err err)
{
    op->err = err;
    node->complete(node, op);
}

void info_submit(struct node *node, struct op *op)
{
    struct frame frame = { .type = FRAME_INFO };
    if (node->role == RAFT_LEADER) {
        op->info.view = memory_new(sizeof *op->info.view);
        fill_view(node, op->info.view);
        info_done(node, op, OK);
        return;
    }
    if (node->leader == 0 || node->leader == node->config.identity.id || node->stopping) {
        info_done(node, op, node->stopping ? ERR_SHUTTING_DOWN : ERR_NO_LEADER);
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
        info_done(node, op, is_stale ? ERR_NO_LEADER : OK);
    }
}

void info_expire(struct node *node, uint64_t now_ms)
{
    struct op_list over;
    op_list_expire(&node->infos, now_ms, false, &over);
    for (struct op *op; (op = op_list_pop(&over)) != NULL;)
        info_done(node, op, node->stopping ? ERR_SHUTTING_DOWN : ERR_NO_LEADER);
}
