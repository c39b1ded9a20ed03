/* refusals.h - decides what a node does when peers refuse its messages.  A refusal says that the
 * node was removed from the cluster, or that the node's data directory is not the one that the
 * cluster has on record.
 *
 * A peer may be faulty, so a single peer's refusal must not stop a node that has data:
 *
 *   - A node that has no data yet stops when any peer refuses it.
 *   - A node that has data stops when a majority of the voters refuses it.  Those are the voters
 *     that it knows.  But they may have left too, so for a removal a majority of the present voters
 *     also counts, if they are at least two and the node has found each of them by itself.
 *   - A node that has data, and is alone in a cluster that it founded, has no other voters to ask.
 *     When any peer refuses it, the node becomes *disputed*: it runs, but serves no clients.
 *
 * An example of the last case: A is the founder of a cluster that B has joined.  A loses its disk
 * and restarts with its old flags, so it founds a second cluster and accepts a write.  B refuses A.
 * A must not stop on B's word alone, but must not keep serving a second cluster either.
 *
 * A disputed node contacts the refusing peer every second.  It serves again once the refusals end,
 * for example because the operator has shut down B.
 *
 * A process that any voter refuses as a duplicate is *duplicated*, and hands over the leadership.
 * If it led one side of a former partition, and its clone the other, no Raft message would cross
 * between the sides.  Any other leader reaches them both (lost_writes.c). */
#ifndef NODE_IDENTITY_REFUSALS_H
#define NODE_IDENTITY_REFUSALS_H

#include <node/shared/node_private.h>
#include <peer/refusal.h>
#include <raft/raft.h>
#include <wire/configuration.h>

enum refusal_outcome {
    REFUSAL_IGNORED,
    REFUSAL_DISPUTES,
    REFUSAL_PROVES_REMOVAL,
    REFUSAL_PROVES_REPLACEMENT
};

/* Call when the peer `by` has rejected this node as a member.
 * One peer may be faulty, so the result also takes the recent rejections by other peers into
 * account (see the list at the top of this file). */
enum refusal_outcome refusals_evaluate(struct node *node, raft_id by,
                                       const struct refusal *refusal);
/* Returns the cause of this node's removal.  Call after REFUSAL_PROVES_REMOVAL. */
enum removal refusals_removal(const struct node *node);
/* Fills `refusal` for a member that was removed. */
void refusals_of_removal(const struct node *node, enum removal cause, struct refusal *refusal);
/* Updates the evidence.  Call at least once a second.  A disputed node greets the refusing peers,
 * until no refusal has arrived for REFUSAL_VALID_MS. */
void refusals_run(struct node *node);

/* Whether this node has founded an empty cluster alone, and is still that cluster's only member. */
bool refusals_is_lone_founder(const struct node *node);
/* Returns true if `cluster` is the id that a cluster gets when it starts empty (*fresh*) with this
 * node's configured initial members.  That id is computed from the members' ids.  A cluster that
 * started from a backup, or with other members, has a different id. */
bool refusals_is_fresh_cluster_id(const struct node *node, uint64_t cluster);

#endif
