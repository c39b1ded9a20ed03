/* counts.h - counts the keys of a range, and uses earlier counts to avoid visiting every key. */
#ifndef STATEMACHINE_MVCC_COUNTS_H
#define STATEMACHINE_MVCC_COUNTS_H

#include "mvcc.h"

#include <holdfast/err.h>
#include <holdfast/kv.h>
#include <holdfast/statemachine_reads.h>

/* Returns true if `query` asks for the number of all keys in a range, which mvcc_count can find. */
bool list_query_is_plain_count(const struct list_query *query);
/* Has the same contract and the same result as mvcc_list, for a query that is a plain count.  The
 * work that it spends depends on the counts that this node has made before, so a transaction must
 * not call it. */
MUST_CHECK enum err mvcc_count(struct mvcc *mvcc, struct kv_position view,
                               const struct list_query *query, struct list_result *result,
                               uint64_t *work);

#endif
