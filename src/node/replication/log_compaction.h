/* log_compaction.h - drops old log entries whose effects are already in the state's file. */
#ifndef NODE_REPLICATION_LOG_COMPACTION_H
#define NODE_REPLICATION_LOG_COMPACTION_H

#include "../node_private.h"

#include <holdfast/raft.h>

/* Call at startup, and again after a snapshot was installed. The log begins after the index
 * `base`. */
void compact_start(struct node *node, raft_index base);
/* Drops the next batch of entries, if more are in the log than need to be kept. */
void compact_run(struct node *node);
/* Whether a reachable follower, or a snapshot that is being sent, still needs an entry up to
 * `last`. */
bool compact_is_needed_by_followers(struct node *node, raft_index last);
/* Asks to drop all entries up to `last`, even if a follower needs them. The state's file must
 * contain those entries. Call repeatedly: returns true once the log's writer thread has been given
 * all the necessary writes. */
bool compact_through(struct node *node, raft_index last);

#endif
