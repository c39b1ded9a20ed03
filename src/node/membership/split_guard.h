/* split_guard.h - keeps an old cluster from serving next to the cluster that has superseded it.
 *
 * `holdfast recover` and `restore` create a new cluster, and cannot reach the members of the old
 * one.  If a majority of the old members returns, both clusters would accept writes and grant the
 * same locks.  To prevent that, an old member *fences* itself: it keeps running, but serves no
 * clients, and exchanges only status reports with its peers.
 *
 * When a node of the new cluster refuses an old member, it sends its *lineage*: the cluster that
 * its data came from, and the time of the recovery (struct lineage).  The old member ignores an
 * older or unrelated cluster.  If a newer cluster answers at a voter's configured address, the old
 * member acts on the state of its own cluster:
 *
 *   the old cluster                             the old member
 *   has served since before the recovery        raises an alarm, but is never fenced, because
 *                                                 the recovery was only a rehearsal (a *drill*)
 *   has a leader that has lasted longer than    raises an alarm, and votes as usual
 *     an election takes
 *   has a new or unknown leader                 does not vote; if it is that leader itself,
 *                                                 it is fenced
 *   is overdue for an election                  is fenced
 *
 * Only answers on connections that the old member has opened count, so a copy of the cluster at
 * other addresses has no effect.  A drill is recorded on disk once the old leader has stayed in
 * office for an election's duration after the newer cluster's first answer.
 *
 * The fence is recorded on disk, because the newer cluster may be unreachable at the next start.
 * The fence ends with `holdfast resume`, or when the other members show that it was wrong:
 *
 *   - a member of this cluster answers again at the address where the newer cluster was; or
 *   - a majority of the voters, not counting this node, reports a stable leader. */
#ifndef NODE_MEMBERSHIP_SPLIT_GUARD_H
#define NODE_MEMBERSHIP_SPLIT_GUARD_H

#include "../node_private.h"

#include <holdfast/envelope.h>
#include <holdfast/node.h>
#include <holdfast/raft.h>

/* A node is fenced, that is, stops serving, when a newer cluster has superseded its own.  If the
 * node was fenced before it restarted, this function fences it again. */
void split_start(struct node *node);
void split_run(struct node *node);

/* Call when this node refuses a member of another cluster with the message `why` (REFUSAL_MAX
 * bytes).  If this node's cluster was recovered or restored, appends this cluster's origin and
 * founding time to `why`.  The refused member can then tell whether this cluster has superseded its
 * own. */
void split_refuse(struct node *node, const struct envelope *envelope, char *why);
/* Call when a node has refused this node with the message `why`.  The refusing node runs at the
 * address of the peer `by`.  Checks whether it belongs to a newer copy of this cluster. */
void split_on_refused(struct node *node, raft_id by, const char *why);

/* Whether this node has a leader, and has had one for longer than an election takes. The node's
 * status reports pass this on to its peers. */
bool split_has_lasting_leader(const struct node *node);

/* Returns the other cluster that this node has come into contact with, or NULL.  A cluster is
 * returned only if one side has recently refused the other, or if this node has stopped serving
 * ("is fenced") because of that cluster. */
const struct other_cluster *split_other_cluster(const struct node *node);

#endif
