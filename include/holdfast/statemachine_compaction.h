/* statemachine_compaction.h - drops the old history of the keys.
 *
 * This takes two steps.  First, a COMMAND_COMPACT in the log moves the *compaction revision* on
 * all nodes, after which no new read may ask for an earlier revision.  Later, each node at its
 * own pace deletes the versions that were replaced up to that revision.  This deletion is the
 * *sweep*, and the revision up to which it deletes is the *horizon*.  At all times
 *
 *     swept <= horizon <= compacted <= revision
 *
 * A read that began before a compaction can continue until the horizon passes its revision. */
#ifndef HOLDFAST_STATEMACHINE_COMPACTION_H
#define HOLDFAST_STATEMACHINE_COMPACTION_H

#include <holdfast/err.h>

#include <stdint.h>

struct statemachine;

/* Returns the compaction revision, which is the oldest revision that a new read or watch may ask
 * for.  Returns 0 if nothing has been compacted. */
uint64_t statemachine_compacted(const struct statemachine *sm);
/* Returns the oldest revision that a read already in progress can still use.  This node has
 * deleted, or is deleting, the versions that only older revisions need. */
uint64_t statemachine_horizon(const struct statemachine *sm);
/* Returns the approximate size of all changes after the compaction revision. */
uint64_t statemachine_history_bytes(const struct statemachine *sm);
/* Returns the approximate size of the changes that are compacted, but whose deletion has not begun
 * on this node.  These are the changes compacted since the last statemachine_begin_sweep. */
uint64_t statemachine_unswept_bytes(const struct statemachine *sm);
/* Finds the latest revision up to which the history may be compacted.  A revision qualifies if
 * compacting there keeps at least `bytes` of changes.  It also qualifies if that drops only
 * revisions from before `time_ms`, unless `time_ms` is 0.  If no revision after the current
 * compaction revision qualifies, sets *revision to the current one (statemachine_compacted). */
MUST_CHECK enum err statemachine_find_compaction(struct statemachine *sm, uint64_t bytes,
                                                 uint64_t time_ms, uint64_t *revision);
/* Begins a sweep, which deletes the versions that no read of `revision` or later needs.  `revision`
 * is capped at the compaction revision.  The previous sweep must have finished. */
void statemachine_begin_sweep(struct statemachine *sm, uint64_t revision);
/* Returns true if a sweep (the deletion of compacted versions) has begun and not finished.  This
 * includes a sweep that a restart has interrupted. */
bool statemachine_is_sweeping(const struct statemachine *sm);
/* Continues to delete compacted versions, until none is left or the time budget `*work` is
 * spent. */
MUST_CHECK enum err statemachine_sweep(struct statemachine *sm, uint64_t *work);
/* Returns the revision up to which the versions discarded by compaction have all been deleted.  The
 * deletes may still be in the write buffer, and not yet on disk. */
uint64_t statemachine_swept(const struct statemachine *sm);
/* Like statemachine_swept, but counts only deletes that were flushed to the state store. */
uint64_t statemachine_durable_swept(const struct statemachine *sm);

#endif
