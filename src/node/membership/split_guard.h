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
 * The old member then raises an alarm, and follows the first rule that applies.  T is the longest
 * time that an election may take.
 *
 *   1. The old cluster has been serving since before the recovery.  Then the recovery was only
 *      a rehearsal (a *drill*), and the member carries on.
 *   2. The old cluster has had a leader for at least T.  The member carries on.
 *   3. The old cluster has had no leader for at least T.  The member fences itself.
 *   4. Otherwise the leader is new or unknown.  The member stops voting.  If the member is
 *      itself the new leader, it fences itself.
 *
 * If rule 1 still applies T after the first refusal, and there is a leader, the member records the
 * drill on disk.  That new cluster can then never cause a fence.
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
/* Call this when a message to the peer `by` was refused.  `why` is the text of the refusal.  The
 * text may show that the peer's address now belongs to a newer cluster, recovered or restored from
 * this node's cluster.  If so, the function logs and records that conflict, and this node may stop
 * serving. */
void split_on_refused(struct node *node, raft_id by, const char *why);

/* Returns true if this node has a leader, and has had one for longer than an election takes.  The
 * node includes the result in the status reports that it sends to its peers. */
bool split_has_lasting_leader(const struct node *node);

/* A restore or a recovery creates a new cluster from an old one, and both may end up running.  If
 * this node belongs to one of the two and has run into the other, returns the other cluster.
 * Otherwise returns NULL.
 *
 * The result goes back to NULL some time after the last contact with the other cluster.  But it
 * stays set for as long as that cluster keeps this node from serving (the node is "fenced"). */
const struct other_cluster *split_other_cluster(const struct node *node);

#endif
