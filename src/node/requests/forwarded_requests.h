/* forwarded_requests.h - client requests that followers forward to the leader. */
#ifndef NODE_REQUESTS_FORWARDED_REQUESTS_H
#define NODE_REQUESTS_FORWARDED_REQUESTS_H

#include "../node_private.h"

#include <holdfast/frame.h>
#include <holdfast/raft.h>

void forwarded_on_write(struct node *node, raft_id from, const struct frame *frame);
void forwarded_on_change(struct node *node, raft_id from, const struct frame *frame);
void forwarded_on_read_index(struct node *node, raft_id from, const struct frame *frame);

#endif
