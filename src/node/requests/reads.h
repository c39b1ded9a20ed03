/* reads.h - client reads: waits until the state is current enough for them, and has queries.c
 * perform them. */
#ifndef NODE_REQUESTS_READS_H
#define NODE_REQUESTS_READS_H

#include "../node_private.h"

#include <holdfast/err.h>
#include <holdfast/frame.h>
#include <holdfast/op.h>
#include <holdfast/raft.h>

void reads_start(struct node *node);
void reads_submit(struct node *node, struct op *op);
/* Done once op->read.index is known. */
void reads_submit_index_only(struct node *node, struct op *op);
/* Waits like a linearizable read, then passes the op to node->on_admission. */
void reads_submit_admission(struct node *node, struct op *op);
/* The same for a locally denied op, with a short deadline and at most AUTH_RECHECKS_MAX. */
void reads_submit_auth_recheck(struct node *node, struct op *op);
void reads_run(struct node *node);
void reads_run_large(struct node *node);
void reads_on_pages(struct node *node);                /* the state store may have fetched some */
void reads_expire(struct node *node, uint64_t now_ms); /* UINT64_MAX: ends all */
void reads_refuse_all(struct node *node, enum err err);

/* The index for a round has come (or ok is false: ask again). */
void reads_on_index(struct node *node, uint64_t tag, bool ok, raft_index index);
/* The same, from the leader's reply. */
void reads_on_reply(struct node *node, raft_id from, const struct frame *frame);
void reads_applied(struct node *node); /* the applied or the readable index has grown */
void reads_new_leader(struct node *node);
void reads_peer_lost(struct node *node, raft_id peer);

/* Advances node->fresh_ms as far as the Raft core's latest confirmation allows. */
void reads_update_freshness(struct node *node);

#endif
