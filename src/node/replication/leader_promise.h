/* leader_promise.h - leader stickiness: how long this node promises its leader not to vote for
 * another node (docs/internals/RAFT.md, "Leases"). */
#ifndef NODE_REPLICATION_LEADER_PROMISE_H
#define NODE_REPLICATION_LEADER_PROMISE_H

#include "../node_private.h"

#include <holdfast/storage.h>

void promise_start(struct node *node);
/* The longest promise that this node may send, or may have sent before it restarted. */
uint32_t promise_longest_ms(const struct node *node);
void promise_expire(struct node *node, uint64_t now_ms);
/* A log write that changes nothing, unless the row is being written anyway. */
void promise_save_again(struct node *node);
void promise_saved(struct node *node, const struct log_job *job);

#endif
