/* log_compaction.h - drops log entries that the state store already covers. */
#ifndef NODE_REPLICATION_LOG_COMPACTION_H
#define NODE_REPLICATION_LOG_COMPACTION_H

#include "../node_private.h"

#include <holdfast/raft.h>

/* Also after a snapshot: the log begins after it. */
void compact_start(struct node *node, raft_index base);
void compact_run(struct node *node);
/* A follower that is alive still needs entries up to `last`. */
bool compact_is_needed_by_followers(struct node *node, raft_index last);
/* Drops the entries up to `last`, which the state store covers, even if a follower needs them.
 * True: the log's writer has all jobs for that. */
bool compact_through(struct node *node, raft_index last);

#endif
