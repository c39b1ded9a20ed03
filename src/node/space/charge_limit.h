/* charge_limit.h - the leader's side of space management (docs/internals/SPACE.md).
 *
 * The *charge* of a write is the most bytes that the write can add to the state's file.  The
 * cluster keeps a running total of all charges.  Each member reports how high that total may rise
 * before its own file is full.  The leader takes the highest value that a majority can store, and
 * writes it into the log as the *charge limit*.  It holds back any write that would raise the total
 * above this limit. */
#ifndef NODE_SPACE_CHARGE_LIMIT_H
#define NODE_SPACE_CHARGE_LIMIT_H

#include "../node_private.h"

#include <holdfast/blob.h>
#include <holdfast/frame.h>
#include <holdfast/op.h>
#include <holdfast/raft.h>

void charge_limit_start(struct node *node);

/* Call this on every node, whenever a status report arrives from another member.  If the report
 * comes from the leader and says that a write is waiting for disk space, the function allocates
 * disk space for that write on this node. */
void charge_limit_on_report(struct node *node, raft_id from, const struct frame *frame);

/* On the leader, computes the free disk space that a majority of the voters has, from their latest
 * status reports.  Call it in each loop iteration, before writes are admitted. */
void charge_limit_run(struct node *node);

/* Returns a COMMAND_LIMITS for the leader to propose, or NULL if the limits that are already in the
 * log need no update.  The command tells all nodes how much data may be written, according to the
 * disk space and the quota.  The caller owns the command. */
struct blob *charge_limit_next_command(const struct node *node);

/* Returns true if a majority of the voters has allocated enough disk space for the write `op`.
 * `pending_charge` is the number of bytes already reserved for earlier writes that were accepted
 * but are not yet applied. */
bool charge_limit_admits(const struct node *node, const struct op *op, uint64_t pending_charge);

enum space_outcome { SPACE_ADMITTED, SPACE_AWAITED, SPACE_REFUSED };

/* Checks whether the write `op` fits on the members' disks, like charge_limit_admits.  If not,
 * tries to get space: the leader may ask the members to grow their files, transfer the leadership,
 * or compact the history.  Call this for the oldest waiting write, and again in each loop iteration
 * while it returns SPACE_AWAITED. */
enum space_outcome charge_limit_request_space(struct node *node, const struct op *op,
                                              uint64_t pending_charge);

/* Returns how many bytes of free space are lacking for a write that is waiting or was recently
 * refused.  The leader should compact the history to free that much.  Returns 0 if there is no such
 * write, or if a majority has enough space.  Also returns 0 if only a majority without the leader
 * has enough, and another member can take over as leader. */
uint64_t charge_limit_lacking_bytes(const struct node *node);

/* In a cluster of two data nodes and a witness (a voter without data), returns the free space of
 * the data node that has less.  Returns UINT64_MAX in any other cluster, and while the other data
 * node is down or lags behind. */
uint64_t charge_limit_copies_free_bytes(const struct node *node);

#endif
