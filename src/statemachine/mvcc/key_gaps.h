/* key_gaps.h - ranges of one table that are known to have no row.
 *
 * A delete stays in the write buffer as a tombstone until the next flush, and a walk has to step
 * over each tombstone.  After 1,000 pops from a queue, each further pop would take 1,000 steps.  So
 * the first walk over a long run of tombstones records it as a *gap*, and later walks jump to the
 * gap's end:
 *
 *     the table     a  (b) (c) (d) (e)  f           parentheses: tombstones
 *     the gaps          b ------------- f           no row lies strictly between b and f
 *     after put d       b ----- d ----- f
 *
 * Gaps are only a cache, so no result depends on them. */
#ifndef STATEMACHINE_MVCC_KEY_GAPS_H
#define STATEMACHINE_MVCC_KEY_GAPS_H

#include <holdfast/blob.h>

#include <bsd/sys/tree.h>

struct key_gap;
RB_HEAD(key_gaps, key_gap); /* zeros: there are none */

/* Records that no row lies strictly between these keys.  Gaps that overlap are merged. */
void key_gaps_add(struct key_gaps *gaps, struct slice after, struct slice end);
/* Must be called when a row with this key is created. */
void key_gaps_split(struct key_gaps *gaps, struct slice key);
/* The end of the gap that begins at or contains `key`, or NULL.  Borrowed until the gaps change. */
struct blob *key_gaps_end(struct key_gaps *gaps, struct slice key);
void key_gaps_clear(struct key_gaps *gaps);

#endif
