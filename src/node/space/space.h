/* space.h - manages this node's disk space.  "Space" in docs/internals/STORAGE.md explains the
 * scheme with a worked example.  The code in this directory works in three steps:
 *
 *   1. space_measure.c measures the log, the state and the disk.
 *   2. space_budget.c computes this node's free space.  space_quorum.c computes how much data
 *      a majority of the voters can still store.
 *   3. space_decide.c decides what to do: accept a write, make it wait or refuse it, compact
 *      the history, or hand over the leadership.
 *
 * Steps 2 and 3 are pure functions.  These files act on the results:
 *
 *   space.c            on every node: allocates disk blocks, and holds back entries that do not fit
 *   space_alarm.c      on every node: informs the operator
 *   charge_limit.c     on the leader: admits only the writes that a majority can store
 *   snapshot_space.c   on a node that sends a snapshot: keeps the transfer from filling the disk
 *
 * In these files, the *charge* of a write is the most bytes that it can add to the state's file. */
#ifndef NODE_SPACE_SPACE_H
#define NODE_SPACE_SPACE_H

#include <base/slice.h>
#include <node/node.h>
#include <node/shared/node_private.h>
#include <node/space/space_sample.h>
#include <wire/command/command_result.h>
#include <wire/log_record.h>

/* Initializes the tracking of disk space, and takes a measurement.  Call this at startup, and again
 * after a snapshot has replaced the state. */
void space_start(struct node *node);
void space_run(struct node *node);
uint64_t space_deadline(const struct node *node);
/* Call after the stores' finished jobs have been processed.  Measures the disk space again if an
 * allocation, a flush or the deletion of log entries may have changed it. */
void space_on_storage(struct node *node);
/* Call this for each applied entry.  If the entry was refused because the quota is used up, the
 * function raises an alarm. */
void space_on_applied(struct node *node, const struct command_result *result);

/* Returns the latest measurement of disk space, which is at most about a second old.  The pointer
 * stays valid, and each later measurement overwrites the contents. */
const struct space_sample *space_last_sample(const struct node *node);
/* Measures the disk space now, and returns the new measurement.  Also starts to preallocate disk
 * blocks for the log or the state file if they need more. */
const struct space_sample *space_sample_now(struct node *node);
/* Measures the disk space again.  Call before answering a status request: the last measurement may
 * be too low, because some file systems free a removed file's space only after a delay.
 *
 * Does nothing if the file system has just refused to let the state's file grow.  A new measurement
 * could then show free space that a file system quota forbids this node to use. */
void space_refresh(struct node *node);
void space_status(const struct node *node, struct node_status *out);

/* Asks this node to allocate disk blocks for the `charge` of a write that is waiting for space.
 * Repeat the call every second for as long as the space is wanted. */
void space_want(struct node *node, uint64_t charge);
/* Call when this node, as the leader, refuses a write for lack of disk space.  Raises the alarm
 * `no_space`, which then stays on for a few seconds. */
void space_note_refusal(struct node *node);

/* ---- the state */

/* Returns `work`, the state machine's budget of processor time, lowered if disk space is short.
 * Changing a row costs at least WORK_ROW_MIN units, so a lower budget also limits the changed rows
 * to what the disk can take.
 *
 * `entry_bytes` is the size of the log entry to be applied, whose values need disk space too.  Pass
 * 0 if the work is not to apply an entry, but to delete old versions of keys after a compaction. */
uint64_t space_limit_work(const struct node *node, uint64_t work, uint64_t entry_bytes);
/* Returns true if the write buffer should be flushed now in order to free disk space. */
bool space_wants_flush(const struct node *node);
/* Returns true if this node should ask for a snapshot, because it has lacked the disk space for
 * committed entries for several seconds.  Later entries may delete keys, but the node is stuck
 * before those entries and cannot reach them.  In a snapshot those keys are already deleted, so a
 * snapshot may fit. */
bool space_needs_snapshot(const struct node *node);

/* ---- the log */

/* Reserves `bytes` of space in the log for entries that the caller then appends.  Returns false if
 * they do not fit yet.  In that case, the event loop is woken when there may be more space. */
bool space_reserve_for_log(struct node *node, uint64_t bytes);
/* Reserves space in a follower's log for the `n` entries of an AppendEntries message.  `bytes[i]`
 * is the encoded form of `records[i]`.  Returns false if the follower lacks the disk space to store
 * new entries, or to apply them.  The follower must then not store the entries. */
bool space_accepts_entries(struct node *node, const struct record *records,
                           const struct slice *bytes, uint32_t n);

#endif
