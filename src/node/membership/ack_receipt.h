/* ack_receipt.h - proofs of what this node has acknowledged.
 *
 * With each acknowledgement the leader gets a receipt: the term, the index, and a number that only
 * this data directory can compute from them.  The leader returns it to a node that seems to have
 * lost entries (lost_writes.c).  So no peer can make a node believe that it has lost writes. */
#ifndef NODE_MEMBERSHIP_ACK_RECEIPT_H
#define NODE_MEMBERSHIP_ACK_RECEIPT_H

#include "../node_private.h"

void receipt_start(struct node *node);
void receipt_load(struct node *node);
void receipt_saved(struct node *node, const struct log_job *job);
/* Sends the receipt for an outgoing acknowledgement. */
void receipt_send(struct node *node, const struct raft_msg *reply);
bool receipt_is_own(const struct node *node, const struct frame *frame);
/* The index up to which this directory can account for its receipts of `term`. */
raft_index receipt_bound(const struct node *node, raft_term term);

#endif
