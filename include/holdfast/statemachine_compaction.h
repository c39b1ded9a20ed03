/* statemachine_compaction.h - drops the old history of the keys.
 *
 * This takes two steps.  First, a COMMAND_COMPACT in the log raises the compaction revision
 * (`compacted`) on all nodes.  No new read may then ask for an earlier revision.
 *
 * Later, each node deletes the old versions of keys at its own pace.  This deletion is the *sweep*.
 * The sweep deletes the versions that were replaced up to a revision called the *horizon*, and
 * `swept` is the revision up to which it has finished.  At all times
 *
 *     swept <= horizon <= compacted <= latest revision
 *
 * A read that began before a compaction can continue until the horizon passes the read's
 * revision. */
#ifndef HOLDFAST_STATEMACHINE_COMPACTION_H
#define HOLDFAST_STATEMACHINE_COMPACTION_H

#include <holdfast/err.h>

#include <stdint.h>

struct statemachine;

/* Returns the compaction revision, which is the oldest revision that a new read or watch may ask
 * for.  Returns 0 if nothing has been compacted. */
uint64_t statemachine_compacted(const struct statemachine *sm);
/* Returns the oldest revision that a read already in progress can still use.  It can be older than
 * statemachine_compacted, because this node deletes the compacted key versions some time after the
 * compaction.  Below the returned revision, that deletion has begun or finished. */
uint64_t statemachine_horizon(const struct statemachine *sm);
/* Returns the approximate size of all changes after the compaction revision. */
uint64_t statemachine_history_bytes(const struct statemachine *sm);
/* A compaction only makes old changes unreadable, and a sweep deletes them later.  Returns the
 * approximate size of the changes that wait for a sweep: those compacted since the last call of
 * statemachine_begin_sweep. */
uint64_t statemachine_unswept_bytes(const struct statemachine *sm);
/* Sets *revision to the latest revision up to which the history may be compacted.  A revision may
 * be compacted for either of two reasons:
 *   - Size: the changes after it take at least `bytes`.
 *   - Age: it was made before `time_ms`.  A `time_ms` of 0 turns this rule off.
 *
 * If nothing more may be compacted, sets *revision to statemachine_compacted. */
MUST_CHECK enum err statemachine_find_compaction(struct statemachine *sm, uint64_t bytes,
                                                 uint64_t time_ms, uint64_t *revision);
/* Begins a sweep, which deletes the old key versions that are not needed to read `revision` or any
 * later revision.  `revision` is capped at the compaction revision.  The previous sweep must have
 * finished. */
void statemachine_begin_sweep(struct statemachine *sm, uint64_t revision);
/* Returns true if a sweep (the deletion of compacted versions) has begun and not finished.  This
 * includes a sweep that a restart has interrupted. */
bool statemachine_is_sweeping(const struct statemachine *sm);
/* Continues to delete compacted versions, until none is left or the time budget `*work` is
 * spent. */
MUST_CHECK enum err statemachine_sweep(struct statemachine *sm, uint64_t *work);
/* Returns how far the sweep has got: it has deleted every key version that is not needed to read
 * or watch from the returned revision on.  The deletes may still be in the write buffer, and not
 * yet on disk. */
uint64_t statemachine_swept(const struct statemachine *sm);
/* Like statemachine_swept, but counts only deletes that were flushed to the state store. */
uint64_t statemachine_durable_swept(const struct statemachine *sm);

#endif
