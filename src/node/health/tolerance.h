/* tolerance.h - how many voters may fail, and which may not (docs/internals/HEALTH.md). */
#ifndef NODE_HEALTH_TOLERANCE_H
#define NODE_HEALTH_TOLERANCE_H

#include "../node_private.h"

/* On the leader: completes a view that has the members, in the core's order, and their health. */
void tolerance_judge(const struct node *node, struct leader_view *view);

#endif
