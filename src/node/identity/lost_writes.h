/* lost_writes.h - stops a node that has lost log entries which it had acknowledged, for example
 * because its data directory was replaced by an old copy.
 *
 * With each acknowledgement, a follower sends a *receipt*: the term and the acknowledged index,
 * with a signature.  The leader keeps the latest receipt, and later sends it back to the follower.
 * If the follower's log then ends before that index, the follower has lost entries. */
#ifndef NODE_IDENTITY_LOST_WRITES_H
#define NODE_IDENTITY_LOST_WRITES_H

#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <storage/log_store.h>
#include <wire/frame/frame.h>

void lost_start(struct node *node);
/* Call with each append reply that this node sends.  If the reply acknowledges entries, also sends
 * the leader a receipt. */
void receipt_send(struct node *node, const struct raft_msg *reply);
/* Call at startup.  Stops the node if an earlier process found that the node has lost acknowledged
 * log entries.  Also loads or creates the data directory's secret key, which signs the receipts. */
void lost_load(struct node *node);
/* Call after each finished log write.  This function acts on two kinds of `job`:
 *   - The job has saved a note that this node lost acknowledged entries.  The node now stops, and
 *     the note keeps it from running again.
 *   - The job has saved the data directory's secret key.  The node now starts to sign its
 *     acknowledgements with that key. */
void lost_saved(struct node *node, const struct log_job *job);
/* Handles a receipt that the node `from` has sent.
 *
 * The leader stores the receipt, and later sends it back to the follower, for example when the
 * follower has restarted. */
void lost_on_receipt(struct node *node, raft_id from, const struct frame *frame);
/* Call when the Raft core reports that a leader's log conflicts with entries that are committed on
 * this node. */
void lost_on_contradiction(struct node *node, const struct raft_update *update);

/* The leader calls lost_on_greeting when a peer has made contact, for example after a restart, and
 * lost_on_rejection when a peer has rejected an append.  In both cases the peer may have lost
 * entries that it had acknowledged, so the leader sends back the peer's latest receipt. */
void lost_on_greeting(struct node *node, raft_id from);
void lost_on_rejection(struct node *node, const struct raft_msg *msg);

#endif
