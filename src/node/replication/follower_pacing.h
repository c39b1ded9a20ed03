/* follower_pacing.h - lets the leader send new entries at once to the followers that a commit
 * needs, and in delayed batches to the other followers. */
#ifndef NODE_REPLICATION_FOLLOWER_PACING_H
#define NODE_REPLICATION_FOLLOWER_PACING_H

#include "../node_private.h"
#include "../peers.h"

#include <holdfast/raft.h>

/* Notes that the entries up to `last` were sent to the peer, to time its acknowledgement. */
void pacing_sent(struct node *node, struct peer *peer, raft_index last);
/* Takes a follower's reply to an append, and decides again which followers are the quickest. */
void pacing_acknowledged(struct node *node, const struct raft_msg *msg);
/* Forgets the peer's measured latency, and ends any delay of its entries. Call when the leader
 * changes, or when an append may have been lost. */
void pacing_reset(struct node *node, struct peer *peer);
/* Sends the entries that are being delayed for this follower, because it is waiting for them. */
void pacing_flush(struct node *node, raft_id id);
/* Whether new entries are sent to this follower without delay. */
bool pacing_is_immediate(struct node *node, raft_id id);

#endif
