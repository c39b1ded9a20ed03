/* change_requests.h - serves requests to change the members or the leader (OP_CHANGE). Any node
 * accepts such a request, and a follower forwards it to the leader. */
#ifndef NODE_MEMBERSHIP_CHANGE_REQUESTS_H
#define NODE_MEMBERSHIP_CHANGE_REQUESTS_H

#include <node/op.h>
#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <wire/frame/frame.h>

void change_submit(struct node *node, struct op *op);
void change_run(struct node *node);
/* Fails the requests whose deadline has passed at `now_ms`. UINT64_MAX fails all requests. */
void change_expire(struct node *node, uint64_t now_ms);
/* Call when the leader has changed. Requests that the old leader was handling start again with the
 * new leader. */
void change_new_leader(struct node *node);
/* Call when this node has tried to forward a request to the node `to`, but the message has
 * certainly never left this node.  `request` is the id in that message.  The request goes back to
 * waiting, and is tried again. */
void change_on_unsent(struct node *node, raft_id to, uint64_t request);
void change_on_reply(struct node *node, raft_id from, const struct frame *frame);

#endif
