/* change_requests.h - requests to change the members or the leader (OP_CHANGE). */
#ifndef NODE_MEMBERSHIP_CHANGE_REQUESTS_H
#define NODE_MEMBERSHIP_CHANGE_REQUESTS_H

#include "../node_private.h"

#include <holdfast/frame.h>
#include <holdfast/op.h>
#include <holdfast/raft.h>

void change_submit(struct node *node, struct op *op);
void change_run(struct node *node);
void change_expire(struct node *node, uint64_t now_ms); /* UINT64_MAX: ends all */
void change_new_leader(struct node *node);
void change_on_unsent(struct node *node, raft_id to, uint64_t request);
void change_on_reply(struct node *node, raft_id from, const struct frame *frame);

#endif
