/* history_retention.h - how long past revisions are kept.
 *
 * The leader proposes compactions: by size, by age, and when a majority is short of space.  Every
 * node then sweeps in its own time, and waits for the reads that are under way. */
#ifndef NODE_REQUESTS_HISTORY_RETENTION_H
#define NODE_REQUESTS_HISTORY_RETENTION_H

#include "../node_private.h"

void retention_start(struct node *node);
void retention_run(struct node *node);
bool retention_compacted_early(const struct node *node); /* within the last ten minutes */
/* A read of this revision will continue soon.  The sweep waits for it for a while, unless the
 * storage is full. */
void retention_hold(struct node *node, uint64_t revision);

#endif
