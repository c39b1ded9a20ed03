/* forwarded_requests.h - the leader's handlers for client requests that followers forward to it.
 *
 * Each function takes a message from the follower `from`, and sends the reply once the request has
 * ended.  A node that does not lead replies with a refusal.
 *
 * The network can deliver a request twice.  A write or a membership change is dropped without a
 * reply if it may be a duplicate, for example if this node could have seen it before a restart.
 * Running the request could apply it twice, and a refusal could wrongly say that it was not
 * applied.  Only a keepalive may run twice. */
#ifndef NODE_FORWARDED_REQUESTS_H
#define NODE_FORWARDED_REQUESTS_H

#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <wire/frame/frame.h>

void forwarded_on_write(struct node *node, raft_id from, const struct frame *frame);
void forwarded_on_change(struct node *node, raft_id from, const struct frame *frame);
void forwarded_on_read_index(struct node *node, raft_id from, const struct frame *frame);

#endif
