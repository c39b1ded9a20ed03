/* changes.h - reads the changes of a range of keys in the order in which they were made, for
 * watches. */
#ifndef STATEMACHINE_MVCC_CHANGES_H
#define STATEMACHINE_MVCC_CHANGES_H

#include "mvcc.h"

#include <holdfast/err.h>
#include <holdfast/kv.h>
#include <holdfast/statemachine_reads.h>

#include <stdint.h>

/* Appends to `out` the changes that `query` selects, starting at the position *at, and advances *at
 * past the changes that it has examined.  Returns ERR_COMPACTED if this node may have deleted the
 * changes at *at. */
MUST_CHECK enum err mvcc_changes(struct mvcc *mvcc, const struct changes_query *query,
                                 struct kv_position *at, struct kv_page *out, uint64_t *work);

#endif
