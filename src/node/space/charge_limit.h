/* charge_limit.h - the leader's side of space management (docs/internals/SPACE.md).
 *
 * A *charge* is the most that a write can add to the state's file.  Each member reports up to which
 * total of charges its file has space.  The leader writes the total that a majority has promised
 * into the log, as the *charge limit*, and holds back the writes that would exceed it. */
#ifndef NODE_SPACE_CHARGE_LIMIT_H
#define NODE_SPACE_CHARGE_LIMIT_H

#include "../node_private.h"

#include <holdfast/blob.h>
#include <holdfast/frame.h>
#include <holdfast/op.h>
#include <holdfast/raft.h>

void charge_limit_start(struct node *node);

/* Call on every node for each status report of another member.  If the leader's report says that a
 * write waits for space, this node allocates blocks for that write. */
void charge_limit_on_report(struct node *node, raft_id from, const struct frame *frame);

/* Combines the members' latest reports.  Call in each loop iteration before writes are admitted. */
void charge_limit_run(struct node *node);

/* Returns a COMMAND_LIMITS for the leader to propose, which tells all nodes how much may be
 * written.  Returns NULL if the limit and the quota in the log are recent enough.  The caller owns
 * the command. */
struct blob *charge_limit_next_command(const struct node *node);

/* Returns true if a majority has allocated disk space for the write `op`.  `pending_charge` is the
 * space that is set aside for the writes that are admitted but not yet applied. */
bool charge_limit_admits(const struct node *node, const struct op *op, uint64_t pending_charge);

enum space_outcome { SPACE_ADMITTED, SPACE_AWAITED, SPACE_REFUSED };

/* Like charge_limit_admits, but also tries to get space for a write that lacks it.  This may make
 * the members allocate, transfer the leadership, or have the history compacted.  Call it for the
 * oldest waiting write, and again in each loop iteration while it returns SPACE_AWAITED. */
enum space_outcome charge_limit_request_space(struct node *node, const struct op *op,
                                              uint64_t pending_charge);

/* Returns how many bytes of history the leader should compact early, because a majority lacks space
 * for a waiting or recently refused write.  Returns 0 if no write is affected, or if only a
 * minority is full, even if the leader belongs to that minority. */
uint64_t charge_limit_lacking_bytes(const struct node *node);

/* In a cluster of two nodes and a witness, returns the free space of the fuller node.  Returns
 * UINT64_MAX in any other cluster, and while the other node is down or lags behind. */
uint64_t charge_limit_copies_free_bytes(const struct node *node);

#endif
