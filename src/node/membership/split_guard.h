/* split_guard.h - keeps an old cluster from serving next to the one that has superseded it.
 *
 * `holdfast recover` and `restore` make a new cluster, and cannot reach the members of the old one.
 * If a majority of those returns, both clusters accept writes and grant the same locks.  So a node
 * that refuses another cluster's member names its own lineage (node_identity.h), and that member
 * decides:
 *
 *   what answers at a voter's configured address     this member
 *   an older or unrelated cluster                    ignores it
 *   a newer one, founded while this one has served   raises an alarm, and is never fenced: a drill
 *   a newer one, and this one's leader has lasted    raises an alarm, and votes as usual
 *   a newer one, and the leader is new or unknown    does not vote; as that leader, it is fenced
 *   a newer one, and an election is overdue          is fenced
 *
 * Only answers on this node's own connections count, so a copy at another address has no effect.
 * A drill is recorded once the leader has outlasted the meeting.
 *
 * A *fenced* node keeps running, but serves no clients, and exchanges only status reports with its
 * peers.  The fence is recorded, because the newer cluster may be unreachable at the next start.
 * It ends with `holdfast resume`, or when the other members contradict the answer that caused it:
 *
 *   - a member of this cluster answers at that address again; or
 *   - a majority of the voters, not counting this node, reports that it serves. */
#ifndef NODE_MEMBERSHIP_SPLIT_GUARD_H
#define NODE_MEMBERSHIP_SPLIT_GUARD_H

#include "../node_private.h"

#include <holdfast/envelope.h>
#include <holdfast/node.h>
#include <holdfast/raft.h>

void split_start(struct node *node); /* restores a fence that an earlier run has recorded */
void split_run(struct node *node);

/* This node refuses a member of another cluster: adds the lineage to `why` (REFUSAL_MAX bytes). */
void split_refuse(struct node *node, const struct envelope *envelope, char *why);
/* The node at the address of the peer `by` has refused this node. */
void split_on_refused(struct node *node, raft_id by, const char *why);

/* For this node's reports: it has a leader, and has had one for longer than an election takes. */
bool split_has_lasting_leader(const struct node *node);

/* The other cluster, while this node is fenced, is refused by it, or refuses it; else NULL. */
const struct other_cluster *split_other_cluster(const struct node *node);

#endif
