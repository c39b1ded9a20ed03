/* member_health.h - rates the health of each member as an `enum health`.
 *
 * Each member reports its own health.  The leader adds what only it can see: that the member does
 * not answer, or does not keep up with the log.  The leader uses the ratings to check membership
 * changes and to choose its successor.  A wrong rating can harm availability, but not safety. */
#ifndef NODE_HEALTH_MEMBER_HEALTH_H
#define NODE_HEALTH_MEMBER_HEALTH_H

#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <wire/member_report.h>

/* Returns the health that this node reports to the other members: the worst condition that
 * applies. */
enum health health_own(const struct node *node);
/* Returns the health of the member `id`, or HEALTH_DOWN if the member is unknown or silent.  A
 * follower knows only what the member has reported about itself.  The leader also sees the member's
 * replication progress, so it can return HEALTH_BEHIND for a member that reports itself healthy. */
enum health health_of(const struct node *node, raft_id id);

/* On the leader, checks whether each follower keeps up with the log. Does nothing on other
 * nodes. */
void health_run(struct node *node);
/* Returns for how long the health of the peer `id` has been unchanged. Call only on the leader. */
uint64_t health_age_ms(const struct node *node, raft_id id);
/* Returns the downtime of the member `id`: the time for which neither this leader nor any other
 * member has heard from it.  The downtime restarts at 0 with each new leader, and excludes periods
 * in which the leader itself was stalled or cut off.  So the result may be less than the true
 * downtime.  Call only on the leader. */
uint64_t health_down_ms(const struct node *node, raft_id id);
/* Returns the best health level that a majority of the voters in `members` reach.  For example, if
 * three voters are ok, slow and down, the result is HEALTH_SLOW.  Call only on the leader. */
enum health health_of_majority(const struct node *node, const struct raft_members *members);

#endif
