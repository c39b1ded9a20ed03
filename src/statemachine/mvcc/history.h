/* history.h - reads the past changes of a key or a prefix, newest first. */
#ifndef STATEMACHINE_MVCC_HISTORY_H
#define STATEMACHINE_MVCC_HISTORY_H

#include "mvcc.h"

#include <holdfast/err.h>
#include <holdfast/statemachine_reads.h>

#include <stdint.h>

/* Reads one page of the changes that `query` selects.  Subtracts the time that it takes from
 * `*work`, in units of about 50 ns, and pauses when that budget runs out.  Call it again until
 * result->complete says that the page is finished. */
MUST_CHECK enum err mvcc_history(struct mvcc *mvcc, const struct history_query *query,
                                 struct history_result *result, uint64_t *work);

#endif
