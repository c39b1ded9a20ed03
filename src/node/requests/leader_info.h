/* leader_info.h - the cluster as the leader sees it (OP_INFO). */
#ifndef NODE_REQUESTS_LEADER_INFO_H
#define NODE_REQUESTS_LEADER_INFO_H

#include "../node_private.h"

#include <holdfast/frame.h>
#include <holdfast/op.h>
#include <holdfast/raft.h>

void info_submit(struct node *node, struct op *op);
void info_applied(struct node *node);
void info_expire(struct node *node, uint64_t now_ms); /* UINT64_MAX: ends all */
void info_on_request(struct node *node, raft_id from, const struct frame *frame);
void info_on_reply(struct node *node, raft_id from, const struct frame *frame);

#endif
