/* flush_policy.h - limits the memory of the write buffer to --write-buffer.
 *
 * The limit covers the open and the sealed buffer, and the pages that LMDB holds in memory during
 * the flush. */
#ifndef NODE_APPLY_FLUSH_POLICY_H
#define NODE_APPLY_FLUSH_POLICY_H

#include <node/shared/node_private.h>

/* Returns the budget `work`, capped so that applying entries for that long cannot overfill the
 * write buffer.  The cap assumes that each unit of work adds the most bytes possible.  Returns 0 if
 * the caller must wait for a flush. */
uint64_t flush_limit_work(const struct node *node, uint64_t work);
/* Returns how much of `work` (processor time, in the units of node->work) may be spent on deleting
 * old versions of keys.  These deletes take up space in the write buffer, so they are limited to
 * leave space for the writes of clients. */
uint64_t flush_limit_sweep(const struct node *node, uint64_t work);
/* Returns true if the write buffer should be flushed now, because a later flush would need too much
 * memory or take too long. */
bool flush_is_due(const struct node *node);

#endif
