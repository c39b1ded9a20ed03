/* ranges.h - lists or counts the keys of a range, as they are now or as they were at an earlier
 * point in the change history. */
#ifndef STATEMACHINE_MVCC_RANGES_H
#define STATEMACHINE_MVCC_RANGES_H

#include <base/err.h>
#include <base/slice.h>
#include <statemachine/mvcc/mvcc.h>
#include <statemachine/statemachine_reads.h>
#include <wire/kv.h>

/* Lists or counts the keys that `query` selects, as of `view`.  Stops when the time budget `*work`
 * is spent, so call it again until `result->complete` is set.
 *
 * statemachine_list calls this function for clients' list requests.  Transactions call it for each
 * key range that they use. */
MUST_CHECK enum err mvcc_list(struct mvcc *mvcc, struct kv_position view,
                              const struct list_query *query, struct list_result *result,
                              uint64_t *work);
/* Prepares `result` for the next page of a listing: drops its items, and clears `complete` and
 * `more`.  The next mvcc_list continues after the key at which the listing stopped. */
void list_result_continue(struct list_result *result);
void list_result_set_last(struct list_result *result, struct slice key);
/* Marks a full page as complete, and records that more keys follow after its last item. */
void list_result_end_with_more(struct list_result *result);

#endif
