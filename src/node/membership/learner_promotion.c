/* learner_promotion.c - the membership changes that the leader makes by itself.
 *
 * On every heartbeat it checks whether each learner has all that was committed at the previous
 * check.  A learner that stays caught up is promoted, and the member it replaces is removed in the
 * same change.  A learner that never connected is dropped.  The cluster version is raised here too,
 * once all members support a higher one. */
#include "membership.h"

#include "../peers.h"
#include "../replication/raft_core.h"
#include "configs.h"

#include <inttypes.h>

enum {
    CAUGHT_UP_ROUNDS = 4,           /* consecutive successful checks before a learner is promoted */
    LEARNER_TIMEOUT_MS = 10 * 60 * 1000, /* one that never connected is dropped after this */
};

struct promotion {
    uint64_t next_ms, next_transfer_ms;
};

void promotion_start(struct node *node)
{
    node->promotion = memory_new(sizeof *node->promotion);
}

static bool has_caught_up(struct node *node, struct peer *peer,
                          const struct raft_progress *progress)
{
    bool good = progress->match >= peer->learner.catch_up_to && peer->learner.catch_up_to > 0 &&
                !progress->snapshot && plan_is_reachable(node, peer->id);
    peer->learner.caught_up = good ? peer->learner.caught_up + 1 : 0;
    peer->learner.catch_up_to = node->commit;
    return peer->learner.caught_up >= CAUGHT_UP_ROUNDS;
}

/* Promotion waits for the name, so that an operator can replace a voter that fails right away. */
static bool has_announced_name(const struct node *node, raft_id id)
{
    struct member_info announced[MEMBERS_MAX];
    uint32_t n = statemachine_members(node->sm, announced);
    for (uint32_t i = 0; i < n; i++)
        if (announced[i].id == id)
            return true;
    return false;
}

/* A voter without space for the data and its deletes could stop the cluster. */
static bool has_space(const struct node *node, const struct peer *peer)
{
    return peer->space.report.window >= statemachine_account(node->sm).durable.charged;
}

/* True: the plan was changed. */
static bool check_learner(struct node *node, uint32_t i, uint64_t now_ms, struct plan *plan)
{
    const struct configuration *current = configs_current(node);
    raft_id id = current->members.at[i].id;
    struct peer *peer = peers_find(node, id);
    struct raft_progress progress;
    if (peer == NULL || !core_progress(node, id, &progress))
        return false;
    if (peer->learner.since_ms == 0)
        peer->learner.since_ms = now_ms;
    bool ready = has_caught_up(node, peer, &progress) && has_announced_name(node, id) &&
                 has_space(node, peer);
    if (ready && !current->stays[i])
        return plan_promote(plan, id) == OK;
    bool never_connected = progress.last_contact == 0 && progress.match == 0;
    if (never_connected && now_ms - peer->learner.since_ms >= LEARNER_TIMEOUT_MS) {
        log_warn("removed a learner that never connected", "peer=%016" PRIx64 " raft_addr=%s", id,
                 current->raft_addr[i]);
        plan_remove(&plan->to, id);
        return true;
    }
    return false;
}

/* Raises the cluster version to the highest that all members support. */
static bool raise_version(const struct node *node, struct raft_members *wanted)
{
    uint16_t version = cluster_version_supported();
    for (uint32_t i = 0; i < wanted->n; i++) {
        const struct peer *peer = peers_find(node, wanted->at[i].id);
        if (wanted->at[i].id != node->config.identity.id)
            version = (uint16_t)min_u64(version, peer != NULL ? peer->cluster_version : 0);
    }
    if (version <= wanted->version)
        return false;
    wanted->version = version;
    return true;
}

/* The most advanced voter that answers and is not being replaced; 0: none. */
static raft_id successor(const struct node *node, const struct plan *plan)
{
    struct raft_progress best = { 0 }, member;
    for (uint32_t i = 0; i < plan->to.members.n; i++)
        if (plan->to.members.at[i].voter &&
            core_progress(node, plan->to.members.at[i].id, &member) && member.voter &&
            plan_is_reachable(node, member.id) && member.match >= best.match)
            best = member;
    return best.id;
}

/* A leader that is being replaced transfers leadership first, unless it would come straight back
 * because all voters are being replaced. */
static bool transfers_first(struct node *node, const struct plan *plan, uint64_t now_ms)
{
    raft_id to = plan_removes_self(node, plan) ? successor(node, plan) : 0;
    if (to == 0)
        return false;
    if (now_ms < node->promotion->next_transfer_ms)
        return true;
    node->promotion->next_transfer_ms = now_ms + 2 * raft_commit_timeout(node->raft);
    return core_transfer_leadership(node, to);
}

void promotion_run(struct node *node)
{
    uint64_t now_ms = node->now_ms;
    static struct plan plan;
    if (node->role != RAFT_LEADER || now_ms < node->promotion->next_ms || node->stopping)
        return;
    node->promotion->next_ms = now_ms + node->config.heartbeat_ms;
    if (!plan_can_propose(node))
        return;
    bool any = false;
    plan_init(node, &plan);
    const struct raft_members *members = &configs_current(node)->members;
    for (uint32_t i = 0; i < members->n; i++)
        if (!members->at[i].voter)
            any = check_learner(node, i, now_ms, &plan) || any;
    any = any || raise_version(node, &plan.to.members);
    if (!any ||
        plan_check_quorum(node, &plan,
                          node_ms_ago(node, 3 * (uint64_t)node->config.heartbeat_ms)) != OK ||
        transfers_first(node, &plan, now_ms))
        return;
    if (plan_propose(node, &plan) == RAFT_OK)
        log_info("updating the membership", "voters=%u members=%u cluster_version=%u",
                 configs_voters(&plan.to), plan.to.members.n, plan.to.members.version);
}

/* Checks are needed only while there are learners, or the cluster version can rise. */
uint64_t promotion_deadline(const struct node *node)
{
    const struct raft_members *members = &configs_current(node)->members;
    if (node->role != RAFT_LEADER || node->stopping)
        return UINT64_MAX;
    if (members->version < cluster_version_supported())
        return node->promotion->next_ms;
    for (uint32_t i = 0; i < members->n; i++)
        if (!members->at[i].voter)
            return node->promotion->next_ms;
    return UINT64_MAX;
}

void promotion_new_leader(struct node *node)
{
    for (uint32_t i = 0; i < node->n_peers; i++) {
        node->peers[i].learner.since_ms = 0;
        node->peers[i].learner.caught_up = 0;
    }
}
