/* member_health.h - how healthy each member is, as one `enum health`.
 *
 * Each member reports its own health. The leader adds what only it can see: that the member does
 * not answer, or does not keep up with the log. Membership changes and the choice of a successor
 * use the result. Only availability depends on it, not safety. */
#ifndef NODE_HEALTH_MEMBER_HEALTH_H
#define NODE_HEALTH_MEMBER_HEALTH_H

#include "../node_private.h"

#include <holdfast/member_report.h>
#include <holdfast/raft.h>

/* Returns the health that this node reports to the other members: the worst condition that
 * applies. */
enum health health_own(const struct node *node);
/* Returns the health of any member, or HEALTH_DOWN if it is unknown or silent. Only the leader
 * notices that a member lags; a follower returns what the member has reported. */
enum health health_of(const struct node *node, raft_id id);

/* On the leader, checks whether each follower keeps up with the log. Does nothing on other
 * nodes. */
void health_run(struct node *node);
/* Returns for how long the health of the peer `id` has been unchanged. Call only on the leader. */
uint64_t health_age_ms(const struct node *node, raft_id id);
/* Returns the best health that a majority of the voters in `members` has or exceeds. For example,
 * three voters that are ok, slow and down give HEALTH_SLOW. Call only on the leader. */
enum health health_of_majority(const struct node *node, const struct raft_members *members);

#endif
