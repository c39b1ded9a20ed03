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

#include <base/err.h>
#include <node/op.h>
#include <node/shared/node_private.h>

void watches_start(struct node *node);
void watches_fini(struct node *node);
/* Starts the OP_WATCH request `op`.  The request fails with ERR_COMPACTED if it asks for changes
 * older than the oldest one kept, and with ERR_OVERLOADED if WATCHES_MAX watches are already
 * pending. */
void watches_submit(struct node *node, struct op *op);
/* Call when a snapshot has replaced the state. The snapshot may have other roles and tokens, so the
 * permissions of all watches are checked again. */
void watches_on_snapshot(struct node *node);
/* Answers the watch requests that have new changes.  Stops when this task's budget of processor
 * time (node->work) is used up. */
void watches_run(struct node *node);
/* Ends the watches that have passed their deadline, were cancelled, or have lost their permission,
 * and all watches if this node cannot serve them.  It may be called often, because it returns at
 * once if no scan is due.  Passing UINT64_MAX for `now_ms` ends all watches. */
void watches_scan(struct node *node, uint64_t now_ms);
/* Makes watches_scan run its next check within milliseconds, so that cancelled watches end soon. */
void watches_scan_soon(struct node *node);
/* Ends the pending watch `op` without delivering any changes.  Cancellation is not reported as an
 * error.  The watch is completed synchronously.
 *
 * Do not call this function from any watch's `done` callback, because the caller of that callback
 * may be iterating over the watches. */
void watches_cancel(struct node *node, struct op *op);
void watches_refuse_all(struct node *node, enum err err);
uint32_t watches_count(const struct node *node);
uint64_t watches_deadline(const struct node *node);

#endif
