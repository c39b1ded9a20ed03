/* change_requests.c - carries out requests to change the members or to transfer leadership.
 *
 * A follower forwards the request to the leader. The leader checks that enough members are alive,
 * proposes the new configuration, and completes the request when that configuration is applied.
 * `enum change_stage` in op.h lists the stages.
 *
 * A request describes the desired result, such as "X is not a member", so it is safe to repeat. If
 * the leader fails, the request is sent again to the next leader. A failure of that attempt says
 * nothing about the first one, so the outcome is then unknown.
 *
 * Only the node that has the client sends a request again. A former leader cannot know whether the
 * request is still open: the client may have had its answer, and may have undone the change. */
#include <node/membership/change_requests.h>

#include <auth/auth.h>
#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <node/health/leadership.h>
#include <node/health/member_health.h>
#include <node/membership/member_plan.h>
#include <node/op_list.h>
#include <node/shared/configs.h>
#include <node/shared/modes.h>
#include <node/shared/peers.h>
#include <peer/peer.h>
#include <statemachine/statemachine.h>
#include <wire/command/command_result.h>
#include <wire/configuration.h>
#include <wire/member_change.h>
#include <wire/member_report.h>

#include <stdio.h>

/* Completes the request. `why` is a message that explains an error, or "" if there is none. */
static void finish(struct node *node, struct op *op, enum err err, enum outcome outcome,
                   const char *why)
{
    TAILQ_REMOVE(&node->changes, op, link);
    node->n_changes--;
    op->outcome = err != OK && op->change.may_be_in_log ? OUTCOME_UNKNOWN : outcome;
    op_set_why(op, err != OK && why[0] != '\0' ? why : NULL);
    node_complete(node, op, err);
}

static void set_result(struct op *op, const struct configuration *configuration, raft_id leader)
{
    op->change.leader = leader;
    op->change.configuration = memory_new(sizeof *configuration);
    *op->change.configuration = *configuration;
}

static void succeed(struct node *node, struct op *op)
{
    set_result(op, configs_current(node), node->leader);
    finish(node, op, OK, OUTCOME_APPLIED, "");
}

static void refuse(struct node *node, struct op *op, enum err err, const char *why)
{
    finish(node, op, err, OUTCOME_NOT_APPLIED, why);
}

void change_submit(struct node *node, struct op *op)
{
    op->change.stage = CHANGE_WAITING;
    op->change.may_be_in_log = false;
    TAILQ_INSERT_TAIL(&node->changes, op, link);
    node->n_changes++;
    if (node_is_exiting(node))
        refuse(node, op, ERR_SHUTTING_DOWN, "");
    else if (node->n_changes > CHANGES_MAX)
        refuse(node, op, ERR_OVERLOADED, "");
    else
        node_wake(node);
}

/* ---- on the leader */

/* Returns true if the node that accepted `op` checked no credential, because authentication was off
 * there.  That node may have missed that authentication was turned on.  So the leader must refuse
 * the request if authentication is on in the leader's state. */
static bool is_unchecked(const struct op *op)
{
    return op->credential.kind == CREDENTIAL_UNCHECKED;
}

/* Returns true if this leader has not applied all entries of earlier terms yet.  The leader then
 * cannot be sure that authentication is off: one of those entries may have turned it on, and may
 * already have been acknowledged to a client. */
static bool has_inherited_backlog(const struct node *node)
{
    raft_index next = statemachine_applied(node->sm) + 1;
    return next <= raft_last_index(node->raft) && raft_term_at(node->raft, next) < node->term;
}

/* Records that the leader has begun to work on `op`, unless that is already recorded. */
static void start_grace_period(struct node *node, struct op *op, uint64_t now_ms)
{
    if (op->change.stage == CHANGE_CHECKING_QUORUM)
        return;
    op->change.stage = CHANGE_CHECKING_QUORUM;
    op->change.asked_ms = now_ms;
    op->change.index = raft_last_index(node->raft) + 1;
}

/* The leader may refuse a request such as a leadership transfer if it has not heard from the
 * members that the request needs.  But such a member may only just have started, or its answer may
 * be on its way.  So the leader waits a while before it refuses.
 *
 * Returns true once that wait is over for `op`.  The wait begins with start_grace_period.  It lasts
 * twice raft_commit_timeout, but at most half of the request's remaining time. */
static bool is_grace_period_over(const struct node *node, const struct op *op, uint64_t now_ms)
{
    uint64_t until_ms = op->change.asked_ms + 2 * raft_commit_timeout(node->raft);
    uint64_t halfway_ms = op->change.asked_ms / 2 + op->deadline_ms / 2;
    return now_ms >= min_u64(until_ms, halfway_ms);
}

static void await_transfer(struct node *node, struct op *op, uint64_t now_ms)
{
    op->change.stage = CHANGE_TRANSFERRING;
    op->change.old_leader = node->config.identity.id;
    op->change.transfer_until_ms = now_ms + 2 * raft_commit_timeout(node->raft);
}

static void refuse_transfer(struct node *node, struct op *op, raft_id to)
{
    char why[CHANGE_WHY_MAX] =
        "too few voters are healthy to elect another leader (see holdfast member list)";
    if (to != 0 && health_of(node, to) > HEALTH_FULL)
        snprintf(why, sizeof why, "that member cannot lead now (%s)",
                 health_name(health_of(node, to)));
    refuse(node, op, ERR_QUORUM_AT_RISK, why);
}

static void stay_leader(struct node *node, struct op *op)
{
    node->chosen_leader_term = node->term;
    succeed(node, op);
}

static void begin_transfer(struct node *node, struct op *op, uint64_t now_ms)
{
    raft_id to = op->change.request->id;
    const struct peer *peer = peers_find(node, to);
    if (to == node->config.identity.id)
        stay_leader(node, op);
    else if (to != 0 && configuration_slot(configs_current(node), to) < 0)
        refuse(node, op, ERR_NO_MEMBER, "");
    else if (peer != NULL && peer->witness)
        refuse(node, op, ERR_BAD_REQUEST, "a witness cannot lead: it has no data");
    else if (to != 0 && !configs_is_voter(node, to))
        refuse(node, op, ERR_BAD_REQUEST, "a learner cannot lead: promote it first");
    else if (configs_is_sole_voter(node))
        refuse(node, op, ERR_BAD_REQUEST, "there is no other voter with data");
    else if (raft_transfer_target(node->raft) != 0)
        refuse(node, op, ERR_CHANGE_UNDER_WAY, "a leadership transfer is in progress");
    else if (leadership_yield(node, (struct yield){ YIELD_REQUESTED, .id = to }) != 0)
        await_transfer(node, op, now_ms);
    else if (is_grace_period_over(node, op, now_ms))
        refuse_transfer(node, op, to);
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
    bool is_wait_over = is_grace_period_over(node, op, now_ms);
    bool awaits_answers = false;
    enum err err = change->type == MEMBER_FINALIZE
                       ? plan_finalize(node, &plan, op->change.asked_ms, &awaits_answers)
                       : plan_change(node, &plan, change);
    if (awaits_answers && !is_wait_over)
        return;
    /* If the latest configuration already satisfies the request, just wait until it is applied. */
    if (err == OK && plan.satisfied) {
        await_applied(node, op);
        return;
    }
    if (err == OK && !plan_can_propose(node))
        err = ERR_CHANGE_UNDER_WAY;
    /* Check that a majority of the new voters is available, even if the change is forced.  Without
     * that majority nothing could be committed any more, not even an entry that undoes the
     * change. */
    if (err == OK)
        err = plan_check_quorum(node, &plan, op->change.index);
    bool removes_last_voter = change->type == MEMBER_REMOVE && configs_is_sole_voter(node) &&
                              change->id == node->config.identity.id;
    /* Two errors may go away after a short wait:
     *   - ERR_QUORUM_AT_RISK, because the voters that have not answered may still do so.  Waiting
     *     cannot help if the change removes the only voter.
     *   - ERR_MEMBER_EXISTS, if a learner has just lost its disk and is rejoining under a new id.
     *     Its old membership has the same address, and conflicts with the new one until the leader
     *     notices that the old member is down. */
    bool is_transient = (err == ERR_QUORUM_AT_RISK && !removes_last_voter) ||
                        (err == ERR_MEMBER_EXISTS && plan_has_learner_at(node, change->raft_addr));
    if (is_transient && !is_wait_over) {
        plan_append_noop(node, op->change.index);
        return;
    }
    if (err != OK) {
        op->change.unhealthy = plan.unhealthy;
        refuse(node, op, err, plan.why);
        return;
    }
    if (plan_transfer_if_leaving(node, &plan)) {
        await_transfer(node, op, now_ms);
        return;
    }
    static_assert(MEMBERS_MAX == 16, "a refusal below names the limit");
    enum raft_status status = plan_propose(node, &plan);
    if (status == RAFT_OK)
        await_applied(node, op);
    else if (status == RAFT_INVALID)
        refuse(node, op, ERR_TOO_LARGE,
               "a change may involve at most 16 old and new members together");
    /* Any other status leaves the request pending, and the next iteration of the event loop
     * proposes the change again.  For example, the Raft core is busy during a leadership transfer.
     * It is also busy until the leader has committed an entry of its own term. */
}

/* Starts or continues a request on the leader.  Every kind of request passes through here, so that
 * a request without a checked credential has no effect until the leader knows that authentication
 * is off. */
static void begin_request(struct node *node, struct op *op, uint64_t now_ms)
{
    start_grace_period(node, op, now_ms);
    if (is_unchecked(op) && node->auth_enabled)
        refuse(node, op, ERR_UNAUTHENTICATED, "");
    else if (is_unchecked(op) && has_inherited_backlog(node))
        return; /* The request stays pending, and change_run tries it again. */
    else if (op->change.request->type == MEMBER_TRANSFER_LEADER)
        begin_transfer(node, op, now_ms);
    else
        begin_change(node, op, now_ms);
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
        bool removes_old_leader = change->type != MEMBER_TRANSFER_LEADER;
        if (removes_old_leader) {
            /* The old leader has handed over the leadership because this request removes it.  Start
             * the request over, so that the new leader does the removal. */
            op->change.stage = CHANGE_WAITING;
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
    if (op->change.is_from_follower) {
        refuse(node, op, ERR_NO_LEADER, "");
        return;
    }
    if (!peers_can_forward(node))
        return;
    struct frame frame = { .type = FRAME_CHANGE, .request = ++node->next_request };
    frame.change.timeout_ms = op_time_left(op, now_ms);
    frame.change.term = node->term;
    frame.change.change = *op->change.request;
    frame.change.is_unchecked = is_unchecked(op);
    op->change.stage = CHANGE_FORWARDED;
    op->change.forwarded = (struct forwarded){ node->leader, node->term, frame.request };
    peers_send(node, node->leader, LANE_BULK, &frame);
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
    if (err == ERR_NO_LEADER) {
        op->change.may_be_in_log |= outcome != OUTCOME_NOT_APPLIED;
        peers_pause_forwarding(node, from, op->change.forwarded.term, err);
        op->change.stage = CHANGE_WAITING;
        return;
    }
    if (err == OK && configuration_decode(frame->change_reply.configuration, &configuration) != OK)
        err = ERR_INTERNAL;
    char why[CHANGE_WHY_MAX + 1] = "";
    slice_copy(why, frame->change_reply.why);
    if (err == OK)
        set_result(op, &configuration, frame->change_reply.member);
    else
        op->change.unhealthy = frame->change_reply.member;
    finish(node, op, err, outcome, why);
}

/* ---- work per loop iteration */

void change_new_leader(struct node *node)
{
    struct op *op;
    TAILQ_FOREACH (op, &node->changes, link) {
        enum change_stage stage = op->change.stage;
        bool is_other_leader = op->change.forwarded.leader != node->leader;
        bool went_to_old_leader =
            stage == CHANGE_FORWARDED && op->change.forwarded.term != node->term;
        bool was_begun_here = stage == CHANGE_PROPOSED || stage == CHANGE_CHECKING_QUORUM;
        bool lost = went_to_old_leader || (was_begun_here && node->role != RAFT_LEADER);
        bool wants_any_new_leader =
            op->change.request->type == MEMBER_TRANSFER_LEADER && op->change.request->id == 0;
        if (!lost || node->leader == 0)
            continue;
        op->change.may_be_in_log |= stage != CHANGE_CHECKING_QUORUM;
        /* Most requests start over with the new leader.  But a leadership transfer that names no
         * target has already got what it wanted, and repeating it would change the leader again.
         * So move such a request to CHANGE_TRANSFERRING, where check_transfer reports success. */
        op->change.stage =
            wants_any_new_leader && is_other_leader ? CHANGE_TRANSFERRING : CHANGE_WAITING;
        op->change.old_leader = op->change.forwarded.leader;
    }
}

/* Returns true if the request has so far only waited for a leader. */
static bool is_untried(const struct op *op)
{
    return op->change.stage == CHANGE_WAITING && op->change.asked_ms == 0 &&
           !op->change.may_be_in_log;
}

void change_run(struct node *node)
{
    uint64_t now_ms = node->now_ms;
    struct op *op, *next;
    TAILQ_FOREACH_SAFE (op, &node->changes, link, next) {
        if (is_untried(op) && op->cancelled)
            refuse(node, op, ERR_NO_LEADER, "");
        else if (is_untried(op) && node->awaits_client_check)
            continue;
        else if (op->change.stage == CHANGE_TRANSFERRING)
            check_transfer(node, op, now_ms);
        else if (op->change.stage == CHANGE_PROPOSED)
            check_proposed(node, op);
        else if (op->change.stage == CHANGE_WAITING && node->role != RAFT_LEADER)
            forward(node, op, now_ms);
        else if (node->role == RAFT_LEADER && op->change.stage != CHANGE_FORWARDED)
            begin_request(node, op, now_ms);
    }
}

void change_expire(struct node *node, uint64_t now_ms)
{
    struct op *op, *next;
    TAILQ_FOREACH_SAFE (op, &node->changes, link, next) {
        if (op->deadline_ms > now_ms)
            continue;
        bool begun =
            op->change.stage != CHANGE_WAITING && op->change.stage != CHANGE_CHECKING_QUORUM;
        enum err err = begun ? ERR_TIMEOUT : ERR_NO_LEADER;
        if (node->modes.stopping)
            err = ERR_SHUTTING_DOWN;
        finish(node, op, err, begun ? OUTCOME_UNKNOWN : OUTCOME_NOT_APPLIED, "");
    }
}
