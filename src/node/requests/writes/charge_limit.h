/* charge_limit.h - the leader's side of space management ("Space" in docs/internals/STORAGE.md).
 *
 * The cluster keeps a running total of all charges.  Each member reports how high that total may
 * rise before its own file is full.  The leader takes the highest value that a majority can store,
 * and writes it into the log as the *charge limit*.  It holds back any write that would raise the
 * total above this limit. */
#ifndef NODE_REQUESTS_WRITES_CHARGE_LIMIT_H
#define NODE_REQUESTS_WRITES_CHARGE_LIMIT_H

#include <base/blob.h>
#include <node/op.h>
#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <wire/frame/frame.h>

void charge_limit_start(struct node *node);

/* Call this on every node, whenever a status report arrives from another member.  If the report
 * comes from the leader and says that a write is waiting for disk space, the function allocates
 * disk space for that write on this node. */
void charge_limit_on_report(struct node *node, raft_id from, const struct frame *frame);

/* On the leader, recomputes from the members' reports how many more bytes a majority of the voters
 * can store.  The functions below use the result.  Call this in each loop iteration, before writes
 * are admitted. */
void charge_limit_run(struct node *node);

/* Returns a command (COMMAND_LIMITS) that announces to all nodes how much data may be written,
 * according to the disk space and the quota.  Returns NULL if the last such command needs no
 * update.  The caller owns the command, and should propose it. */
struct blob *charge_limit_next_command(const struct node *node);

/* Returns true if a majority of the voters has allocated enough disk space for the write `op`.
 * `pending_charge` is the number of bytes already reserved for earlier writes that were accepted
 * but are not yet applied. */
bool charge_limit_admits(const struct node *node, const struct op *op, uint64_t pending_charge);

enum space_outcome { SPACE_ADMITTED, SPACE_AWAITED, SPACE_REFUSED };

/* Checks whether the write `op` fits on the members' disks, like charge_limit_admits.  If not, the
 * leader may try one of these remedies, and the result is then SPACE_AWAITED:
 *   - It asks the members to grow their files.
 *   - It hands the leadership to a member that has more space.
 *   - It compacts the history.
 * After SPACE_REFUSED the leader may compact the history too, to make space for a retry.
 *
 * Call this for the oldest waiting write, and again in each loop iteration while it returns
 * SPACE_AWAITED. */
enum space_outcome charge_limit_request_space(struct node *node, const struct op *op,
                                              uint64_t pending_charge);

/* Returns how many bytes the leader should free by compacting the history, to make space for a
 * write that is waiting or was refused.  Returns 0 if no space is lacking.
 *
 * Also returns 0 if the other voters have enough space to commit the write without this node, and
 * one of them can take over as leader.  A handover then avoids the compaction. */
uint64_t charge_limit_lacking_bytes(const struct node *node);

/* Returns how many more bytes can be written with a copy on both data nodes, in a cluster of two
 * data nodes and a witness.  While this number is low, the caller compacts the history to keep the
 * history from growing.
 *
 * Returns UINT64_MAX in any other cluster.  Also returns UINT64_MAX while the follower with data is
 * down or lags, because new writes then have only one copy anyway. */
uint64_t charge_limit_copies_free_bytes(const struct node *node);

#endif
