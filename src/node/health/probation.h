/* probation.h - a node with a higher --leader-priority than the leader's does not report itself
 * healthy, and so does not take over, until it has shown that it would not have to yield again. */
#ifndef NODE_HEALTH_PROBATION_H
#define NODE_HEALTH_PROBATION_H

#include "../node_private.h"

enum { PREFERRED_AFTER_MS = 10 * 1000 }; /* of good health, before a higher priority takes over */

void probation_start(struct node *node);
void probation_run(struct node *node);      /* sets node->best_health */
void probation_on_write(struct node *node); /* any write of the log has finished */
/* This node has yielded to a member with `free_bytes`, because a write did not fit here. */
void probation_require_space(struct node *node, uint64_t free_bytes);

#endif
