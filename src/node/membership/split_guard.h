/* split_guard.h - keeps an old cluster from serving next to the new cluster that has replaced it.
 *
 * `holdfast recover` and `holdfast restore` create a new cluster while the members of the old one
 * are unreachable.  If a majority of the old members came back, both clusters would accept writes
 * and grant the same locks.  To prevent that, an old member *fences* itself: it keeps running, but
 * serves no clients, and exchanges only status reports with its peers.
 *
 * An old member finds the new cluster by connecting to the configured address of an old voter.  If
 * a node of the new cluster runs there now, that node refuses the connection.  The refusal says
 * which cluster the new one was made from, and when (struct lineage).  The old member ignores a
 * cluster that is older than its own, or unrelated.  It also ignores incoming connections, so a
 * copy of the cluster at other addresses has no effect.
 *
 * A member that has found the new cluster raises an alarm, and follows the first rule that applies.
 * T is the longest time that an election may take.
 *
 *   1. The old cluster has been serving since before the recovery.  Then the recovery was only
 *      a rehearsal (a *drill*), and the member carries on.
 *   2. The old cluster has had a leader for at least T.  The member carries on.
 *   3. The old cluster has had no leader for at least T.  The member fences itself.
 *   4. Otherwise it is too early to tell, and the member stops voting for now.  But if the
 *      member is itself the old cluster's leader, it fences itself.
 *
 * The member checks rule 1 again once it has known of the new cluster for T.  If the rule still
 * applies and there is a leader, the member records the drill on disk.  It then never fences itself
 * because of that new cluster.
 *
 * A fenced member stays fenced after a restart, because it might not reach the new cluster a second
 * time.  It serves again after `holdfast resume`, or when the other old members show that fencing
 * was a mistake:
 *
 *   - a member of the old cluster answers again at the address where the new cluster was; or
 *   - a majority of the old voters, not counting the fenced member, reports a stable leader. */
#ifndef NODE_MEMBERSHIP_SPLIT_GUARD_H
#define NODE_MEMBERSHIP_SPLIT_GUARD_H

#include "../node_private.h"

#include <holdfast/envelope.h>
#include <holdfast/node.h>
#include <holdfast/raft.h>

/* Call at startup.  If the node was fenced before it restarted, fences it again.  A fenced node has
 * stopped serving, because a newer cluster has superseded the node's own cluster. */
void split_start(struct node *node);
void split_run(struct node *node);

/* Call when this node refuses a peer because the peer belongs to another cluster.  `why` is the
 * message for the peer, in a buffer of REFUSAL_MAX bytes.
 *
 * If this node's cluster was created by `holdfast recover` or `holdfast restore`, this function
 * appends two facts to `why`: the cluster that the data first came from, and the time of the
 * recovery or restore.  From these, the peer can tell whether its own cluster has been
 * superseded. */
void split_refuse(struct node *node, const struct envelope *envelope, char *why);
/* Call this when a message to the peer `by` was refused.  `why` is the text of the refusal.  The
 * text may show that the peer's address now belongs to a newer cluster, recovered or restored from
 * this node's cluster.  If so, the function logs and records that conflict, and this node may stop
 * serving. */
void split_on_refused(struct node *node, raft_id by, const char *why);

/* Returns true if this node has a leader, and has had one for longer than an election takes.  The
 * node includes the result in the status reports that it sends to its peers. */
bool split_has_lasting_leader(const struct node *node);

/* A restore or a recovery creates a new cluster from an old one, and both may end up running.  If
 * this node has recently had contact with the other of the two clusters, returns what it knows of
 * that cluster.  Otherwise returns NULL.
 *
 * A node that has stopped serving because of the other cluster (is "fenced") always returns that
 * cluster, however old the last contact is. */
const struct other_cluster *split_other_cluster(const struct node *node);

#endif
