/* lost_writes.h - this node has lost writes that it had acknowledged. */
#ifndef NODE_MEMBERSHIP_LOST_WRITES_H
#define NODE_MEMBERSHIP_LOST_WRITES_H

#include "../node_private.h"

#include <holdfast/frame.h>
#include <holdfast/log_store.h>
#include <holdfast/node_identity.h>
#include <holdfast/raft.h>

void lost_start(struct node *node);
/* Copies the data directory's secret key.  False: the key is not durable yet. */
bool receipt_directory_key(const struct node *node, unsigned char key[DIRECTORY_KEY_SIZE]);
void receipt_send(struct node *node, const struct raft_msg *reply); /* with an acknowledgement */
void lost_load(struct node *node); /* stops if an earlier run recorded a loss */
void lost_saved(struct node *node, const struct log_job *job);
void lost_on_acknowledged(struct node *node, raft_id from, const struct frame *frame);
/* A leader's log differs from what is committed here. */
void lost_on_contradiction(struct node *node, const struct raft_update *update);

/* The leader's side: a peer has greeted this node, or refuses an append. */
void lost_on_greeting(struct node *node, raft_id from);
void lost_on_rejection(struct node *node, const struct raft_msg *msg);

#endif
