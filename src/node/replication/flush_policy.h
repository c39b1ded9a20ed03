/* flush_policy.h - how large the write buffer may become.  --write-buffer covers both of its parts,
 * and the pages of the flush. */
#ifndef NODE_REPLICATION_FLUSH_POLICY_H
#define NODE_REPLICATION_FLUSH_POLICY_H

#include "../node_private.h"

/* How much of this work fits into memory; 0: wait for a flush. */
uint64_t flush_limit_work(const struct node *node, uint64_t work);
/* The same, but keeps part of the write buffer free for writes. */
uint64_t flush_limit_sweep(const struct node *node, uint64_t work);
/* Whether to flush now, because a later flush would need too much memory or time. */
bool flush_is_due(const struct node *node);

#endif
