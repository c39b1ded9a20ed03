/* outbox.h - the Raft core's messages: sent, or held until the log write that they depend on is
 * durable. */
#ifndef NODE_REPLICATION_OUTBOX_H
#define NODE_REPLICATION_OUTBOX_H

#include "../node_private.h"

#include <holdfast/raft.h>

enum { APPEND_BYTES_MAX = 4 * 1024 * 1024 }; /* of one append message, over all its frames */

void outbox_start(struct node *node);
void outbox_send(struct node *node, const struct raft_msg *msg);
/* Sends the messages whose writes have become durable. */
void outbox_release(struct node *node);
/* The oldest message of this node to itself. */
bool outbox_take_loopback(struct node *node, struct raft_msg *msg);

#endif
