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
/* Call with each append reply that this node sends. If the reply acknowledges entries, the leader
 * also gets a signed receipt for them. */
void receipt_send(struct node *node, const struct raft_msg *reply);
/* Call at startup. Stops the node if an earlier run has recorded a loss of writes. Loads the data
 * directory's secret key, or creates one. */
void lost_load(struct node *node);
/* Call for each finished write of the log. If that write has recorded a loss, the node stops. */
void lost_saved(struct node *node, const struct log_job *job);
/* Takes a receipt from the node `from`. The leader keeps it. A follower has got its own receipt
 * back, and checks that its log still reaches that far. */
void lost_on_acknowledged(struct node *node, raft_id from, const struct frame *frame);
/* Call when the Raft core reports that a leader's log conflicts with entries that are committed on
 * this node. */
void lost_on_contradiction(struct node *node, const struct raft_update *update);

/* The leader calls these when a peer has made contact, as after a restart, or has rejected an
 * append. The peer may have lost entries, so the leader sends it its latest receipt to check. */
void lost_on_greeting(struct node *node, raft_id from);
void lost_on_rejection(struct node *node, const struct raft_msg *msg);

#endif
