/* apply_log.h - applies committed entries and flushes the resulting state (docs/internals/MVCC.md,
 * "The write buffer"). */
#ifndef NODE_REPLICATION_APPLY_LOG_H
#define NODE_REPLICATION_APPLY_LOG_H

#include "../node_private.h"

#include <holdfast/storage.h>
#include <holdfast/wire.h>

void apply_start(struct node *node); /* also when the state was replaced */
/* Applies some committed entries and calls `fn` for each.  True if reads now see more. */
typedef void apply_fn(struct node *node, const struct record *record,
                      const struct command_result *result);
bool apply_run(struct node *node, apply_fn *fn);
/* Requests the pages that the next entries need, if the state exceeds memory. */
void apply_prefetch(struct node *node);

void apply_flush(struct node *node); /* if it is time */
void apply_flushed(struct node *node, struct state_job *job);
bool apply_is_flushing(const struct node *node);
uint64_t apply_deadline(const struct node *node);

#endif
