/* lost_writes.h - stops a node that has lost log entries which it had acknowledged, for example
 * because its data directory was replaced by an old copy.
 *
 * A follower signs a *receipt* for each acknowledgement. The leader keeps the latest receipt, and
 * later shows it to the follower, which compares it with its own log. */
#ifndef NODE_MEMBERSHIP_LOST_WRITES_H
#define NODE_MEMBERSHIP_LOST_WRITES_H

#include "../node_private.h"

#include <holdfast/frame.h>
#include <holdfast/log_store.h>
#include <holdfast/node_identity.h>
#include <holdfast/raft.h>

void lost_start(struct node *node);
/* Copies the data directory's secret key to `key`. Returns false if the key is not on disk yet, and
 * so must not be used. */
bool receipt_directory_key(const struct node *node, unsigned char key[DIRECTORY_KEY_SIZE]);
/* Call this with each append reply that this node sends.  If the reply acknowledges entries, the
 * function sends the leader a signed receipt for those entries. */
void receipt_send(struct node *node, const struct raft_msg *reply);
/* Call at startup.  Stops the node if an earlier run found that the node has lost acknowledged log
 * entries.  Also loads or creates the data directory's secret key, which signs the receipts. */
void lost_load(struct node *node);
/* Call after each finished log write.  If that write stored the record that this node has lost
 * acknowledged entries, the node stops. */
void lost_saved(struct node *node, const struct log_job *job);
/* Handles a receipt (a follower's signed acknowledgement of log entries) sent by the node `from`.
 * On the leader, stores the receipt.  On a follower, the receipt is one that the follower signed
 * earlier, so this checks that the log still has the acknowledged entries. */
void lost_on_receipt(struct node *node, raft_id from, const struct frame *frame);
/* Call when the Raft core reports that a leader's log conflicts with entries that are committed on
 * this node. */
void lost_on_contradiction(struct node *node, const struct raft_update *update);

/* The leader calls the first function when a peer has made contact, for example after a restart,
 * and the second when a peer has rejected an append.  In both cases the peer may have lost entries.
 * So the leader sends back the peer's latest receipt (a signed acknowledgement), which the peer
 * checks against its log. */
void lost_on_greeting(struct node *node, raft_id from);
void lost_on_rejection(struct node *node, const struct raft_msg *msg);

#endif
