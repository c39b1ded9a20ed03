/* member_health.h - the leader's one verdict on each member.
 *
 * A member reports its own `enum health`.  The leader adds what only it can see: that the member
 * does not answer, or does not keep up.  Safety depends on none of this. */
#ifndef NODE_HEALTH_MEMBER_HEALTH_H
#define NODE_HEALTH_MEMBER_HEALTH_H

#include "../node_private.h"

#include <holdfast/raft.h>
#include <holdfast/wire.h>

/* What this node reports. */
enum health health_own(const struct node *node);
/* A follower knows only what the member reports. */
enum health health_of(const struct node *node, raft_id id);

/* Only on the leader: */
void health_run(struct node *node);
/* For how long another member's health has been the same. */
uint64_t health_age_ms(const struct node *node, raft_id id);
/* The worst health in the healthiest majority of these voters. */
enum health health_of_majority(const struct node *node, const struct raft_members *members);

#endif
