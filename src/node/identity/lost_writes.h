/* lost_writes.h - stops a node that has lost log entries which it had acknowledged, for example
 * because its data directory was replaced by an old copy. */
#ifndef NODE_IDENTITY_LOST_WRITES_H
#define NODE_IDENTITY_LOST_WRITES_H

#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <storage/log_store.h>

/* Call at startup.  Stops the node if an earlier process has recorded a loss. */
void lost_load(struct node *node);
/* Call with each Raft message, before the core gets it.  Returns true if this or an earlier message
 * has shown a loss.  The caller must then drop the message. */
bool lost_is_evident(struct node *node, const struct raft_msg *msg);
/* Call after each finished log write.  Stops the node if `job` has recorded a loss. */
void lost_saved(struct node *node, const struct log_job *job);
/* Call when the Raft core reports that a leader's log conflicts with entries that are committed on
 * this node. */
void lost_on_contradiction(struct node *node, const struct raft_update *update);

#endif
