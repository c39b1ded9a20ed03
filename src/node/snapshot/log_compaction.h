/* log_compaction.h - drops old log entries whose effects are already in the state's file. */
#ifndef NODE_SNAPSHOT_LOG_COMPACTION_H
#define NODE_SNAPSHOT_LOG_COMPACTION_H

#include <node/shared/node_private.h>
#include <raft/raft.h>

/* Resets the progress of log compaction.  Call at startup, and again after a snapshot was
 * installed.  `base` is the index just before the log's first entry. */
void compact_start(struct node *node, raft_index base);
/* Drops a batch of the oldest entries, if the log holds more entries than it needs to keep. */
void compact_run(struct node *node);
/* Returns true if any entry at or before `last` is still needed by a reachable follower, or by a
 * snapshot transfer in progress. */
bool compact_is_needed_by_followers(struct node *node, raft_index last);
/* Requests that all log entries up to `last` be dropped, even if a follower needs them.  The
 * entries must already be applied and flushed to the state's file.  Call this repeatedly until it
 * returns true, which means that all the deletions have been passed to the log's writer thread. */
bool compact_through(struct node *node, raft_index last);

#endif
