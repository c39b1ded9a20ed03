/* leader_info.c - a follower asks the leader; the answer is served once this node has applied as
 * much, since it names members by their ids only. */
#include "clients.h"

#include "peers.h"

#include <stdlib.h>

enum { TIMEOUT_MS = 500 }; /* after this the client gets this node's own view */

/* op->node_b: the request; op->node_p: the leader's answer, while it is ahead of this node. */

static void fill_info(struct node *node, struct frame *frame)
{
    struct raft_progress members[RAFT_MEMBERS_MAX];
    uint32_t n = raft_progress(node->raft, members);
    uint64_t now = node_now(node);
    frame->type = FRAME_INFO_REPLY;
    frame->info_reply.term = node->term;
    frame->info_reply.commit = node->commit;
    frame->info_reply.last = raft_last_index(node->raft);
    frame->info_reply.n = n;
    for (uint32_t i = 0; i < n; i++) {
        struct info_member *member = &frame->info_reply.members[i];
        bool self = members[i].id == node->config.identity.id;
        member->id = members[i].id;
        member->voter = members[i].voter;
        member->match = members[i].match;
        if (self)
            member->silence_ms = 0;
        else if (members[i].last_contact == 0)
            member->silence_ms = UINT64_MAX;
        else
            member->silence_ms = now - members[i].last_contact;
    }
}

static void info_done(struct node *node, struct op *op, enum err err, const struct frame *info)
{
    void *kept = op->node_p;
    op->err = err;
    op->info = info;
    node->complete(node, op);
    free(kept);
}

void info_submit(struct node *node, struct op *op)
{
    struct frame frame = { .type = FRAME_INFO };
    op->node_p = NULL;
    if (node->role == RAFT_LEADER) {
        fill_info(node, &frame);
        info_done(node, op, OK, &frame);
        return;
    }
    if (node->leader == 0 || node->leader == node->config.identity.id || node->stopping) {
        info_done(node, op, node->stopping ? ERR_SHUTTING_DOWN : ERR_NO_LEADER, NULL);
        return;
    }
    op->deadline_ms = least(op->deadline_ms, node_now(node) + TIMEOUT_MS);
    op->node_b = ++node->next_request;
    frame.request = op->node_b;
    TAILQ_INSERT_TAIL(&node->infos, op, link);
    peers_send(node, node->leader, LANE_CONTROL, false, &frame);
    node_wake(node);
}

void info_on_request(struct node *node, raft_id from, const struct frame *frame)
{
    if (node->role != RAFT_LEADER)
        return;
    struct frame reply = { .request = frame->request };
    fill_info(node, &reply);
    peers_send(node, from, LANE_CONTROL, true, &reply);
}

void info_on_reply(struct node *node, raft_id from, const struct frame *frame)
{
    (void)from;
    struct op *op;
    TAILQ_FOREACH (op, &node->infos, link)
        if (op->node_b == frame->request && op->node_p == NULL)
            break;
    if (op == NULL)
        return;
    op->node_p = memory_new(sizeof *frame);
    *(struct frame *)op->node_p = *frame;
    info_applied(node);
}

void info_applied(struct node *node)
{
    struct op *op, *next;
    TAILQ_FOREACH_SAFE (op, &node->infos, link, next) {
        const struct frame *frame = op->node_p;
        if (frame == NULL || frame->info_reply.commit > statemachine_applied(node->sm))
            continue;
        TAILQ_REMOVE(&node->infos, op, link);
        info_done(node, op, OK, frame);
    }
}

void info_sweep(struct node *node, uint64_t now_ms)
{
    struct op_list over;
    op_list_expire(&node->infos, now_ms, false, &over);
    for (struct op *op; (op = op_list_pop(&over)) != NULL;)
        info_done(node, op, node->stopping ? ERR_SHUTTING_DOWN : ERR_NO_LEADER, NULL);
}
