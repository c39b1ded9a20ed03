/* space.h - a node's own disk space, as the rest of the node sees it.  docs/internals/SPACE.md
 * explains the scheme with a worked example.  The folder has three steps, and their users:
 *
 *     measure   space_measure.c                  facts about the two stores and the disk
 *     budget    space_budget.c, space_quorum.c   pure: figures for one node, and for a majority
 *     decide    space_decide.c                   pure: admit, wait, hand over, compact or refuse
 *
 *     space.c            on every node: allocates blocks, and limits what is logged and applied
 *     space_alarm.c      on every node: informs the operator
 *     charge_limit.c     on the leader: admits writes, and logs how much may be written
 *     snapshot_space.c   on a node that sends a snapshot: keeps that from filling the disk
 *
 * A *charge* is the most that a write can add to the state's file, in bytes. */
#ifndef NODE_SPACE_SPACE_H
#define NODE_SPACE_SPACE_H

#include "../node_private.h"
#include "space_sample.h"

#include <holdfast/command_result.h>
#include <holdfast/log_record.h>
#include <holdfast/node.h>
#include <holdfast/slice.h>

/* Call at startup, and again after a snapshot has replaced the state. */
void space_start(struct node *node);
void space_run(struct node *node);
uint64_t space_deadline(const struct node *node);
/* Call after the finished jobs of the log store and the state store have been handled. */
void space_on_storage(struct node *node);
/* Call for each applied entry, so that a refusal by the quota raises the alarm. */
void space_on_applied(struct node *node, const struct command_result *result);

/* Returns the latest measurement, which is at most about a second old.  The pointer stays valid,
 * and each later measurement overwrites the contents. */
const struct space_sample *space_last_sample(const struct node *node);
/* Measures now, starts any allocation that is due, and returns the new measurement. */
const struct space_sample *space_sample_now(struct node *node);
/* Measures again for a status request, because some file systems free a removed file late. */
void space_refresh(struct node *node);
/* Fills in the members of *out that concern space and the quota. */
void space_status(const struct node *node, struct node_status *out);

/* Makes this node allocate blocks for a waiting write that may add `charge` bytes to the state.
 * The request lapses unless it is repeated every second. */
void space_want(struct node *node, uint64_t charge);
/* Raises the alarm `no_space` for a few seconds, because the leader has refused a write. */
void space_note_refusal(struct node *node);

/* ---- the state */

/* Returns how many of `work` units of work the state machine may do, such that flushing the changes
 * is certain to fit on the disk.  `entry_bytes` is the size of the log entry to be applied.  Pass 0
 * for the work of deleting compacted history. */
uint64_t space_limit_work(const struct node *node, uint64_t work, uint64_t entry_bytes);
/* Returns true if the write buffer should be flushed now, because a flush would make space. */
bool space_wants_flush(const struct node *node);
/* Returns true if this node is *stalled*: it has no space to store or to apply committed entries.
 * That happens if the other members have more space than this one, or if an old read transaction
 * keeps this node's free pages from being reused. */
bool space_is_stalled(const struct node *node);
/* Returns true if this node has had no space for committed entries for seconds, and should ask for
 * a snapshot.  Applying the log will never reach the later deletes that would make space, but a
 * snapshot includes them. */
bool space_needs_snapshot(const struct node *node);

/* ---- the log */

/* Sets aside space in the log for entries of this size, which the caller then appends.  Returns
 * false if they do not fit yet; the event loop is woken when that may have changed. */
bool space_take_for_log(struct node *node, uint64_t bytes);
/* Sets aside space in a follower's log for the `n` entries of an AppendEntries message.  `bytes[i]`
 * is the encoded form of `records[i]`.  Returns false if the follower must not store the
 * entries. */
bool space_accepts_entries(struct node *node, const struct record *records,
                           const struct slice *bytes, uint32_t n);

#endif
