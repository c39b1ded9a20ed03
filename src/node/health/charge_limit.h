/* charge_limit.h - the leader's side of flow control: combines the members' reports into the limit
 * that it logs, and decides whether a write is proposed, waits or is refused. */
#ifndef NODE_HEALTH_CHARGE_LIMIT_H
#define NODE_HEALTH_CHARGE_LIMIT_H

#include "../node_private.h"

#include <holdfast/blob.h>
#include <holdfast/op.h>
#include <holdfast/raft.h>
#include <holdfast/wire.h>

void charge_limit_start(struct node *node);
void charge_limit_on_report(struct node *node, raft_id from, const struct frame *frame);
void charge_limit_run(struct node *node); /* before the writes of each iteration */

/* A COMMAND_LIMITS if the logged one is out of date, else NULL.  The caller owns it. */
struct blob *charge_limit_next_command(const struct node *node);

/* `pending`: the expected charges of the writes that were admitted before. */
bool charge_limit_admits(const struct node *node, const struct op *op, uint64_t pending);
/* For the oldest write that is not admitted.  True: the members are asked for more, and it should
 * wait.  False: it is to be refused. */
bool charge_limit_request_space(struct node *node, const struct op *op);

/* How much more space a majority needs for a write that waits, or for the next one after a write
 * that found it full.  0 in an idle cluster, and if only a minority is full, even the leader. */
uint64_t charge_limit_lacking_bytes(const struct node *node);
/* With two nodes and a witness, while both keep up: the free space of the fuller one.  Otherwise
 * UINT64_MAX. */
uint64_t charge_limit_copies_free_bytes(const struct node *node);

#endif
