/* statemachine_compaction.h - drops the old history of the keys.
 *
 * This takes two steps.  First, a COMMAND_COMPACT in the log raises the compaction revision
 * (`compacted`) on all nodes.  No new read may then ask for an earlier revision.
 *
 * Later, each node deletes the old versions of keys at its own pace.  This deletion is the *sweep*.
 * A sweep has a target revision, the *horizon*, and deletes the versions that were replaced at or
 * before it.  `swept` is the revision up to which the sweep has finished.  At all times
 *
 *     swept <= horizon <= compacted <= latest revision
 *
 * A read that began before a compaction can continue until the horizon passes the read's
 * revision. */
#ifndef STATEMACHINE_STATEMACHINE_COMPACTION_H
#define STATEMACHINE_STATEMACHINE_COMPACTION_H

#include <base/err.h>

#include <stdint.h>

struct statemachine;

/* Returns the compaction revision, which is the oldest revision at which a read or a watch may
 * start.  Returns 0 if nothing has been compacted. */
uint64_t statemachine_compacted(const struct statemachine *sm);
/* Returns the oldest revision that a read already in progress can still use.  Data of earlier
 * revisions may be deleted already.  The result can be lower than statemachine_compacted. */
uint64_t statemachine_horizon(const struct statemachine *sm);
/* Returns the approximate size of all changes after the compaction revision. */
uint64_t statemachine_history_bytes(const struct statemachine *sm);
/* Returns the approximate size of the changes that wait for a sweep: those compacted since the last
 * call of statemachine_begin_sweep. */
uint64_t statemachine_unswept_bytes(const struct statemachine *sm);
/* Sets *revision to the latest revision up to which the history is due for compaction.  A revision
 * is due if either rule applies:
 *   - Size: at least `bytes` of newer changes would remain.
 *   - Age: it was made before `time_ms`.  That time is the present minus an age, in which steps
 *     of the clock do not count.  A `time_ms` of 0 turns this rule off.
 *
 * If nothing more is due, sets *revision to the current compaction revision. */
MUST_CHECK enum err statemachine_find_compaction(struct statemachine *sm, uint64_t bytes,
                                                 uint64_t time_ms, uint64_t *revision);
/* Begins a sweep with the horizon `revision`, which is capped at the compaction revision
 * (statemachine_compacted).  The previous sweep must have finished. */
void statemachine_begin_sweep(struct statemachine *sm, uint64_t revision);
/* Returns true if a sweep has begun and not finished.  This includes a sweep that a restart has
 * interrupted. */
bool statemachine_is_sweeping(const struct statemachine *sm);
/* Continues to delete compacted versions, until none is left or the time budget `*work` is
 * spent. */
MUST_CHECK enum err statemachine_sweep(struct statemachine *sm, uint64_t *work);
/* Returns the revision R up to which the sweep has finished.  The sweep has deleted all key
 * versions except those needed to read or watch at R or later.  The deletes may still be in the
 * write buffer, and not yet on disk. */
uint64_t statemachine_swept(const struct statemachine *sm);
/* Like statemachine_swept, but counts only deletes that were flushed to the state store. */
uint64_t statemachine_durable_swept(const struct statemachine *sm);

#endif
