/* refusals.h - decides what a node does when peers reject its messages.  A rejection says that the
 * node was removed from the cluster, or that its data directory was replaced by another.
 *
 * A peer may be faulty, so a single peer must not be able to stop a node that has data:
 *
 *   if this node                         and is rejected by         then it
 *   has no data yet                      any peer                   stops
 *   founded a cluster alone, has data    any peer, for a while      becomes disputed
 *   is any other member                  a majority of the voters   stops
 *
 * A *disputed* node serves no clients, but keeps running.  It contacts the rejecting peer every
 * second, and serves again once the rejections have ended.
 *
 * The second row covers this case: a node founds a cluster alone, and others join later.  The node
 * then loses its disk, and restarts with its old flags, so it founds a second cluster.  The second
 * cluster may accept a write before the first cluster contacts it. */
#ifndef NODE_MEMBERSHIP_REFUSALS_H
#define NODE_MEMBERSHIP_REFUSALS_H

#include "../node_private.h"

#include <holdfast/raft.h>

/* When a node refuses a peer, the first word of its message gives the reason.  REFUSAL_REMOVED
 * means that the refused node was removed from the cluster.  holdfast/peer.h defines further
 * reasons. */
#define REFUSAL_REMOVED "removed"
/* A refusal that begins with this word means: "My cluster lists you as a member, but you belong to
 * a different cluster." */
#define REFUSAL_KNOWN "known"

enum refusal_outcome {
    REFUSAL_IGNORED,
    REFUSAL_DISPUTES,
    REFUSAL_PROVES_REMOVAL,
    REFUSAL_PROVES_REPLACEMENT
};

/* Records that the peer `by` has refused this node with the message `*why`, and returns the
 * conclusion to draw from all recent refusals.  If the result is REFUSAL_PROVES_REMOVAL, `*why` is
 * advanced past the message's first word, "removed". */
enum refusal_outcome refusals_take(struct node *node, raft_id by, const char **why);
/* A node is *disputed*, and serves no clients, while a peer rejects its messages because another
 * cluster lists it as a member.  This function contacts those peers every second, and lets the node
 * serve clients again once no peer has rejected it for a while. */
void refusals_run(struct node *node);

/* Whether this node has founded an empty cluster alone, and is still that cluster's only member. */
bool refusals_is_lone_founder(const struct node *node);
/* Returns true if `cluster` is the id that this node's initial members would get by founding a new,
 * empty cluster.  That id is computed from their member ids.  A cluster that is restored from a
 * backup has a different id. */
bool refusals_is_fresh_cluster_id(const struct node *node, uint64_t cluster);

#endif
