/* parking.h - the one place where requests wait for an event that may never come.
 *
 * A watch, a client of a lock and a waiting write each have an owner, the module that waits for
 * their event.  The owner *parks* the request (struct parked in op.h).  This module wakes it if
 * anything else ends the wait: its deadline, its cancellation, the loss of its permission, or a
 * node that cannot serve.
 *
 * A periodic scan finds such requests, so applying an entry visits none of them.  The owner must
 * therefore check the permission itself before it answers with data. */
#ifndef NODE_REQUESTS_PARKING_H
#define NODE_REQUESTS_PARKING_H

#include <base/err.h>
#include <node/op.h>
#include <node/shared/node_private.h>

void parking_start(struct node *node);
void parking_run(struct node *node);
uint64_t parking_deadline(const struct node *node);

/* Parks a request.  Its permission must have been checked just before it is first parked. */
void parking_add(struct node *node, struct parked *parked);
/* Parks the request, and returns an error if the node cannot keep it.  The owner must then end it,
 * with parking_remove. */
enum err parking_admit(struct node *node, struct parked *parked);
void parking_remove(struct node *node, struct parked *parked);
/* Returns the request with the earliest `until_ms`, or NULL. */
struct parked *parking_earliest(const struct node *node);
/* Returns true once after roles or tokens may have changed. */
bool parking_take_auth_change(struct node *node, struct parked *parked);

/* Ends the parked requests with `err`, except those with `on_scan`: a waiting write fails through
 * its watch. */
void parking_refuse_all(struct node *node, enum err err);
/* Makes the cancelled requests without `on_scan` end within milliseconds. */
void parking_scan_soon(struct node *node);

/* Starts an OP_PAUSE. */
void parking_submit_pause(struct node *node, struct op *op);

#endif
