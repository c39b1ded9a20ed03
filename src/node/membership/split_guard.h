/* split_guard.h - keeps an old cluster from serving next to the cluster that has superseded it.
 *
 * `holdfast recover` and `restore` create a new cluster, and cannot reach the members of the old
 * one. If a majority of the old members returns, both clusters accept writes and grant the same
 * locks.
 *
 * So when a node of the new cluster refuses an old member, it names its *lineage*: the original
 * cluster of its data, and the time of the recovery (struct lineage). The old member then decides:
 *
 *     what answers at a voter's configured address     what the old member does
 *     an older or unrelated cluster                    ignores it
 *     a newer cluster, and the old one has served      raises an alarm, but is never fenced,
 *       since before that recovery                       because the recovery was a drill
 *     a newer cluster, and the old one has a leader    raises an alarm, and votes as usual
 *       that has lasted longer than an election
 *     a newer cluster, and the old one's leader is     does not vote; if it is that leader itself,
 *       new or unknown                                   it is fenced
 *     a newer cluster, and an election is overdue      is fenced
 *
 * Only answers on connections that the old member has opened count, so a copy of the cluster at
 * other addresses has no effect. A drill is recorded on disk once the leader has survived the newer
 * cluster's first answer for as long as an election takes.
 *
 * A *fenced* node keeps running, but serves no clients, and exchanges only status reports with its
 * peers. The fence is recorded on disk, because the newer cluster may be unreachable at the next
 * start. The fence ends with `holdfast resume`, or when the other members show that it was wrong:
 *
 *     - a member of this cluster answers again at the address where the newer cluster was; or
 *     - a majority of the voters, not counting this node, reports a stable leader. */
#ifndef NODE_MEMBERSHIP_SPLIT_GUARD_H
#define NODE_MEMBERSHIP_SPLIT_GUARD_H

#include "../node_private.h"

#include <holdfast/envelope.h>
#include <holdfast/node.h>
#include <holdfast/raft.h>

/* If an earlier run was stopped from serving (fenced) by a newer cluster, this run starts out
 * fenced too. */
void split_start(struct node *node);
void split_run(struct node *node);

/* Call when this node refuses a member of another cluster with the message `why` (REFUSAL_MAX
 * bytes). If this cluster was recovered or restored, appends its origin and founding time to the
 * message. The other member can then tell whether its cluster was superseded. */
void split_refuse(struct node *node, const struct envelope *envelope, char *why);
/* Call when the node at the address of the peer `by` has refused this node with the message `why`.
 * Checks whether the message comes from a newer copy of this cluster. */
void split_on_refused(struct node *node, raft_id by, const char *why);

/* Whether this node has a leader, and has had one for longer than an election takes. The node's
 * status reports pass this on to its peers. */
bool split_has_lasting_leader(const struct node *node);

/* Returns the other cluster if that cluster has recently refused this node or was refused by it, or
 * if this node is fenced because of it. Otherwise returns NULL. */
const struct other_cluster *split_other_cluster(const struct node *node);

#endif
