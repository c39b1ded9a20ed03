/* digest_check.h - finds nodes whose data differs from the others'. */
#ifndef NODE_HEALTH_DIGEST_CHECK_H
#define NODE_HEALTH_DIGEST_CHECK_H

#include "../node_private.h"

#include <holdfast/raft.h>
#include <holdfast/wire.h>

void digest_start(struct node *node);   /* also when the state was replaced */
void digest_applied(struct node *node); /* one entry */
/* True: this node's data may have diverged, and no client may see it (node_is_diverged). */
bool digest_run(struct node *node, uint64_t now_ms);
uint64_t digest_deadline(const struct node *node);
void digest_on_request(struct node *node, raft_id from, const struct frame *frame);
void digest_on_reply(struct node *node, raft_id from, const struct frame *frame);
/* This node's log and the cluster's hold different entries at `index`. */
void digest_contradicted(struct node *node, raft_index index);
raft_index digest_asked(const struct node *node); /* the entry that the current request is about */

#endif
