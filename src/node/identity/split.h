/* split.h - keeps an old cluster from serving while a new cluster that has replaced it runs.
 *
 * `holdfast recover` and `holdfast restore` create a new cluster, normally while the members of the
 * old one are unreachable.  If a majority of the old members came back, both clusters would accept
 * writes and grant the same locks.  To prevent that, an old member can *fence* itself: it keeps
 * running, but neither votes nor serves clients.
 *
 * The new cluster often reuses the addresses of the old voters.  An old member then finds the new
 * cluster when it tries to connect to one of those voters.  A learner's address counts too, if the
 * new cluster was made with `--take-over`.  No address counts after `recover --copy`.
 *
 * That old member raises an alarm, and follows the first rule that applies.  T is the longest time
 * that an election may take.
 *
 *   1. If the node that answers names another address as its own, keep serving.  It is a copy
 *      elsewhere, to which the voter's port is relayed.
 *   2. If the old cluster has had a leader for at least T, keep serving.
 *      Clients may already depend on it.  Both clusters then serve until the operator stops one.
 *   3. If the old cluster has had no leader for at least T, fence.
 *   4. If this member has just been elected leader, fence.  Otherwise its leadership would bring
 *      the old cluster back into service.
 *   5. Otherwise it is too early to tell.  Do not fence yet, but stay out of elections until one of
 *      the rules above applies.
 *
 * docs/internals/MEMBERSHIP.md ("After a recovery or restore") gives the reasons, and says how a
 * fence ends. */
#ifndef NODE_IDENTITY_SPLIT_H
#define NODE_IDENTITY_SPLIT_H

#include <node/node.h>
#include <node/shared/node_private.h>
#include <peer/refusal.h>
#include <raft/raft.h>
#include <wire/frame/envelope.h>

/* Call at startup.  Reads the record of a fence from disk: a node that has stopped serving because
 * a newer cluster replaced its cluster must not serve again just because it has restarted. */
void split_start(struct node *node);
/* Stops this node from serving if a restored or recovered cluster has replaced this node's cluster,
 * because the two clusters must not both accept writes.  Lets the node resume if a majority of the
 * old cluster serves anyway, because stopping one node then prevents nothing.  Call at least once a
 * second. */
void split_run(struct node *node);

/* Call when we refuse a peer that belongs to another cluster.  If `holdfast recover` or `restore`
 * created our cluster, adds our lineage and address to `refusal`.  The peer can then determine
 * whether our cluster replaces its own. */
void split_refuse(struct node *node, const struct envelope *envelope, struct refusal *refusal);
/* Call when the peer `by` has refused this node.  If the refusal shows that the peer's cluster was
 * made from our cluster's data, records that fact, and may fence this node. */
void split_on_refused(struct node *node, raft_id by, const struct refusal *refusal);

/* Returns true if this node has a leader, and has had one for longer than an election takes.  The
 * node includes the result in the status reports that it sends to its peers. */
bool split_has_lasting_leader(const struct node *node);

/* Two clusters are *related* if one was restored or recovered from the other.  Returns the related
 * cluster with which this node has recently had contact, or NULL if there is none.
 *
 * If this node has stopped serving because of a related cluster, returns that
 * cluster even without recent contact. */
const struct other_cluster *split_other_cluster(const struct node *node);

#endif
