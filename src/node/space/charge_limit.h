/* charge_limit.h - the leader's side of space management (docs/internals/SPACE.md).
 *
 * The *charge* of a write is the most that the write can add to the state's file.  Each member
 * reports the highest total of charges for which its file has space.  The leader takes the total
 * that a majority can store, and writes it into the log as the *charge limit*.  It holds back any
 * write that would exceed this limit. */
#ifndef NODE_SPACE_CHARGE_LIMIT_H
#define NODE_SPACE_CHARGE_LIMIT_H

#include "../node_private.h"

#include <holdfast/blob.h>
#include <holdfast/frame.h>
#include <holdfast/op.h>
#include <holdfast/raft.h>

void charge_limit_start(struct node *node);

/* Call this on every node, whenever a status report arrives from another member.  If the leader
 * reports that a write is waiting for disk space, this node allocates disk blocks for that
 * write. */
void charge_limit_on_report(struct node *node, raft_id from, const struct frame *frame);

/* Combines the members' latest reports of their free space.  Call it in each loop iteration, before
 * writes are admitted. */
void charge_limit_run(struct node *node);

/* Returns a COMMAND_LIMITS for the leader to propose.  That command tells all nodes how much data
 * may be written.  Returns NULL if the disk space limit and the quota that are already in the log
 * need no update.  The caller owns the command. */
struct blob *charge_limit_next_command(const struct node *node);

/* Returns true if a majority has allocated disk space for the write `op`.  `pending_charge` is the
 * space that is set aside for the writes that are admitted but not yet applied. */
bool charge_limit_admits(const struct node *node, const struct op *op, uint64_t pending_charge);

enum space_outcome { SPACE_ADMITTED, SPACE_AWAITED, SPACE_REFUSED };

/* Like charge_limit_admits, but also tries to get space for a write that does not fit.  To get
 * space, the leader may ask the members to grow their files, transfer the leadership, or compact
 * the history.  Call this for the oldest waiting write, and again in each loop iteration while it
 * returns SPACE_AWAITED. */
enum space_outcome charge_limit_request_space(struct node *node, const struct op *op,
                                              uint64_t pending_charge);

/* Returns how many bytes of history the leader should compact early to make room for a write that
 * is waiting or was recently refused.  Returns 0 if there is no such write, or if a majority has
 * enough space.  That majority need not include the leader. */
uint64_t charge_limit_lacking_bytes(const struct node *node);

/* In a cluster of two nodes and a witness, returns the free space of the fuller node.  Returns
 * UINT64_MAX in any other cluster, and while the other node is down or lags behind. */
uint64_t charge_limit_copies_free_bytes(const struct node *node);

#endif
