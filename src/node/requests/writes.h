/* writes.h - client writes, which the leader gathers and proposes, and a follower forwards. */
#ifndef NODE_REQUESTS_WRITES_H
#define NODE_REQUESTS_WRITES_H

#include "../node_private.h"

#include <holdfast/blob.h>
#include <holdfast/command_result.h>
#include <holdfast/err.h>
#include <holdfast/frame.h>
#include <holdfast/log_record.h>
#include <holdfast/op.h>
#include <holdfast/raft.h>

#include <stdlib.h>

/* For an op that the node itself has allocated; may serve as its `done`. */
static inline void internal_op_done(struct op *op)
{
    op_clear(op);
    free(op);
}

void writes_start(struct node *node);
void writes_submit(struct node *node, struct op *op);
/* A write of this node as the leader of this term, for which it vouches.  Takes the command.
 * `done` NULL: the outcome does not matter; else it must end with internal_op_done. */
void writes_submit_own(struct node *node, struct blob *command, uint64_t deadline_ms,
                       void (*done)(struct op *op), void *user);
void writes_run(struct node *node); /* proposes what was gathered, or sends it to the leader */
/* The next write with a COMMAND_KEEP_LEASE, or NULL.  The leader answers these without the log. */
struct op *writes_take_keepalive(struct node *node);
uint64_t writes_deadline(const struct node *node);
bool writes_are_proposed(const struct node *node);       /* nothing is left to propose */
void writes_expire(struct node *node, uint64_t now_ms);  /* UINT64_MAX: ends all */
void writes_refuse_all(struct node *node, enum err err); /* what was not proposed */

void writes_applied(struct node *node, const struct record *record,
                    const struct command_result *result);
/* A snapshot has replaced all entries up to `index`: their results are not known here. */
void writes_on_snapshot(struct node *node, raft_index index);
void writes_logged(struct node *node); /* node->durable has moved */
void writes_new_leader(struct node *node);

void writes_on_unsent(struct node *node, raft_id to, uint64_t request);
void writes_on_reply(struct node *node, raft_id from, const struct frame *frame);

#endif
