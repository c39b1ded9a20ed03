/* member_plan.h - what the configuration is to become. */
#ifndef NODE_MEMBERSHIP_MEMBER_PLAN_H
#define NODE_MEMBERSHIP_MEMBER_PLAN_H

#include "../node_private.h"

#include <holdfast/configuration.h>
#include <holdfast/err.h>
#include <holdfast/member_change.h>
#include <holdfast/raft.h>

struct plan {
    struct configuration to;
    bool satisfied;               /* there is nothing to do */
    char why[CHANGE_WHY_MAX + 1]; /* the reason if the change is refused */
};

/* Starts from the current configuration, not joint and without the members that are leaving. */
void plan_init(const struct node *node, struct plan *plan);
void plan_remove(struct configuration *c, raft_id id);
/* Makes the learner a voter, and removes the member that it replaces.  Changes nothing if the plan
 * no longer has that learner, or there would be too many voters. */
MUST_CHECK enum err plan_promote(struct plan *plan, raft_id id);
bool plan_is_promotable(const struct node *node, raft_id id);
enum err plan_change(struct node *node, struct plan *plan, const struct member_change *change);
/* The same for MEMBER_FINALIZE, which was requested at `asked_ms`.  `awaits_answers`:
 * some member has not answered since then, so the result may still change. */
enum err plan_finalize(struct node *node, struct plan *plan, uint64_t asked_ms,
                       bool *awaits_answers);
/* ERR_QUORUM_AT_RISK until healthy majorities of the new and the current voters have stored the
 * entry `proof`: the first one after the request. */
enum err plan_check_quorum(struct node *node, struct plan *plan, raft_index proof);
void plan_request_proof(struct node *node, raft_index proof); /* for a later check */
bool plan_has_learner_at(const struct node *node, const char *raft_addr);
/* True: the plan removes this node, and a transfer is in progress to avoid an election timeout. */
bool plan_yields_first(struct node *node, const struct plan *plan);
bool plan_can_propose(const struct node *node); /* no change is under way */
enum raft_status plan_propose(struct node *node, const struct plan *plan);

#endif
