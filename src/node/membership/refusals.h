/* refusals.h - decides what a node does when peers reject its messages.  A rejection says that the
 * node was removed from the cluster, or that the peer knows this member by a different data
 * directory.
 *
 * A peer may be faulty, so a single peer must not be able to stop a node that has data:
 *
 *     if this node                         and is rejected by         then it
 *     has no data yet                      any peer                   stops
 *     founded a cluster alone, has data    any peer, for a while      becomes disputed
 *     is any other member                  a majority of the voters   stops
 *
 * A *disputed* node serves no clients, but keeps running.  It contacts the rejecting peer every
 * second, and serves again once the rejections have ended.
 *
 * The second row covers this case.  Node A founds a cluster alone, and B and C join later.  A then
 * loses its disk and restarts with its old flags, so it founds a second cluster.  A may accept a
 * write there before B or C contacts it. */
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

/* Records that the peer `by` has refused to accept this node as a member, with the message `*why`.
 * Returns what follows from all recent refusals together, for example that this node was removed.
 * If the result is REFUSAL_PROVES_REMOVAL, `*why` is advanced past the message's first word,
 * "removed". */
enum refusal_outcome refusals_take(struct node *node, raft_id by, const char **why);
/* Call regularly.  Does nothing unless this node is *disputed*: a peer from another cluster rejects
 * its messages, saying that the other cluster lists this node as a member.  A disputed node serves
 * no clients.
 *
 * This function contacts the rejecting peers every second.  Once no peer has rejected this node for
 * a while, the node serves clients again. */
void refusals_run(struct node *node);

/* Whether this node has founded an empty cluster alone, and is still that cluster's only member. */
bool refusals_is_lone_founder(const struct node *node);
/* Returns true if `cluster` is the id that a new, empty cluster would get if the initial members in
 * this node's settings founded it.  A new cluster's id is computed from the ids of its members.  A
 * cluster restored from a backup has a different id. */
bool refusals_is_fresh_cluster_id(const struct node *node, uint64_t cluster);

#endif
