/* refusals.h - what a node concludes when peers refuse it as removed or replaced.
 *
 * A peer may be faulty, so its word alone must not end a node that has data:
 *
 *   this node                                  believes                  and then
 *   has no data yet                            any peer                  stops
 *   has founded a cluster alone, and has data  any peer, for a while     is disputed
 *   is any other member                        a majority of the voters  stops
 *
 * The second row is for the founder of a cluster that has grown.  If it loses its disk, its old
 * flags make it found a second cluster, which may accept a write before the first one contacts it.
 * A *disputed* node serves no clients, but keeps running.  It asks the peer again every second, and
 * serves again once the refusals have ended. */
#ifndef NODE_MEMBERSHIP_REFUSALS_H
#define NODE_MEMBERSHIP_REFUSALS_H

#include "../node_private.h"

#include <holdfast/raft.h>

/* The words with which refusals begin, in addition to those of holdfast/peer.h. */
#define REFUSAL_REMOVED "removed"
/* The refused node is in another cluster, but the refusing node's cluster lists it as a member. */
#define REFUSAL_KNOWN "known"

enum refusal_outcome {
    REFUSAL_IGNORED,
    REFUSAL_DISPUTES,
    REFUSAL_PROVES_REMOVAL,
    REFUSAL_PROVES_REPLACEMENT
};

/* Takes the refusal `*why` from the peer `by`.  For a removal, advances `*why` to the reason. */
enum refusal_outcome refusals_take(struct node *node, raft_id by, const char **why);
/* Repeats the greetings of a disputed node, and ends the dispute when they are not refused. */
void refusals_run(struct node *node);

/* Whether this node has bootstrapped an empty cluster alone, and is still its only member. */
bool refusals_is_lone_founder(const struct node *node);
/* Whether `cluster` is the id that the initial members would get without a restored backup. */
bool refusals_is_fresh_cluster_id(const struct node *node, uint64_t cluster);

#endif
