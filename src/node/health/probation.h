/* probation.h - keeps a node with a high --leader-priority from taking over too early after a
 * fault.
 *
 * Such a node takes the leadership as soon as it reports itself healthy. After a slow write or a
 * lack of space, it is on *probation*: it reports a worse health until it has shown that the fault
 * is over. */
#ifndef NODE_HEALTH_PROBATION_H
#define NODE_HEALTH_PROBATION_H

#include "../node_private.h"

/* A member with a higher priority than the leader takes over after being healthy for this long. */
enum { PREFERRED_AFTER_MS = 10 * 1000 };

void probation_start(struct node *node);
/* Sets node->best_health, and starts a test write if an idle disk has to prove its speed. */
void probation_run(struct node *node);
/* Call whenever a write of the log has finished, to judge the speed of the disk. */
void probation_on_write(struct node *node);
/* Notes that this node has handed over the leadership because it had less than `free_bytes` of
 * space. The node will not take the leadership back by priority until it has that much. */
void probation_require_space(struct node *node, uint64_t free_bytes);

#endif
