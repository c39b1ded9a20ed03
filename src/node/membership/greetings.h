/* greetings.h - contacts other nodes when neither side would otherwise speak first. */
#ifndef NODE_MEMBERSHIP_GREETINGS_H
#define NODE_MEMBERSHIP_GREETINGS_H

#include <node/shared/node_private.h>

void greetings_run(struct node *node);
/* Returns the time at which this node should next contact the other members to look for a leader,
 * or UINT64_MAX if it need not.  Only a learner or a removed node has to look, because it never
 * starts an election and would otherwise stay silent forever.  From the replies, it learns which
 * node is the leader, or that it was removed. */
uint64_t greetings_deadline(const struct node *node);

#endif
