/* split_guard.h - keeps an old cluster from serving next to the new cluster that has replaced it.
 *
 * `holdfast recover` and `holdfast restore` create a new cluster while the members of the old one
 * are unreachable.  If a majority of the old members came back, both clusters would accept writes
 * and grant the same locks.  To prevent that, an old member *fences* itself: it keeps running, but
 * serves no clients, and exchanges only status reports with its peers.
 *
 * An old member finds the new cluster when it connects to the configured address of one of its
 * voters, and a node of the new cluster refuses the connection.  The refusal says which cluster the
 * new one was made from, and when (struct lineage).  The old member ignores a cluster that is older
 * than its own, or unrelated.  It also ignores incoming connections, so a copy of the cluster at
 * other addresses has no effect.
 *
 * What the old member then does depends on the state of the old cluster:
 *
 *   - The old cluster has been serving since before the recovery.  Then the recovery was only a
 *     rehearsal (a *drill*).  The member raises an alarm, but does not fence itself.
 *   - The old cluster has had a leader for longer than an election takes.  The member raises
 *     an alarm, and votes as usual.
 *   - The old cluster's leader is new or unknown.  The member does not vote.  If the member is
 *     itself that new leader, it fences itself.
 *   - The old cluster has had no leader for longer than an election takes.  The member fences
 *     itself.
 *
 * The member records a drill on disk, so that this new cluster never causes a fence later.  It does
 * so once the old cluster has kept its leader for the duration of an election, counted from the new
 * cluster's first refusal.
 *
 * The member also records a fence on disk, because the new cluster may be unreachable at the next
 * start.  The fence ends with `holdfast resume`, or when the other old members show that it was a
 * mistake:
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
/* Call this when the remote node at the address of the peer `by` has refused this node's messages,
 * with the reason `why`.  Checks whether the remote node belongs to a newer cluster that was
 * recovered or restored from this node's cluster. */
void split_on_refused(struct node *node, raft_id by, const char *why);

/* Returns true if this node has a leader, and has had one for longer than an election takes.  The
 * node includes the result in the status reports that it sends to its peers. */
bool split_has_lasting_leader(const struct node *node);

/* Returns the cluster that conflicts with this node's own because one of the two was restored or
 * recovered from the other, or NULL if there is none.  The other cluster counts only if one side
 * has recently refused the other's connections, or if this node has stopped serving ("is fenced")
 * because of it. */
const struct other_cluster *split_other_cluster(const struct node *node);

#endif
