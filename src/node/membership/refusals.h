/* refusals.h - decides what a node does when peers reject its messages, saying that it was removed
 * from the cluster or replaced by another data directory.
 *
 * A peer may be faulty, so the word of one peer must not stop a node that has data:
 *
 *     this node                                  believes                  and then
 *     has no data yet                            any peer                  stops
 *     has founded a cluster alone, and has data  any peer, for a while     is disputed
 *     is any other member                        a majority of the voters  stops
 *
 * The second row is for a node that has founded a cluster alone, which others have joined later. If
 * that node loses its disk, its old flags make it found a second cluster. The second cluster may
 * accept a write before the first cluster contacts it.
 *
 * A *disputed* node serves no clients, but keeps running. It contacts the refusing peer every
 * second, and serves again once the refusals have ended. */
#ifndef NODE_MEMBERSHIP_REFUSALS_H
#define NODE_MEMBERSHIP_REFUSALS_H

#include "../node_private.h"

#include <holdfast/raft.h>

/* A refusal is a message whose first word gives the reason. This word means that the refused node
 * was removed from the cluster. holdfast/peer.h defines further words. */
#define REFUSAL_REMOVED "removed"
/* This word means that the refused node belongs to another cluster, although the refusing node's
 * cluster lists it as a member. */
#define REFUSAL_KNOWN "known"

enum refusal_outcome {
    REFUSAL_IGNORED,
    REFUSAL_DISPUTES,
    REFUSAL_PROVES_REMOVAL,
    REFUSAL_PROVES_REPLACEMENT
};

/* Records that the peer `by` has refused this node with the message `*why`, and returns what
 * follows from all recent refusals. With REFUSAL_PROVES_REMOVAL, `*why` is advanced past its first
 * word. */
enum refusal_outcome refusals_take(struct node *node, raft_id by, const char **why);
/* While this node is disputed (see above), contacts the refusing peers every second. Lets the node
 * serve clients again when no peer has refused it for a while. */
void refusals_run(struct node *node);

/* Whether this node has founded an empty cluster alone, and is still that cluster's only member. */
bool refusals_is_lone_founder(const struct node *node);
/* Whether `cluster` is the id that this node's initial members get when they found an empty
 * cluster. A cluster that is restored from a backup gets another id. */
bool refusals_is_fresh_cluster_id(const struct node *node, uint64_t cluster);

#endif
