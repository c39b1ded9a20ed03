/* counts.h - counts the keys of a range, and uses earlier counts to avoid visiting every key. */
#ifndef STATEMACHINE_MVCC_COUNTS_H
#define STATEMACHINE_MVCC_COUNTS_H

#include <base/err.h>
#include <statemachine/mvcc/mvcc.h>
#include <statemachine/statemachine_reads.h>
#include <wire/kv.h>

/* Returns true if `query` asks just for the number of keys in a range: it has `count_only` set, and
 * none of the options `match`, `delimiter`, `reader` and `changed_only`.  mvcc_count accepts only
 * such queries. */
bool list_query_is_plain_count(const struct list_query *query);
/* Has the same contract and the same result as mvcc_list, for a query that is a plain count.  It
 * uses this node's cache of earlier counts, so the amount that it subtracts from `*work` differs
 * from node to node.  Do not call it in a client's transaction: that amount would count toward the
 * transaction's read limit, which could then be exceeded on some nodes but not on others. */
MUST_CHECK enum err mvcc_count(struct mvcc *mvcc, struct kv_position view,
                               const struct list_query *query, struct list_result *result,
                               uint64_t *work);

#endif
