/* entry_timestamp.h - the time that a leader writes into its entries. */
#ifndef NODE_REPLICATION_ENTRY_TIMESTAMP_H
#define NODE_REPLICATION_ENTRY_TIMESTAMP_H

#include "../node_private.h"

void stamp_start(struct node *node);
uint64_t stamp_take(struct node *node);
uint64_t stamp_now(const struct node *node); /* what stamp_take would return */

#endif
