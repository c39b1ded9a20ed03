/* leases.h - the leader's work on leases: it answers keepalives, and ends the leases that have
 * expired.
 *
 * A keepalive is forwarded to the leader like a write, but normally gets no log entry.  The leader
 * handles it like a linearizable read: it answers once a majority has confirmed its leadership. */
#ifndef NODE_REQUESTS_LEASES_LEASES_H
#define NODE_REQUESTS_LEASES_LEASES_H

#include <node/op.h>
#include <node/shared/node_private.h>

void leases_start(struct node *node);
void leases_stop(struct node *node);
/* Builds the command that carries an OP_KEEPALIVE to the leader, and stores it in op->write. */
void leases_encode_keepalive(struct op *op);
/* Fills in op->keepalive from the leader's result in op->write, when an OP_KEEPALIVE has ended. */
void leases_decode_keepalive(struct op *op);
/* Keepalives reach the leader in the queue of writes, but are not proposed to the log like writes.
 * On the leader, this function takes them out of that queue and renews their leases.  Each
 * keepalive is answered later, once a majority has confirmed the leadership. */
void leases_take_keepalives(struct node *node);
/* Finishes the keepalive `op`.  Call when a majority has confirmed that this node was leader when
 * the request arrived.
 *
 * Normally `op` is answered at once.  But a lease's first keepalive in each term needs a log entry,
 * as does every keepalive for a key that was put with a time to live.  This function then proposes
 * the entry, and `op` is answered after it.  If the lease is about to end, `op`
 * waits for that end. */
void leases_confirmed(struct node *node, struct op *op);

/* On the leader, finds the expired leases and keys, and proposes log entries that remove them. */
void leases_run(struct node *node);
/* Returns the time at which leases_run next has something to do, or UINT64_MAX if there are no
 * leases or this node does not lead. */
uint64_t leases_deadline(const struct node *node);

#endif
