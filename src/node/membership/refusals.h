/* refusals.h - decides what a node does when peers reject its messages.  A rejection says that the
 * node was removed from the cluster, or that the peer knows this member by a different data
 * directory.
 *
 * A peer may be faulty, so a single peer must not be able to stop a node that has data:
 *
 *       if this node                         and is rejected by         then it
 *       has no data yet                      any peer                   stops
 *       founded a cluster alone, has data    any peer                   becomes disputed
 *       is any other member                  a majority of the voters   stops
 *
 * A *disputed* node serves no clients, but keeps running.  It contacts the rejecting peer every
 * second, and serves again once the rejections have ended.
 *
 * An example of the second row: node A founds a cluster alone, and B and C join later.  A loses its
 * disk and restarts with its old flags, so it founds a second cluster and accepts a write.  Then B
 * rejects A.  A now has data, so B alone must not stop it.  But A must not go on serving a second
 * cluster either. */
#ifndef NODE_MEMBERSHIP_REFUSALS_H
#define NODE_MEMBERSHIP_REFUSALS_H

#include "../node_private.h"

#include <holdfast/raft.h>

/* A node that refuses a peer sends the peer a text whose first word is the reason.  This word
 * means: "You were removed from the cluster."  holdfast/peer.h defines further reasons. */
#define REFUSAL_REMOVED "removed"
/* A refusal that begins with this word means: "You are running in a different cluster, but my
 * cluster still lists you as a member." */
#define REFUSAL_STILL_LISTED "known"

enum refusal_outcome {
    REFUSAL_IGNORED,
    REFUSAL_DISPUTES,
    REFUSAL_PROVES_REMOVAL,
    REFUSAL_PROVES_REPLACEMENT
};

/* Call when the peer `by` has rejected this node as a member.  `*why` is the peer's explanation.
 * One peer may be faulty, so the result also takes the recent rejections by other peers into
 * account (see the table at the top of this file).  If the result is REFUSAL_PROVES_REMOVAL, `*why`
 * is advanced past its first word, "removed". */
enum refusal_outcome refusals_evaluate(struct node *node, raft_id by, const char **why);
/* Call about once a second or more often.  While another cluster claims this node as a member
 * (`modes.disputed`), keeps asking that cluster's nodes whether they still do.  Clears the flag
 * after REFUSAL_VALID_MS without such a claim, so that the node serves clients again. */
void refusals_run(struct node *node);

/* Whether this node has founded an empty cluster alone, and is still that cluster's only member. */
bool refusals_is_lone_founder(const struct node *node);
/* A cluster that starts empty computes its id from the ids of its initial members.  Returns true if
 * `cluster` is the id that results from the initial members in this node's settings.  A cluster
 * that starts from a backup has a different id. */
bool refusals_is_fresh_cluster_id(const struct node *node, uint64_t cluster);

#endif
