/* changes.h - reads the changes to a range of keys, oldest first.  Watches use it. */
#ifndef STATEMACHINE_MVCC_CHANGES_H
#define STATEMACHINE_MVCC_CHANGES_H

#include <base/err.h>
#include <statemachine/mvcc/mvcc.h>
#include <statemachine/statemachine_reads.h>
#include <wire/kv.h>

#include <stdint.h>

/* Appends to `out` the changes that `query` selects.  Starts at the position *at, and advances *at
 * past the changes that were examined.  Returns ERR_COMPACTED if compaction on this node may
 * already have deleted the changes at the starting position. */
MUST_CHECK enum err mvcc_changes(struct mvcc *mvcc, const struct changes_query *query,
                                 struct kv_position *at, struct encoded_items *out, uint64_t *work);

#endif
