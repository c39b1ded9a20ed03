/* compaction.h - discards the history before a given revision, in two steps.
 *
 * First, mvcc_compact makes new reads of older revisions fail, but deletes nothing.  Later, a
 * *sweep* deletes the old key versions.  Each sweep has a revision, `mvcc->horizon`, and keeps only
 * the versions that are needed to read that revision or a later one. */
#ifndef STATEMACHINE_MVCC_COMPACTION_H
#define STATEMACHINE_MVCC_COMPACTION_H

#include <base/err.h>
#include <statemachine/mvcc/mvcc.h>
#include <wire/kv.h>

/* Makes `revision` the oldest revision that new reads may ask for, but deletes nothing yet.
 * Returns ERR_COMPACTED if `revision` is not above that of the previous compaction, and
 * ERR_OUT_OF_RANGE if `revision` is in the future.  Any other error is a failure of the store. */
MUST_CHECK enum err mvcc_compact(struct mvcc *mvcc, uint64_t revision);
/* Sets *revision to the highest revision up to which the history may be compacted.  A revision
 * qualifies if at least `bytes` of history follow it, or if it was made before the wall-clock time
 * `time_ms`.  Pass 0 as `time_ms` to decide by size alone. */
MUST_CHECK enum err mvcc_find_compaction(struct mvcc *mvcc, uint64_t bytes, uint64_t time_ms,
                                         uint64_t *revision);
/* Raises the latest revision to `revision` without changing any key, and compacts all history
 * before that revision.  Even reads that are in progress can no longer see older revisions. */
void mvcc_jump(struct mvcc *mvcc, uint64_t revision, uint64_t time_ms);
/* Schedules a sweep.  The previous sweep must have finished.
 *
 * First raises `mvcc->horizon` to min(`revision`, `mvcc->compacted`).  If that minimum is not above
 * the current horizon, the function does nothing. */
void mvcc_begin_sweep(struct mvcc *mvcc, uint64_t revision);
/* Makes sure that mvcc_sweep visits the change at `added`, and so frees the key's previous value.
 * If the sweep has already finished, it resumes at `added`.
 *
 * Call this after an import from etcd has recorded a change in an existing revision instead of a
 * new one.  That revision must be `mvcc->horizon`, and `added` must be its last change. */
void mvcc_extend_sweep(struct mvcc *mvcc, struct kv_position added);
/* Deletes the old key versions that a compaction has made unreadable.  Stops early if the time
 * budget `*work` runs out.  Once all those versions are deleted, sets `mvcc->swept` to the
 * compaction's revision, `mvcc->horizon`. */
MUST_CHECK enum err mvcc_sweep(struct mvcc *mvcc, uint64_t *work);

#endif
