/* state_clock.h - advances the state's clock in an idle cluster.
 *
 * Tokens expire by the time stamp of the latest applied entry, so that all nodes agree.  In an idle
 * cluster that time stands still.  So when a token is due to expire, the leader proposes an entry
 * that only carries the time.  It does the same to record a step of the cluster's clock. */
#ifndef NODE_REQUESTS_WRITES_STATE_CLOCK_H
#define NODE_REQUESTS_WRITES_STATE_CLOCK_H

#include <node/shared/node_private.h>

void state_clock_run(struct node *node);
uint64_t state_clock_deadline(const struct node *node);

#endif
