/* inbox.h - the network's callbacks (struct network_events; arg is the node). */
#ifndef NODE_INBOX_H
#define NODE_INBOX_H

#include "node_private.h"

#include <holdfast/blob.h>
#include <holdfast/peer.h>
#include <holdfast/raft.h>
#include <holdfast/wire.h>

enum verdict inbox_body(void *arg, const struct envelope *envelope, struct blob *body,
                        struct slice frames, char *why);
void inbox_unreachable(void *arg, raft_id id, enum lane lane);
void inbox_unsent(void *arg, raft_id to, struct slice bytes);
/* The leader's entries do not reach this node, or do not fit. */
void inbox_want_snapshot(struct node *node);

#endif
