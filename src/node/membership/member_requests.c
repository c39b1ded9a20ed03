/* member_requests.c - membership changes and leadership transfers.  A request is forwarded to the
 * leader, starts there, and completes when its result is applied.
 *
 * A request describes a target state, so it is idempotent: if the leader fails, it is resent to the
 * next one. */
#include "membership.h"

#include "../peers.h"
#include "../replication/raft_core.h"
#include "configs.h"

enum { CHANGES_MAX = 64 }; /* pending requests; more are refused */

/* `why`: a message, or "". */
static void finish(struct node *node, struct op *op, enum err err, enum outcome outcome,
                   const char *why)
{
    TAILQ_REMOVE(&node->changes, op, link);
    node->n_changes--;
    op->err = err;
    op->outcome = outcome;
    op_set_why(op, err != OK && why[0] != '\0' ? why : NULL);
    node->complete(node, op);
}

static void set_configuration(struct op *op, const struct configuration *configuration)
{
    op->change.configuration = memory_new(sizeof *configuration);
    *op->change.configuration = *configuration;
}

static void succeed(struct node *node, struct op *op)
{
    set_configuration(op, configs_current(node));
    finish(node, op, OK, OUTCOME_APPLIED, "");
}

static void refuse(struct node *node, struct op *op, enum err err, const char *why)
{
    finish(node, op, err, OUTCOME_NOT_APPLIED, why);
}

void change_submit(struct node *node, struct op *op)
{
    op->change.stage = CHANGE_WAITING;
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
static bool start_transfer(struct node *node, struct op *op, raft_id to, uint64_t now_ms)
{
    if (!core_transfer_leadership(node, to))
        return false;
    op->change.stage = CHANGE_TRANSFERRING;
    op->change.old_leader = node->config.identity.id;
    op->change.transfer_until_ms = now_ms + 2 * raft_commit_timeout(node->raft);
    return true;
}

static void begin_transfer(struct node *node, struct op *op, uint64_t now_ms)
{
    raft_id to = op->change.request->id;
    if (to == node->config.identity.id)
        succeed(node, op);
    else if (to != 0 && configuration_slot(configs_current(node), to) < 0)
        refuse(node, op, ERR_NO_MEMBER, "");
    else if (to != 0 && !configs_is_voter(node, to))
        refuse(node, op, ERR_BAD_REQUEST, "a learner cannot lead: promote it first");
    else if (start_transfer(node, op, to, now_ms) || node->role != RAFT_LEADER)
        return;
    else if (configs_single(node))
        refuse(node, op, ERR_BAD_REQUEST, "there is no other voter");
    else
        refuse(node, op, ERR_CHANGE_UNDER_WAY, "a leadership transfer is in progress");
}

static void await_applied(struct node *node, struct op *op)
{
    op->change.stage = CHANGE_PROPOSED;
    op->change.index = configs_last_index(node);
}

static void begin_change(struct node *node, struct op *op, uint64_t now_ms)
{
    static struct plan plan;
    const struct member_change *change = op->change.request;
    if (op->change.stage != CHANGE_ASKING) {
        op->change.stage = CHANGE_ASKING;
        op->change.asked_ms = now_ms;
    }
    bool over = now_ms >= op->change.asked_ms + 2 * raft_commit_timeout(node->raft);
    enum err err = plan_change(node, &plan, change);
    /* A node that lost its disk a moment ago still counts as alive at its own address. */
    if (err == ERR_MEMBER_EXISTS && !over && plan_has_learner_at(node, change->raft_addr))
        return;
    if (err == OK && plan.satisfied) { /* done, or about to be */
        await_applied(node, op);
        return;
    }
    if (err == OK && !plan_can_propose(node))
        err = ERR_CHANGE_UNDER_WAY;
    if (err != OK) {
        refuse(node, op, err, plan.why);
        return;
    }
    /* Each member must answer a new heartbeat, so that one that just died is not counted.  Force
     * does not override this: without a majority of the new voters nothing could commit, not even a
     * rollback. */
    err = plan_check_quorum(node, &plan, op->change.asked_ms);
    if (err != OK) {
        if (over)
            refuse(node, op, err, plan.why);
        return;
    }
    /* A leader that is being removed transfers leadership first, to avoid an election timeout. */
    if (plan_removes_self(node, &plan) && start_transfer(node, op, 0, now_ms))
        return;
    enum raft_status status = plan_propose(node, &plan);
    if (status == RAFT_OK)
        await_applied(node, op);
    else if (status == RAFT_INVALID)
        refuse(node, op, ERR_TOO_LARGE, "too many old and new members for a single change");
    /* else retry later: nothing of this term is committed yet, or a transfer is in progress */
}

static void check_proposed(struct node *node, struct op *op)
{
    const struct config_at *applied = &node->configs->at[0];
    bool committed;
    raft_members(node->raft, NULL, &committed);
    if (applied->index >= op->change.index && !applied->configuration.members.joint && committed)
        succeed(node, op);
}

static void check_transfer(struct node *node, struct op *op, uint64_t now_ms)
{
    const struct member_change *change = op->change.request;
    if (node->leader != 0 && node->leader != op->change.old_leader) {
        if (change->type != MEMBER_LEAD) {
            op->change.stage = CHANGE_WAITING; /* resend to the new leader */
        } else if (change->id == 0 || change->id == node->leader) {
            succeed(node, op);
        } else {
            refuse(node, op, ERR_TIMEOUT, "another node has since become the leader");
        }
    } else if (now_ms >= op->change.transfer_until_ms && node->role == RAFT_LEADER) {
        refuse(node, op, ERR_TIMEOUT,
               "the leadership transfer timed out; the leader stays the same");
    }
}

/* ---- on followers */

static void forward(struct node *node, struct op *op, uint64_t now_ms)
{
    struct peer *leader = peers_find(node, node->leader);
    if (leader == NULL || leader->silent)
        return;
    struct frame frame = { .type = FRAME_CHANGE, .request = ++node->next_request };
    frame.change.timeout_ms = op_time_left(op, now_ms);
    frame.change.term = node->term;
    frame.change.change = *op->change.request;
    op->change.stage = CHANGE_FORWARDED;
    op->change.forwarded = (struct forwarded) { node->leader, frame.request };
    peers_send(node, node->leader, LANE_BULK, false, &frame);
}

static struct op *forwarded(struct node *node, raft_id to, uint64_t request)
{
    struct op *op;
    TAILQ_FOREACH (op, &node->changes, link)
        if (op->change.stage == CHANGE_FORWARDED && op->change.forwarded.leader == to &&
            op->change.forwarded.request == request)
            return op;
    return NULL;
}

void change_on_unsent(struct node *node, raft_id to, uint64_t request)
{
    struct op *op = forwarded(node, to, request);
    if (op != NULL)
        op->change.stage = CHANGE_WAITING;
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
        op->change.stage = CHANGE_WAITING; /* retried in a later iteration, to avoid ping-pong */
        return;
    }
    if (err == OK && configuration_decode(frame->change_reply.configuration, &configuration) != OK)
        err = ERR_INTERNAL;
    char why[CHANGE_WHY_MAX + 1] = "";
    slice_copy(why, frame->change_reply.why);
    if (err == OK)
        set_configuration(op, &configuration);
    finish(node, op, err, outcome, why);
}

/* ---- work per loop iteration */

/* Requests sent to the old leader are resent. */
void change_new_leader(struct node *node)
{
    struct op *op;
    TAILQ_FOREACH (op, &node->changes, link) {
        bool lost =
            (op->change.stage == CHANGE_FORWARDED && op->change.forwarded.leader != node->leader) ||
            ((op->change.stage == CHANGE_PROPOSED || op->change.stage == CHANGE_ASKING) &&
             node->role != RAFT_LEADER);
        bool any_other = op->change.request->type == MEMBER_LEAD && op->change.request->id == 0;
        if (!lost || node->leader == 0)
            continue;
        /* A transfer to any other voter must not be requested twice. */
        op->change.stage = any_other ? CHANGE_TRANSFERRING : CHANGE_WAITING;
        op->change.old_leader = op->change.forwarded.leader;
    }
}

void change_run(struct node *node)
{
    uint64_t now_ms = node->now_ms;
    struct op *op, *next;
    TAILQ_FOREACH_SAFE (op, &node->changes, link, next) {
        if (op->change.stage == CHANGE_TRANSFERRING)
            check_transfer(node, op, now_ms);
        else if (op->change.stage == CHANGE_PROPOSED)
            check_proposed(node, op);
        else if (op->change.stage == CHANGE_WAITING && node->role != RAFT_LEADER)
            forward(node, op, now_ms);
        else if (op->change.stage == CHANGE_WAITING && op->change.request->type == MEMBER_LEAD)
            begin_transfer(node, op, now_ms);
        else if (node->role == RAFT_LEADER && op->change.stage != CHANGE_FORWARDED)
            begin_change(node, op, now_ms);
    }
}

void change_sweep(struct node *node, uint64_t now_ms)
{
    struct op *op, *next;
    TAILQ_FOREACH_SAFE (op, &node->changes, link, next) {
        if (op->deadline_ms > now_ms)
            continue;
        bool begun = op->change.stage != CHANGE_WAITING && op->change.stage != CHANGE_ASKING;
        enum err err = node->stopping ? ERR_SHUTTING_DOWN : begun ? ERR_TIMEOUT : ERR_NO_LEADER;
        finish(node, op, err, begun ? OUTCOME_UNKNOWN : OUTCOME_NOT_APPLIED, "");
    }
}
