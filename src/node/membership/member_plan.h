/* member_plan.h - prepares a membership change on the leader.
 *
 * The caller computes a plan with plan_change, checks with plan_check_quorum that the cluster would
 * still work, and passes the plan to the Raft core with plan_propose. */
#ifndef NODE_MEMBERSHIP_MEMBER_PLAN_H
#define NODE_MEMBERSHIP_MEMBER_PLAN_H

#include <base/err.h>
#include <node/membership/dead_members.h>
#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <wire/configuration.h>
#include <wire/member_change.h>

struct plan {
    struct configuration to;
    bool satisfied; /* True if the current configuration already fulfils the request. */
    char why[CHANGE_WHY_MAX + 1]; /* If the change is refused, this message explains why. */
    raft_id unhealthy;            /* With ERR_QUORUM_AT_RISK, the voter that the message names. */
};

/* Initialises the plan with the current configuration. If that is a joint configuration, the plan
 * gets only its new half, without the members that are leaving. */
void plan_init(const struct node *node, struct plan *plan);
/* Removes the member `id` from the configuration `c`, if it is there.  Also clears every element of
 * `c->replaces` that names `id`.  All removals of one change have the same `cause`. */
void plan_remove(struct configuration *c, raft_id id, enum removal cause);
/* Makes the learner `id` a voter in the plan.  If the learner was added to replace another member,
 * also removes that member.
 *
 * Returns an error, and leaves plan->to unchanged, if `id` is not in the plan, or if there would be
 * too many voters or witnesses. */
MUST_CHECK enum err plan_promote(struct plan *plan, raft_id id);
/* Whether the member at position `i` of the current configuration is a learner that the leader
 * should promote now, without a request. */
bool plan_is_due_for_promotion(const struct node *node, uint32_t i);
/* Fills `out` with what is needed to decide whether to remove a dead member, such as each member's
 * role and downtime.  The members are in the order of the current configuration. */
void plan_collect_dead_facts(const struct node *node, struct dead_facts *out);
/* Initialises the plan with the configuration that `change` asks for. If the request is invalid,
 * returns an error and sets plan->why. */
enum err plan_change(struct node *node, struct plan *plan, const struct member_change *change);
/* Initialises a plan that raises the cluster version (MEMBER_FINALIZE).  Each member states in its
 * messages which version it supports.  An old message proves nothing, because the member may have
 * restarted with another release since.  So every member must have sent a message after `asked_ms`,
 * the time of the request.  If one has not, sets `*awaits_answers`, and the caller may try again
 * later. */
enum err plan_finalize(struct node *node, struct plan *plan, uint64_t asked_ms,
                       bool *awaits_answers);
/* Checks that the cluster has a working majority both before and after the membership change.
 * `test_index` is the index of the first entry appended after the change was requested.  Returns
 * ERR_QUORUM_AT_RISK until a healthy majority of the current voters and a healthy majority of the
 * new voters have stored that entry. */
enum err plan_check_quorum(struct node *node, struct plan *plan, raft_index test_index);
/* Appends a no-op entry to test the members' disks before a membership change: only a member with a
 * working disk can acknowledge the entry.  `test_index` is as for plan_check_quorum.
 *
 * Does nothing if the log already has a no-op or configuration entry at `test_index` or later.
 * Also does nothing while log writes are queued, or while any no-op or configuration entry of this
 * leader is uncommitted.  So call this function repeatedly while the change waits. */
void plan_append_noop(struct node *node, raft_index test_index);
bool plan_has_learner_at(const struct node *node, const char *raft_addr);
/* Call on the leader.  If the plan removes the leader itself, tries to transfer the leadership, so
 * that the cluster need not wait for an election timeout.  Returns true if a transfer is in
 * progress.  The caller must then not propose the change; the next leader will make it. */
bool plan_transfer_if_leaving(struct node *node, const struct plan *plan);
/* Whether the previous membership change is complete, so that a new one may begin. */
bool plan_can_propose(const struct node *node);
enum raft_status plan_propose(struct node *node, const struct plan *plan);

#endif
