/* lock_views.h - serves the requests that wait for a lock (lock_turn.h). */
#ifndef NODE_REQUESTS_LOCKS_LOCK_VIEWS_H
#define NODE_REQUESTS_LOCKS_LOCK_VIEWS_H

#include <node/op.h>
#include <node/shared/node_private.h>

void lock_views_start(struct node *node);
/* Call after all parked requests and reads have ended. */
void lock_views_fini(struct node *node);
/* Starts an OP_LOCK_TURN. */
void lock_views_submit(struct node *node, struct op *op);
/* Brings the views up to date, and ends the requests whose turn has come. */
void lock_views_run(struct node *node);

#endif
