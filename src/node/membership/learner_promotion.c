/* learner_promotion.c - makes the membership changes that need no request from an operator.
 *
 * At each heartbeat interval, the leader looks at its learners. It promotes a learner that keeps up
 * with the log. If that learner replaces a member, the same change removes that member. The leader
 * also removes a learner that has never connected. */
#include "learner_promotion.h"

#include "../health/member_health.h"
#include "../modes.h"
#include "../peers.h"
#include "../replication/raft_core.h"
#include "configs.h"
#include "member_plan.h"

#include <holdfast/blob.h>
#include <holdfast/configuration.h>
#include <holdfast/err.h>
#include <holdfast/log.h>
#include <holdfast/raft.h>
#include <holdfast/statemachine_members.h>

#include <inttypes.h>

/* The leader removes a learner that has not connected at all within this time. */
enum { LEARNER_TIMEOUT_MS = 10 * 60 * 1000 };

struct promotion {
    uint64_t next_ms;
    /* Before promoting a learner, the leader checks that a majority of the current voters is alive,
     * and a majority of the future voters too.  A voter proves that it is alive by storing the new
     * log entry at the index `proof`.  That proof expires at `proof_until_ms`, and the next check
     * then uses a newer entry. */
    raft_index proof;
    uint64_t proof_until_ms;
};

void promotion_start(struct node *node)
{
    node->promotion = memory_new(sizeof *node->promotion);
}

/* Checks whether the learner at position `i` of the current configuration is due to be promoted or
 * removed.  If so, adds that change to `plan` and returns true. */
static bool check_learner(struct node *node, uint32_t i, struct plan *plan)
{
    const struct configuration *current = configs_current(node);
    raft_id id = current->members.at[i].id;
    struct raft_progress progress;
    if (peers_find(node, id) == NULL || !core_progress(node, id, &progress))
        return false;
    /* Do not promote a learner until its name is in the state (statemachine_member).  Otherwise, if
     * the new voter failed right away, the operator would have no name by which to replace it. */
    if (!current->stays[i] && plan_is_promotable(node, id) && statemachine_member(node->sm, id))
        return plan_promote(plan, id) == OK;
    if (progress.last_contact == 0 && health_age_ms(node, id) >= LEARNER_TIMEOUT_MS) {
        log_warn("removed a learner that never connected", "peer=%016" PRIx64 " raft_addr=%s", id,
                 current->raft_addr[i]);
        plan_remove(&plan->to, id);
        return true;
    }
    return false;
}

static bool has_quorum(struct node *node, struct plan *plan, uint64_t now_ms)
{
    struct promotion *p = node->promotion;
    if (now_ms >= p->proof_until_ms || p->proof <= configs_last_index(node)) {
        p->proof = raft_last_index(node->raft) + 1;
        p->proof_until_ms = now_ms + raft_commit_timeout(node->raft);
    }
    return plan_check_quorum(node, plan, p->proof) == OK;
}

void promotion_run(struct node *node)
{
    uint64_t now_ms = node->now_ms;
    static struct plan plan;
    if (node->role != RAFT_LEADER || now_ms < node->promotion->next_ms ||
        !modes_can_begin_own_work(node))
        return;
    node->promotion->next_ms = now_ms + node->config.heartbeat_ms;
    if (!plan_can_propose(node))
        return;
    bool is_changed = false;
    plan_init(node, &plan);
    const struct raft_members *members = &configs_current(node)->members;
    for (uint32_t i = 0; i < members->n; i++)
        if (!members->at[i].voter && check_learner(node, i, &plan))
            is_changed = true;
    if (!is_changed || !has_quorum(node, &plan, now_ms) || plan_yields_first(node, &plan))
        return;
    if (plan_propose(node, &plan) == RAFT_OK)
        log_info("updating the membership", "voters=%u members=%u", configs_voters(&plan.to),
                 plan.to.members.n);
}

/* Returns when the leader should next check whether a learner can be promoted to a voter, or
 * UINT64_MAX if no check is needed, for example because the cluster has no learners. */
uint64_t promotion_deadline(const struct node *node)
{
    const struct configuration *current = configs_current(node);
    if (node->role != RAFT_LEADER || !modes_can_begin_own_work(node))
        return UINT64_MAX;
    return configs_voters(current) < current->members.n ? node->promotion->next_ms : UINT64_MAX;
}
