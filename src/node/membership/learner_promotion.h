/* learner_promotion.h - the leader promotes learners that have caught up, and removes learners that
 * never connect.  With --remove-dead-after, it also replaces or removes dead members. */
#ifndef NODE_MEMBERSHIP_LEARNER_PROMOTION_H
#define NODE_MEMBERSHIP_LEARNER_PROMOTION_H

#include <node/shared/node_private.h>

void promotion_start(struct node *node);
void promotion_run(struct node *node);
uint64_t promotion_deadline(const struct node *node);

#endif
