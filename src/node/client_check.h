/* client_check.h - keeps a write that has waited for a leader from being sent after its client has
 * left.  That client may meanwhile have written a newer value through another node.
 *
 * The node can learn of a new leader before the API has seen a hang-up that happened earlier,
 * because peers are served first, and clients perhaps on other threads.  So after each time without
 * a leader, the node sends no write until the API has checked its clients, and has cancelled the
 * ops of those that are gone.  The node also asks at intervals while it has no leader.
 *
 * Call these functions on the node's thread. */
#ifndef NODE_CLIENT_CHECK_H
#define NODE_CLIENT_CHECK_H

struct node;

/* Starts a check, and returns how many later calls of client_check_answer complete it. */
typedef unsigned client_check_fn(void *arg);

/* Without a `check`, the node does not hold writes back. */
void client_check_set(struct node *node, client_check_fn *check, void *arg);
void client_check_answer(struct node *node);

#endif
