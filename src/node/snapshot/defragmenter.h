/* defragmenter.h - returns the free pages of log and state to the file system. */
#ifndef NODE_SNAPSHOT_DEFRAGMENTER_H
#define NODE_SNAPSHOT_DEFRAGMENTER_H

#include "../node_private.h"

#include <holdfast/log_store.h>
#include <holdfast/node.h>
#include <holdfast/op.h>
#include <holdfast/snapshot_store.h>

void defrag_start(struct node *node);
void defrag_fini(struct node *node); /* its op ends with ERR_SHUTTING_DOWN */
void defrag_submit(struct node *node, struct op *op);
void defrag_run(struct node *node);
void defrag_job_done(struct node *node, const struct snapshot_job *job); /* REWRITE */
void defrag_saved(struct node *node, const struct log_job *job); /* any finished write of the log */
bool defrag_is_running(const struct node *node);
bool defrag_transfer(const struct node *node, struct node_transfer *out); /* false: none */

#endif
