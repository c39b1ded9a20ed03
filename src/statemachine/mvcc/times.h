/* times.h - converts between revisions and the wall-clock times at which they were made. */
#ifndef STATEMACHINE_MVCC_TIMES_H
#define STATEMACHINE_MVCC_TIMES_H

#include <base/config/when.h>
#include <base/err.h>
#include <statemachine/mvcc/mvcc.h>

/* Returns the oldest revision that a new read may ask for, with its time. */
struct moment mvcc_oldest(const struct mvcc *mvcc);
/* Finds the wall-clock time at which `revision` was written.  Returns ERR_COMPACTED if the revision
 * is older than the last compaction, and ERR_OUT_OF_RANGE if it does not exist yet. */
MUST_CHECK enum err mvcc_revision_time(struct mvcc *mvcc, uint64_t revision, uint64_t *time_ms);
/* Finds the revision that a time, an age or a revision number refers to.  See statemachine_resolve
 * for the details and the errors. */
MUST_CHECK enum err mvcc_resolve(struct mvcc *mvcc, struct when when, uint64_t now_ms,
                                 struct moment *out, struct when_choices *choices);
/* Sets the time of the next revision from the time stamp of its log entry.  Must be called before
 * the entry changes any key. */
void mvcc_set_time(struct mvcc *mvcc, uint64_t entry_ms);

#endif
