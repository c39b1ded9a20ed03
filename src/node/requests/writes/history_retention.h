/* history_retention.h - decides how long past revisions are kept.
 *
 * The leader proposes a compaction when the history is too large or too old, or when a majority is
 * short of disk space. Every node then deletes the compacted versions on its own schedule, after
 * its reads in progress have finished. */
#ifndef NODE_REQUESTS_WRITES_HISTORY_RETENTION_H
#define NODE_REQUESTS_WRITES_HISTORY_RETENTION_H

#include <node/shared/node_private.h>

void retention_start(struct node *node);
void retention_run(struct node *node);
/* Returns true if a lack of disk space has made this node, as leader, compact the history within
 * the last ten minutes. */
bool retention_compacted_early(const struct node *node);
/* Call when a read at `revision` is unfinished, for example between two pages of a list.  This node
 * then keeps the data of that revision for a while, even if the revision is compacted.  On a nearly
 * full disk, the node deletes the data anyway. */
void retention_hold(struct node *node, uint64_t revision);

#endif
