/* history.h - reads the past changes of a key or a prefix, newest first. */
#ifndef STATEMACHINE_MVCC_HISTORY_H
#define STATEMACHINE_MVCC_HISTORY_H

#include <base/err.h>
#include <statemachine/mvcc/mvcc.h>
#include <statemachine/statemachine_reads.h>

#include <stdint.h>

/* Reads one page of the changes that `query` selects.  If the time budget `*work` runs out, the
 * function returns OK early.  Call it again with a new budget until result->complete is true. */
MUST_CHECK enum err mvcc_history(struct mvcc *mvcc, const struct history_query *query,
                                 struct history_result *result, uint64_t *work);

#endif
