/* entry_timestamp.h - the time that a leader writes into its entries. */
#ifndef NODE_REPLICATION_ENTRY_TIMESTAMP_H
#define NODE_REPLICATION_ENTRY_TIMESTAMP_H

#include "../node_private.h"

void timestamp_start(struct node *node);
uint64_t timestamp_take(struct node *node);
uint64_t timestamp_now(const struct node *node); /* what timestamp_take would return */

#endif
