/* snapshot_fetch.h - replaces this node's state with a snapshot from another node.  That is needed
 * when the leader has already compacted entries that this node lacks, or when this node's state is
 * damaged. */
#ifndef NODE_SNAPSHOT_SNAPSHOT_FETCH_H
#define NODE_SNAPSHOT_SNAPSHOT_FETCH_H

#include <node/node.h>
#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <storage/snapshot_store.h>
#include <wire/frame/frame.h>

void fetch_start(struct node *node);
void fetch_fini(struct node *node);
/* Starts fetching a snapshot from the leader, unless a fetch is running.  Call this each time the
 * node finds that it cannot catch up from the log (RAFT_FETCH_SNAPSHOT, space_needs_snapshot).
 *
 * Repeated calls show that the snapshot is still needed.  If the calls stop before the leader has
 * offered a snapshot, the fetch is abandoned. */
void fetch_wanted(struct node *node);
void fetch_run(struct node *node);
uint64_t fetch_deadline(const struct node *node);
/* Call when the snapshot store has finished a SNAPSHOT_BEGIN, SNAPSHOT_WRITE, SNAPSHOT_VERIFY or
 * SNAPSHOT_ABORT job. */
void fetch_done(struct node *node, struct snapshot_job *job);
void fetch_on_open_reply(struct node *node, raft_id from, const struct frame *frame);
void fetch_on_chunk(struct node *node, raft_id from, const struct frame *frame);

/* Returns true if a fetched snapshot is now safe to install.  The caller must then ask the state
 * store to install it, because this function returns true only once for each snapshot. */
bool fetch_begins_install(struct node *node);
/* Call when the state store has installed the snapshot. Replaces node->sm by a new state machine on
 * the new state. */
void fetch_installed(struct node *node);

void fetch_status(const struct node *node, struct node_status *out);
/* Returns the node from which a snapshot is being fetched, or 0 if no fetch is running. */
raft_id fetch_sender(const struct node *node);
bool fetch_is_idle(const struct node *node);
/* Describes the progress of the fetch in `out`. Returns false if no fetch is running. */
bool fetch_transfer(const struct node *node, struct node_transfer *out);

#endif
