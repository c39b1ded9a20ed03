/* follower_pacing.h - decides when the leader sends new entries to each follower.  The followers
 * that are needed for a commit get them immediately.  The others get them later, in batches. */
#ifndef NODE_REPLICATION_FOLLOWER_PACING_H
#define NODE_REPLICATION_FOLLOWER_PACING_H

#include <node/shared/node_private.h>
#include <node/shared/peers.h>
#include <raft/raft.h>

/* Records that the entries up to `last` were sent to the peer, in order to measure how long the
 * peer takes to acknowledge them. */
void pacing_sent(struct node *node, struct peer *peer, raft_index last);
/* Call with a follower's reply to an append.  Ranks the followers by speed again. */
void pacing_acknowledged(struct node *node, const struct raft_msg *msg);
/* Forgets the peer's measured latency, and stops delaying the entries that are sent to the peer.
 * Call when the leader changes, or when an append may have been lost. */
void pacing_reset(struct node *node, struct peer *peer);
/* Sends at once the entries that are being delayed for the follower `id`.  Call this when a
 * client's request, such as a read, waits for that follower to apply the entries. */
void pacing_flush(struct node *node, raft_id id);
bool pacing_is_immediate(struct node *node, raft_id id);

#endif
