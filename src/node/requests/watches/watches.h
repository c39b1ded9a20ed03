/* watches.h - serves clients that wait for changes to a key or to a range of keys (OP_WATCH).
 *
 * A watch is a series of requests, each of which ends when it delivers changes.  A watch that has
 * seen all changes waits in an index of ranges, and costs nothing until a key in its range changes.
 * A watch that starts in the past must first search the history.  That search gets a limited amount
 * of processor time in each iteration of the event loop.
 *
 * Example: at revision 7, three watches on [a,b) share one range in the index.  Revision 8 sets the
 * key "ab", so that range moves from the index to a list of changed ranges.  watches_run then
 * completes each of the three watches with the change to "ab".  Their next requests continue from
 * revision 9. */
#ifndef NODE_REQUESTS_WATCHES_WATCHES_H
#define NODE_REQUESTS_WATCHES_WATCHES_H

#include <node/op.h>
#include <node/shared/node_private.h>

void watches_start(struct node *node);
void watches_fini(struct node *node);
/* Starts the OP_WATCH request `op`.  The request fails with ERR_COMPACTED if it asks for changes
 * older than the oldest one kept, and with ERR_OVERLOADED if WATCHES_MAX watches are already
 * pending. */
void watches_submit(struct node *node, struct op *op);
/* Answers the watch requests that have new changes.  Stops when this task's budget of processor
 * time (node->work) is used up. */
void watches_run(struct node *node);
/* Ends the pending watch `op` without delivering any changes.  Cancellation is not reported as an
 * error.  The watch is completed synchronously. */
void watches_cancel(struct node *node, struct op *op);

#endif
