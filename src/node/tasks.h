/* tasks.h - starts and ends the modules that run in the event loop. */
#ifndef NODE_TASKS_H
#define NODE_TASKS_H

#include <node/shared/node_private.h>

void tasks_start(struct node *node);
void tasks_fini(struct node *node);

#endif
