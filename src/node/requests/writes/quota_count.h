/* quota_count.h - counts the keys of a new quota, one log entry after the other.
 *
 * The state records how far the count has come, so whichever node leads continues it. */
#ifndef NODE_REQUESTS_WRITES_QUOTA_COUNT_H
#define NODE_REQUESTS_WRITES_QUOTA_COUNT_H

#include <node/shared/node_private.h>

void quota_count_run(struct node *node);
uint64_t quota_count_deadline(const struct node *node);

#endif
