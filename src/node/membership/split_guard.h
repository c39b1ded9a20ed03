/* split_guard.h - keeps an old cluster from serving next to the one that has superseded it.
 *
 * `holdfast recover` and `restore` make a new cluster, and cannot reach the members of the old one.
 * If a majority of those returns, both clusters accept writes and grant the same locks.  So a node
 * that refuses another cluster's member names its own lineage (wire.h), and that member decides:
 *
 *   what answers at a voter's configured address     this member
 *   an older or unrelated cluster                    ignores it
 *   a newer one, founded while this one has served   raises an alarm, and never stops: a drill
 *   a newer one, and this one's leader has lasted    raises an alarm, and votes as usual
 *   a newer one, and the leader is new or unknown    does not vote; if it is that leader, it stops
 *   a newer one, and an election is overdue          stops
 *
 * A drill is recorded once the leader has outlasted the meeting.  A stop is recorded, and lasts
 * until `holdfast resume`.
 * Only answers on this node's own connections count, so a copy at another address has no effect. */
#ifndef NODE_MEMBERSHIP_SPLIT_GUARD_H
#define NODE_MEMBERSHIP_SPLIT_GUARD_H

#include "../node_private.h"

void split_start(struct node *node); /* stops the node if an earlier run has recorded a stop */
void split_run(struct node *node);
void split_saved(struct node *node, const struct log_job *job);

/* This node refuses a member of another cluster: adds the lineage to `why` (REFUSAL_MAX bytes). */
void split_refuse(struct node *node, const struct envelope *envelope, char *why);
/* The node at the address of the peer `by` has refused this node. */
void split_on_refused(struct node *node, raft_id by, const char *why);

/* The other cluster, while one keeps refusing this node or being refused; else NULL. */
const struct other_cluster *split_other_cluster(const struct node *node);

#endif
