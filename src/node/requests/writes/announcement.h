/* announcement.h - each member publishes its name and addresses to the cluster in a log entry. */
#ifndef NODE_REQUESTS_WRITES_ANNOUNCEMENT_H
#define NODE_REQUESTS_WRITES_ANNOUNCEMENT_H

#include <node/shared/node_private.h>

void announcement_run(struct node *node);
uint64_t announcement_deadline(const struct node *node);
/* Call periodically, to notice that the state no longer has this node's addresses. */
void announcement_tick(struct node *node);

#endif
