/* log_compaction.h - drops log entries that the state store already covers. */
#ifndef NODE_REPLICATION_LOG_COMPACTION_H
#define NODE_REPLICATION_LOG_COMPACTION_H

#include "../node_private.h"

/* Also after a snapshot: the log begins after it. */
void compact_start(struct node *node, raft_index base);
void compact_run(struct node *node);
/* The log is nearly full: flush the state now, so that entries can be dropped. */
bool compact_is_urgent(const struct node *node);

#endif
