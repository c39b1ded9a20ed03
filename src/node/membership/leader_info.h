/* leader_info.h - answers requests for the leader's description of the cluster (OP_INFO). The
 * leader answers at once. A follower asks the leader, and fails the request with ERR_NO_LEADER if
 * no answer arrives. */
#ifndef NODE_MEMBERSHIP_LEADER_INFO_H
#define NODE_MEMBERSHIP_LEADER_INFO_H

#include <node/op.h>
#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <wire/frame/frame.h>

void info_submit(struct node *node, struct op *op);
/* Call this after applying entries.  An OP_INFO request that has received the leader's description
 * of the cluster still waits until this node has applied the log up to the leader's commit index.
 * This function completes the requests whose wait is over. */
void info_applied(struct node *node);
/* Fails the requests whose deadline has passed at `now_ms`. UINT64_MAX fails all requests. */
void info_expire(struct node *node, uint64_t now_ms);
/* Answers a follower's request for the description of the cluster. A node that does not lead
 * ignores the request. */
void info_on_request(struct node *node, raft_id from, const struct frame *frame);
void info_on_reply(struct node *node, raft_id from, const struct frame *frame);

#endif
