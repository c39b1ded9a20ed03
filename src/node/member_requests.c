/* member_requests.c - membership changes and leadership transfers.  A request is forwarded to the
 * leader, starts there, and completes when its result is applied.
 *
 * A request describes a target state, so it is idempotent: if the leader fails, it is resent to the
 * next one. */
#include "membership.h"

#include "configs.h"
#include "core.h"
#include "peers.h"

#include <stdlib.h>

enum { CHANGES_MAX = 64 }; /* pending requests; more are refused */

enum { /* op->node_state */
    CHANGE_WAITING,   /* for a leader, or for its turn */
    CHANGE_ASKING,    /* waits for members to respond; op->node_b: start time */
    CHANGE_PROPOSED,  /* op->node_a: the entry that began it */
    CHANGE_FORWARDED, /* op->node_a: the leader; op->node_b: request */
    CHANGE_HANDING,   /* op->node_a: the outgoing leader; op->node_b: deadline */
};

/* op->node_p: a copy of what is asked for. */
static struct member_change *change_of(const struct op *op)
{
    return op->node_p;
}

/* `why`: a sentence, or "". */
static void end(struct node *node, struct op *op, enum err err, enum outcome outcome,
                const char *why)
{
    TAILQ_REMOVE(&node->changes, op, link);
    node->n_changes--;
    free(op->node_p);
    op->err = err;
    op->outcome = outcome;
    op->why = err != OK && why[0] != '\0' ? why : NULL;
    if (err != OK)
        op->configuration = NULL;
    node->complete(node, op);
}

static void succeed(struct node *node, struct op *op)
{
    op->configuration = configs_current(node);
    end(node, op, OK, OUTCOME_APPLIED, "");
}

static void refuse(struct node *node, struct op *op, enum err err, const char *why)
{
    end(node, op, err, OUTCOME_NOT_APPLIED, why);
}

void change_submit(struct node *node, struct op *op)
{
    struct member_change *change = memory_new(sizeof *change);
    if (op->type == OP_CHANGE)
        *change = *op->change;
    else
        *change = (struct member_change){ .type = MEMBER_LEAD, .id = op->target };
    op->node_p = change;
    op->node_state = CHANGE_WAITING;
    TAILQ_INSERT_TAIL(&node->changes, op, link);
    node->n_changes++;
    if (node->stopping || node->removed)
        refuse(node, op, ERR_SHUTTING_DOWN, "");
    else if (node->n_changes > CHANGES_MAX)
        refuse(node, op, ERR_OVERLOADED, "");
    else
        node_wake(node);
}

/* ---- on the leader */

/* True: a transfer to `to` (0: any voter) has started; the request continues after it. */
static bool hand_over(struct node *node, struct op *op, raft_id to, uint64_t now_ms)
{
    if (!core_hand_over(node, to))
        return false;
    op->node_state = CHANGE_HANDING;
    op->node_a = node->config.identity.id;
    op->node_b = now_ms + 2 * (uint64_t)node->config.election_max_ms;
    return true;
}

static void begin_lead(struct node *node, struct op *op, uint64_t now_ms)
{
    raft_id to = change_of(op)->id;
    if (to == node->config.identity.id)
        succeed(node, op);
    else if (to != 0 && configuration_place(configs_current(node), to) < 0)
        refuse(node, op, ERR_NO_MEMBER, "");
    else if (to != 0 && !configs_is_voter(node, to))
        refuse(node, op, ERR_BAD_REQUEST, "a learner cannot lead: promote it first");
    else if (hand_over(node, op, to, now_ms) || node->role != RAFT_LEADER)
        return;
    else if (configs_single(node))
        refuse(node, op, ERR_BAD_REQUEST, "there is no other voter");
    else
        refuse(node, op, ERR_CHANGE_UNDER_WAY, "a leadership transfer is in progress");
}

static void await_applied(struct node *node, struct op *op)
{
    op->node_state = CHANGE_PROPOSED;
    op->node_a = configs_last_index(node);
}

static void begin_change(struct node *node, struct op *op, uint64_t now_ms)
{
    static struct plan plan;
    const struct member_change *change = change_of(op);
    if (op->node_state != CHANGE_ASKING) {
        op->node_state = CHANGE_ASKING;
        op->node_b = now_ms;
    }
    bool over = now_ms >= op->node_b + 2 * (uint64_t)node->config.election_max_ms;
    enum err err = plan_change(node, &plan, change);
    /* A node that lost its disk a moment ago still counts as alive at its own address. */
    if (err == ERR_MEMBER_EXISTS && !over && plan_learner_at(node, change->raft_addr))
        return;
    if (err == OK && plan.satisfied) { /* done, or about to be */
        await_applied(node, op);
        return;
    }
    if (err == OK && !plan_may_begin(node))
        err = ERR_CHANGE_UNDER_WAY;
    if (err != OK) {
        refuse(node, op, err, plan.why);
        return;
    }
    /* Each member must answer a new heartbeat, so that one that just died is not counted.  Force
     * does not override this: without a majority of the new voters nothing could commit, not even a
     * rollback. */
    err = plan_check_quorum(node, &plan, op->node_b);
    if (err != OK) {
        if (over)
            refuse(node, op, err, plan.why);
        return;
    }
    /* A leader that is being removed transfers leadership first, to avoid an election timeout. */
    if (plan_removes_self(node, &plan) && hand_over(node, op, 0, now_ms))
        return;
    enum raft_status status = plan_propose(node, &plan);
    if (status == RAFT_OK)
        await_applied(node, op);
    else if (status == RAFT_INVALID)
        refuse(node, op, ERR_TOO_LARGE, "too many old and new members for a single change");
    /* else retry later: nothing of this term is committed yet, or a transfer is in progress */
}

static void look_at_proposed(struct node *node, struct op *op)
{
    const struct config_at *applied = &node->configs->at[0];
    bool committed;
    raft_members(node->raft, NULL, &committed);
    if (applied->index >= op->node_a && !applied->configuration.members.joint && committed)
        succeed(node, op);
}

static void look_at_handing(struct node *node, struct op *op, uint64_t now_ms)
{
    const struct member_change *change = change_of(op);
    if (node->leader != 0 && node->leader != op->node_a) {
        if (change->type != MEMBER_LEAD) {
            op->node_state = CHANGE_WAITING; /* resend to the new leader */
        } else if (change->id == 0 || change->id == node->leader) {
            succeed(node, op);
        } else {
            refuse(node, op, ERR_TIMEOUT, "another node has since become the leader");
        }
    } else if (now_ms >= op->node_b && node->role == RAFT_LEADER) {
        refuse(node, op, ERR_TIMEOUT,
               "the leadership transfer timed out; the leader stays the same");
    }
}

/* ---- on followers */

static void hand_on(struct node *node, struct op *op, uint64_t now_ms)
{
    struct peer *leader = peers_find(node, node->leader);
    if (op->local_only && node->role != RAFT_LEADER) {
        refuse(node, op, ERR_NO_LEADER, "");
        return;
    }
    if (leader == NULL || leader->silent)
        return;
    struct frame frame = { .type = FRAME_CHANGE, .request = ++node->next_request };
    frame.change.timeout_ms = op_time_left(op, now_ms);
    frame.change.term = node->term;
    frame.change.change = *change_of(op);
    op->node_state = CHANGE_FORWARDED;
    op->node_a = node->leader;
    op->node_b = frame.request;
    peers_send(node, node->leader, LANE_BULK, false, &frame);
}

static struct op *forwarded(struct node *node, raft_id to, uint64_t request)
{
    struct op *op;
    TAILQ_FOREACH (op, &node->changes, link)
        if (op->node_state == CHANGE_FORWARDED && op->node_a == to && op->node_b == request)
            return op;
    return NULL;
}

void change_on_unsent(struct node *node, raft_id to, uint64_t request)
{
    struct op *op = forwarded(node, to, request);
    if (op != NULL)
        op->node_state = CHANGE_WAITING;
}

void change_on_reply(struct node *node, raft_id from, const struct frame *frame)
{
    static struct configuration configuration;
    struct op *op = forwarded(node, from, frame->request);
    if (op == NULL)
        return;
    enum err err = frame->change_reply.err;
    enum outcome outcome = frame->change_reply.outcome;
    if (err == ERR_NO_LEADER && outcome == OUTCOME_NOT_APPLIED) {
        op->node_state = CHANGE_WAITING; /* retried in a later turn, to avoid ping-pong */
        return;
    }
    if (err == OK && configuration_decode(frame->change_reply.configuration, &configuration) != OK)
        err = ERR_INTERNAL;
    char why[CHANGE_WHY_MAX + 1] = "";
    slice_copy(why, frame->change_reply.why);
    op->configuration = &configuration;
    end(node, op, err, outcome, why);
}

/* ---- turns */

/* Requests sent to the old leader are resent. */
void change_new_leader(struct node *node)
{
    struct op *op;
    TAILQ_FOREACH (op, &node->changes, link) {
        bool lost = (op->node_state == CHANGE_FORWARDED && op->node_a != node->leader) ||
                    ((op->node_state == CHANGE_PROPOSED || op->node_state == CHANGE_ASKING) &&
                     node->role != RAFT_LEADER);
        bool any_other = change_of(op)->type == MEMBER_LEAD && change_of(op)->id == 0;
        if (lost && node->leader != 0) /* "let another one lead" must not be asked twice */
            op->node_state = any_other ? CHANGE_HANDING : CHANGE_WAITING;
    }
}

void change_run(struct node *node, uint64_t now_ms)
{
    struct op *op, *next;
    TAILQ_FOREACH_SAFE (op, &node->changes, link, next) {
        if (op->node_state == CHANGE_HANDING)
            look_at_handing(node, op, now_ms);
        else if (op->node_state == CHANGE_PROPOSED)
            look_at_proposed(node, op);
        else if (op->node_state == CHANGE_WAITING && node->role != RAFT_LEADER)
            hand_on(node, op, now_ms);
        else if (op->node_state == CHANGE_WAITING && change_of(op)->type == MEMBER_LEAD)
            begin_lead(node, op, now_ms);
        else if (node->role == RAFT_LEADER && op->node_state != CHANGE_FORWARDED)
            begin_change(node, op, now_ms);
    }
}

void change_sweep(struct node *node, uint64_t now_ms)
{
    struct op *op, *next;
    TAILQ_FOREACH_SAFE (op, &node->changes, link, next) {
        if (op->deadline_ms > now_ms)
            continue;
        bool begun = op->node_state != CHANGE_WAITING && op->node_state != CHANGE_ASKING;
        enum err err = node->stopping ? ERR_SHUTTING_DOWN : begun ? ERR_TIMEOUT : ERR_NO_LEADER;
        end(node, op, err, begun ? OUTCOME_UNKNOWN : OUTCOME_NOT_APPLIED, "");
    }
}
