/* draining.h - the task that runs between node_stop and node_stopped. */
#ifndef NODE_DRAINING_H
#define NODE_DRAINING_H

#include <node/shared/node_private.h>

/* Hands over the leadership, and fails the pending requests when their time is up. */
void draining_run(struct node *node);
uint64_t draining_deadline(const struct node *node);

#endif
