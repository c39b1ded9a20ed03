/* probation.h - keeps a node with a high --leader-priority from becoming leader too soon after a
 * fault.
 *
 * A node with a high priority takes over the leadership once it reports itself healthy.  After a
 * slow disk write or a lack of disk space, that could be premature.  So the node is put on
 * *probation*: it does not report full health until it has shown that the fault is over. */
#ifndef NODE_HEALTH_PROBATION_H
#define NODE_HEALTH_PROBATION_H

#include <node/shared/node_private.h>

/* A member with a higher priority than the leader takes over after being healthy for this long. */
enum { PREFERRED_AFTER_MS = 10 * 1000 };

void probation_start(struct node *node);
/* While this node is on probation, caps the health that it reports (node->best_reportable_health).
 *
 * If a slow disk is now idle, also starts a test write to measure its speed. */
void probation_run(struct node *node);
/* Call whenever a write of the log has finished, to judge the speed of the disk. */
void probation_on_write(struct node *node);
/* Call when this node has handed over the leadership for lack of disk space.  Until the node has a
 * total of `free_bytes` free, it will not take the leadership back, even if its --leader-priority
 * is higher than the new leader's. */
void probation_require_space(struct node *node, uint64_t free_bytes);

#endif
