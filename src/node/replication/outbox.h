/* outbox.h - sends the messages of the Raft core.
 *
 * Many kinds of message must wait until a write to the log is durable.  A vote, for example, must
 * be on disk before it is granted.  Such a message names that write by its sequence number, the
 * *ticket*, and waits here (docs/internals/RAFT.md, "The ticket rule"). */
#ifndef NODE_REPLICATION_OUTBOX_H
#define NODE_REPLICATION_OUTBOX_H

#include <node/shared/node_private.h>
#include <raft/raft.h>

/* An append from the Raft core sends at most this many bytes of entries, even if it is split into
 * several network frames.  The core sends the remaining entries later. */
enum { APPEND_BYTES_MAX = 4 * 1024 * 1024 };

void outbox_start(struct node *node);
/* Sends the message now, or holds a copy until the log write that it depends on is durable. */
void outbox_send(struct node *node, const struct raft_msg *msg);
/* Sends the held messages whose log writes have become durable. Call after writes have finished. */
void outbox_release(struct node *node);
/* Removes the oldest message that this node has sent to itself, such as its own vote, and stores it
 * in `msg`. Returns false if there is none. */
bool outbox_take_loopback(struct node *node, struct raft_msg *msg);

#endif
