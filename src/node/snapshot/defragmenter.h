/* defragmenter.h - shrinks the log's file and the state's file (OP_DEFRAG). LMDB reuses free pages,
 * but never returns them to the file system. So the node replaces each file by a packed copy. */
#ifndef NODE_SNAPSHOT_DEFRAGMENTER_H
#define NODE_SNAPSHOT_DEFRAGMENTER_H

#include <node/node.h>
#include <node/op.h>
#include <node/shared/node_private.h>
#include <storage/log_store.h>
#include <storage/snapshot_store.h>

void defrag_start(struct node *node);
void defrag_fini(struct node *node); /* Fails all pending requests with ERR_SHUTTING_DOWN. */
/* Accepts a request to defragment the state (OP_DEFRAG).  If a defragmentation or a snapshot fetch
 * is already running, the request waits for that to finish, and then starts a new
 * defragmentation. */
void defrag_submit(struct node *node, struct op *op);
void defrag_run(struct node *node);
/* Call when the snapshot store has finished the SNAPSHOT_REWRITE job, which copies the state. */
void defrag_job_done(struct node *node, const struct snapshot_job *job);
/* Call for each finished write to the log store.  A defragmentation records in the log store that
 * it will install its copy of the state.  If `job` is the write of that record, this function
 * begins the installation. */
void defrag_saved(struct node *node, const struct log_job *job);
bool defrag_is_running(const struct node *node);
/* Describes the progress of the defragmentation in `out`. Returns false if none is running. */
bool defrag_transfer(const struct node *node, struct node_transfer *out);

#endif
