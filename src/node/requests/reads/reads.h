/* reads.h - serves client reads.  Each read waits until this node's state is as recent as the read
 * demands, and queries.c then performs it.  Requests other than reads also wait in this module if
 * they need a recent state. */
#ifndef NODE_REQUESTS_READS_READS_H
#define NODE_REQUESTS_READS_READS_H

#include <base/err.h>
#include <node/op.h>
#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <wire/frame/frame.h>

void reads_start(struct node *node);
/* Submits a read, or an OP_WRITE whose command only reads.  A read that accepts stale data may
 * complete during this call.  The request fails with ERR_OVERLOADED if READS_MAX reads are
 * pending. */
void reads_submit(struct node *node, struct op *op);
/* On the leader, obtains a read index for a follower.  The request completes as soon as the index
 * is in op->read.index.  It does not wait until the leader has applied the log up to that index. */
void reads_submit_index_only(struct node *node, struct op *op);
/* Makes a request of any type wait, like a linearizable read, until this node has applied every
 * entry that is committed now.  Then calls node->on_barrier_passed, which continues the request. */
void reads_submit_barrier(struct node *node, struct op *op);
/* Makes a request that has just passed a barrier wait for one more entry.  Then calls
 * node->on_barrier_passed again. */
void reads_await_next_entry(struct node *node, struct op *op);
/* Call when this node's copy of the permissions denies a request, but may be out of date.  Like
 * reads_submit_barrier, this lets the node catch up, so that the request can be checked again.
 *
 * Any unauthorized client can cause such a recheck, so rechecks are limited.  Each waits only
 * briefly, and then fails with ERR_NO_LEADER or ERR_SHUTTING_DOWN, so that the client asks another
 * node.  `op` fails with ERR_OVERLOADED if AUTH_RECHECKS_MAX are already waiting. */
void reads_submit_auth_recheck(struct node *node, struct op *op);
/* Sends a single read index request (Raft's ReadIndex) on behalf of all reads that are waiting for
 * a read index. */
void reads_run(struct node *node);
/* Continues the reads that are too large to serve at once.  Spends at most the processor time
 * budget in `node->work`. */
void reads_run_large(struct node *node);
/* Retries each read that was put aside because its LMDB pages were not in memory, if the state
 * store has since fetched those pages from disk. */
void reads_on_pages(struct node *node);
/* Fails the reads that were cancelled, or whose deadline has passed at `now_ms`.  Pass UINT64_MAX
 * to fail all reads. */
void reads_expire(struct node *node, uint64_t now_ms);
void reads_refuse_all(struct node *node, enum err err);

/* Takes the local Raft core's answer to this node's request for a read index.  `tag` is the number
 * of that request.  If `ok` is false, the request has failed and will be retried. */
void reads_on_index(struct node *node, uint64_t tag, bool ok, raft_index index);
/* Like reads_on_index, but on a follower, where the answer comes from the leader in `frame`. */
void reads_on_reply(struct node *node, raft_id from, const struct frame *frame);
/* Call after applying entries. Serves the reads that were waiting for those entries. */
void reads_applied(struct node *node);
/* Call when the leader has changed. Requests for a read index that went to the old leader are sent
 * again to the new one. */
void reads_new_leader(struct node *node);
/* Call when the connection to `peer` has failed. If that peer was asked for a read index, the
 * request is repeated after a short delay. */
void reads_peer_lost(struct node *node, raft_id peer);

/* Updates node->fresh_ms, the latest time at which this node's state is known to have been up to
 * date.  The information comes from the Raft core. */
void reads_update_freshness(struct node *node);

#endif
