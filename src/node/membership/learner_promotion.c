/* learner_promotion.c - makes the membership changes that need no request from an operator.
 *
 * At each heartbeat interval, the leader makes the first of these changes that applies:
 *   1. With --remove-dead-after, it removes or replaces a dead member (dead_members.c).
 *   2. It removes a learner that has never connected.
 *   3. It promotes the learners that keep up with the log.  If learner D was added to replace
 *      member A, one change both promotes D and removes A. */
#include <node/membership/learner_promotion.h>

#include <base/err.h>
#include <base/log.h>
#include <node/health/member_health.h>
#include <node/membership/dead_members.h>
#include <node/membership/member_plan.h>
#include <node/node.h>
#include <node/replication/raft_core.h>
#include <node/shared/configs.h>
#include <node/shared/modes.h>
#include <node/shared/peers.h>
#include <raft/raft.h>
#include <statemachine/statemachine_members.h>
#include <wire/configuration.h>

#include <inttypes.h>

/* The leader removes a learner that has not connected at all within this time. */
enum { LEARNER_TIMEOUT_MS = 10 * 60 * 1000 };

struct promotion {
    uint64_t next_ms;
    /* Before promoting a learner, the leader checks that majorities of both the current and the
     * future voters are alive.  A voter counts as alive once it has stored the log entry at
     * `test_index`.  After `test_expires_ms`, the check starts over with a newer entry. */
    raft_index test_index;
    uint64_t test_expires_ms;
    /* The id of a dead voter that the leader has decided not to remove yet, or 0.  The id is
     * remembered so that the decision is logged only once. */
    raft_id logged_dead_voter;
};

void promotion_start(struct node *node)
{
    node->promotion = node_alloc(node, sizeof *node->promotion);
}

static bool has_quorum(struct node *node, struct plan *plan, uint64_t now_ms)
{
    struct promotion *p = node->promotion;
    if (now_ms >= p->test_expires_ms || p->test_index <= configs_last_index(node)) {
        p->test_index = raft_last_index(node->raft) + 1;
        p->test_expires_ms = now_ms + raft_commit_timeout(node->raft);
    }
    return plan_check_quorum(node, plan, p->test_index) == OK;
}

/* Proposes `plan` if the cluster has a working majority before and after the change.  If the plan
 * removes this leader, first tries to transfer the leadership instead.  Returns true if the change
 * is now in the log. */
static bool propose(struct node *node, struct plan *plan)
{
    return has_quorum(node, plan, node->now_ms) && !plan_transfer_if_leaving(node, plan) &&
           plan_propose(node, plan) == RAFT_OK;
}

/* Removes one member that has been down for --remove-dead-after, if dead_decide finds that safe.
 * The same change may promote a learner in its place.  Returns true if the change is now in the
 * log.  Overwrites `plan`. */
static bool remove_dead_member(struct node *node, struct plan *plan)
{
    struct dead_facts facts;
    plan_collect_dead_facts(node, &facts);
    struct dead_decision decision = dead_decide(&facts);
    raft_id logged = node->promotion->logged_dead_voter;
    node->promotion->logged_dead_voter = decision.action == DEAD_KEEP ? decision.id : 0;
    if (decision.action == DEAD_NONE)
        return false;
    uint64_t down_ms = health_down_ms(node, decision.id);
    if (decision.action == DEAD_KEEP) {
        if (decision.id != logged)
            log_info("a dead voter stays until a new member joins and replaces it",
                     "peer=%016" PRIx64 " raft_addr=%s", decision.id,
                     node_address(node, decision.id));
        return false;
    }
    plan_init(node, plan);
    plan_remove(&plan->to, decision.id, REMOVAL_DEAD);
    if (decision.action == DEAD_REPLACE && plan_promote(plan, decision.successor) != OK)
        return false;
    if (!propose(node, plan))
        return false;
    node->stats.dead_members_removed++;
    log_warn(decision.action == DEAD_REPLACE ? "replacing a dead voter by a new member"
                                             : "removing a dead member",
             "peer=%016" PRIx64 " raft_addr=%s down_ms=%" PRIu64 " voters=%u", decision.id,
             node_address(node, decision.id), down_ms, configs_voters(&plan->to));
    return true;
}

/* Returns true if the learner `id` has failed to connect within LEARNER_TIMEOUT_MS.
 *
 * A learner has connected if it has answered the current leader (`last_contact` is not 0).  It has
 * also connected, perhaps to an earlier leader, if it has announced its name through the log
 * (statemachine_member is not NULL). */
static bool is_overdue(const struct node *node, raft_id id)
{
    struct raft_progress progress;
    return peers_find(node, id) != NULL && core_progress(node, id, &progress) &&
           progress.last_contact == 0 && statemachine_member(node->sm, id) == NULL &&
           health_age_ms(node, id) >= LEARNER_TIMEOUT_MS;
}

/* Removes one learner that has not connected within LEARNER_TIMEOUT_MS, if propose() finds that
 * safe.  Returns true if the change is now in the log.  Uses `plan` as scratch space. */
static bool remove_overdue_learner(struct node *node, struct plan *plan)
{
    const struct raft_members *members = &configs_current(node)->members;
    raft_id id = 0;
    for (uint32_t i = 0; i < members->n && id == 0; i++)
        if (!members->at[i].voter && is_overdue(node, members->at[i].id))
            id = members->at[i].id;
    if (id == 0)
        return false;
    plan_init(node, plan);
    plan_remove(&plan->to, id, REMOVAL_DEAD);
    if (!propose(node, plan))
        return false;
    log_warn("removing a learner that never connected", "peer=%016" PRIx64 " raft_addr=%s", id,
             node_address(node, id));
    return true;
}

void promotion_run(struct node *node)
{
    uint64_t now_ms = node->now_ms;
    static struct plan plan;
    if (node->role != RAFT_LEADER || now_ms < node->promotion->next_ms ||
        !modes_can_begin_background_work(node))
        return;
    node->promotion->next_ms = now_ms + node->config.heartbeat_ms;
    if (!plan_can_propose(node))
        return;
    if (node->config.remove_dead_after_ms != 0 && remove_dead_member(node, &plan))
        return;
    if (remove_overdue_learner(node, &plan))
        return;
    bool is_changed = false;
    plan_init(node, &plan);
    const struct raft_members *members = &configs_current(node)->members;
    for (uint32_t i = 0; i < members->n; i++)
        if (plan_is_due_for_promotion(node, i) && plan_promote(&plan, members->at[i].id) == OK)
            is_changed = true;
    if (is_changed && propose(node, &plan))
        log_info("updating the membership", "voters=%u members=%u", configs_voters(&plan.to),
                 plan.to.members.n);
}

/* Returns the time at which the leader should next check whether a learner can be promoted to a
 * voter, or UINT64_MAX if no check is needed. */
uint64_t promotion_deadline(const struct node *node)
{
    const struct configuration *current = configs_current(node);
    if (node->role != RAFT_LEADER || !modes_can_begin_background_work(node))
        return UINT64_MAX;
    bool has_learners = configs_voters(current) < current->members.n;
    /* The periodic check at `next_ms` both promotes learners and removes dead members.  Only a
     * promotion is urgent enough to wake the leader.  A removal can wait until the leader next
     * wakes up for a heartbeat. */
    return has_learners ? node->promotion->next_ms : UINT64_MAX;
}
