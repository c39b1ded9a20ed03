/* waiters.h - holds back a write until a condition is true.  A client asks for that with the URL
 * parameter `wait`.
 *
 * A *waiter* is such a write.  The waiters with the same condition (wait_condition.h) form a *wait
 * queue*, in the order of their arrival.  The node tests the condition against its own state, which
 * needs no log entry.  When the condition holds, the first waiter makes an *attempt*: it is
 * submitted like any write, but has no effect unless the condition still holds when it is applied.
 *
 * Example: A, B and C each wait to take one key from the empty prefix jobs/.  A client puts one key
 * there, and A's attempt takes it.  The condition is then false again, so B and C keep waiting.
 *
 * docs/internals/REQUESTS.md has the rules, under "Requests that wait". */
#ifndef NODE_REQUESTS_WAITING_WAITERS_H
#define NODE_REQUESTS_WAITING_WAITERS_H

#include <node/op.h>
#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <wire/frame/frame.h>

void waiters_start(struct node *node);
/* Fails all waiters.  Call only when no read, write or watch that this module has submitted is
 * still pending. */
void waiters_fini(struct node *node);
/* Holds back the write `op` until its condition is true, and then submits it.
 * op_waits_for_condition must be true for `op`.
 *
 * Call this only after this node has applied everything that was committed when the write arrived.
 * The write fails with ERR_OVERLOADED if there are already WATCHES_MAX waiting writes and watches
 * in total. */
void waiters_submit(struct node *node, struct op *op);
/* On the leader, submits a write that a follower held back until the write's condition became true,
 * and then forwarded.  The leader tests the condition again, and fails the write with ERR_NOT_READY
 * if it is false.
 *
 * The second test avoids useless log entries.  Suppose that several followers each forward a write
 * that waits to pop a queue, and the queue has one item.  Only the first write enters the log. */
void waiters_submit_forwarded(struct node *node, struct op *op);
/* Handles a FRAME_TURN.  A follower returns the turn if none of its clients waits for it any more.
 * The leader then goes on to the next node in the line. */
void waiters_on_turn(struct node *node, raft_id from, const struct frame *frame);
/* Submits the waiting writes whose condition now holds or whose wait has timed out.  Stops when the
 * budget of processor time in node->work is used up. */
void waiters_run(struct node *node);
uint64_t waiters_deadline(const struct node *node);

#endif
