/* follower_pacing.h - which followers get new entries immediately, and which a little later. */
#ifndef NODE_REPLICATION_FOLLOWER_PACING_H
#define NODE_REPLICATION_FOLLOWER_PACING_H

#include "../node_private.h"
#include "../peers.h"

#include <holdfast/raft.h>

void pacing_sent(struct node *node, struct peer *peer, raft_index last); /* entries up to `last` */
void pacing_acknowledged(struct node *node, const struct raft_msg *msg);
void pacing_reset(struct node *node, struct peer *peer);
void pacing_flush(struct node *node, raft_id id); /* the peer is waiting for its queued frames */
bool pacing_is_immediate(struct node *node, raft_id id);

#endif
